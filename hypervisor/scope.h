/* SPDX-License-Identifier: Apache-2.0
 * The control group that libvirt creates for a guest, found by the process @qemu. Without one in cgroup v2, nothing
 * happens. Everything is [any]. */
#ifndef KEDGE_HYPERVISOR_SCOPE_H
#define KEDGE_HYPERVISOR_SCOPE_H

#include "base/base.h"

/* Move the process @helper there. */
void scope_add(int32_t qemu, int32_t helper);
/* Keep a faulty QEMU, whose guest can have up to @guest_bytes, from using up the host's memory. */
void scope_limit_memory(int32_t qemu, uint64_t guest_bytes);
/* Keep the guest's memory out of swap. */
void scope_forbid_swap(int32_t qemu);
/* Does a cpuset apply to the first vCPU? libvirt leaves one behind, unrecorded, when pinning fails. */
bool scope_has_cpuset(int32_t qemu);

#endif
