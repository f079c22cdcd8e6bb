/* SPDX-License-Identifier: Apache-2.0
 * Removes what remains of guests that libvirt does not know, as after a power loss or an interrupted start. */
#ifndef KEDGE_HYPERVISOR_LEFTOVERS_H
#define KEDGE_HYPERVISOR_LEFTOVERS_H

#include "hypervisor/internal.h"

/* [loop] Before the first start. */
void leftovers_remove(const struct hypervisor *h);

#endif
