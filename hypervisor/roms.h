/* SPDX-License-Identifier: Apache-2.0
 * The firmware files that a guest executes before its own software. */
#ifndef KEDGE_HYPERVISOR_ROMS_H
#define KEDGE_HYPERVISOR_ROMS_H

#include "hypervisor/hypervisor.h"

/* [worker] Compare those of @vm with the checksums of their Debian packages. -EBADMSG: @e names one that differs. */
[[nodiscard]] int roms_verify(const struct hypervisor_vm *vm, struct err *e);

#endif
