/* SPDX-License-Identifier: Apache-2.0
 * Whether one virtual CPU can stand in for another. */
#ifndef KEDGE_HYPERVISOR_CPU_H
#define KEDGE_HYPERVISOR_CPU_H

#include "base/base.h"

#include <jansson.h>

/* [any] Each CPU is {vendor, words}, with QEMU's properties `vendor` and `feature-words`. -ENOTSUP: @target lacks
 * something that a guest on @source may be using. They also have address_bits, and with KVM tsc_hz and scales_tsc. */
[[nodiscard]] int cpu_compare(const json_t *source, const json_t *target, struct err *e);

#endif
