/* SPDX-License-Identifier: Apache-2.0
 * The power draw of the node's CPUs and memory, from the kernel's RAPL counters. */
#ifndef KEDGE_FEATURES_METRICS_ENERGY_H
#define KEDGE_FEATURES_METRICS_ENERGY_H

#include "base/base.h"

#define ENERGY_DIRECTORY   "/sys/class/powercap"
#define ENERGY_DOMAINS_MAX 32

/* The previous reading. Zero-initialize. */
struct energy {
	usec_t time;
	size_t n;
	uint64_t microjoules[ENERGY_DOMAINS_MAX];
};

/* [worker] The mean since the previous call, in milliwatts; 0: unknown. The counters are readable by user ID 0 alone,
 * without a capability. */
uint32_t energy_measure(struct energy *previous, const char *directory, usec_t now);

#endif
