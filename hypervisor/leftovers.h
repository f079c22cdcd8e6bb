/* SPDX-License-Identifier: Apache-2.0
 * Removes the files of guests whose exit libvirt did not see, as after a power loss. */
#ifndef KEDGE_HYPERVISOR_LEFTOVERS_H
#define KEDGE_HYPERVISOR_LEFTOVERS_H

#include "hypervisor/internal.h"

/* [loop] Before the first start. */
void leftovers_remove(const struct hypervisor *h);

#endif
