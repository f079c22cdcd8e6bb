/* SPDX-License-Identifier: Apache-2.0
 * Converts the hardware fields of a VM for the node that runs it. */
#ifndef KEDGE_API_PLATFORM_H
#define KEDGE_API_PLATFORM_H

#include "hypervisor/hypervisor.h"
#include "agent/image/image.h"

struct vm_spec;

/* [loop] A drive whose image is not on this node is empty. */
void platform_of(struct store *store, struct images *images, const char *vm, struct hypervisor_platform *ret);
void platform_of_spec(const struct vm_spec *spec, struct images *images, struct hypervisor_platform *ret);
/* [any] Append the group smbios as properties of QEMU's option. */
void platform_write_smbios(const struct vm_spec *spec, struct buf *ret);

#endif
