/* SPDX-License-Identifier: Apache-2.0
 * Judges the size of a VM by its load. Everything is [any]. */
#ifndef KEDGE_SCHEDULER_SIZING_H
#define KEDGE_SCHEDULER_SIZING_H

#include "base/base.h"

#define TREND_DAY  24
#define TREND_WEEK 168

#define SIZING_HOURS_MIN 24

/* The averages of one hour. @cpus is NaN if the VM did not run. */
struct sizing_hour {
	float cpus, memory_bytes, network_rate;
};

enum sizing_verdict { SIZING_UNKNOWN, SIZING_FITS, SIZING_IDLE, SIZING_OVERSIZED, SIZING_STARVED };

struct vm_size {
	uint32_t vcpus;
	uint64_t memory_bytes;
};

struct sizing_advice {
	enum sizing_verdict verdict;
	struct vm_size size; /* that it should have */
	char reason[REASON_BYTES_MAX];
};

/* Nothing is called idle or oversized with less than a week of history, because a weekend would suffice otherwise. */
void sizing_advise(struct vm_size size, const struct sizing_hour *hours, size_t n, struct sizing_advice *ret);

/* One period of a VM that resizes itself. */
struct sizing_input {
	struct vm_size size, min, max;
	float cpus;
	float available_bytes; /* inside the guest; NaN: unknown */
};

/* The consecutive periods in which less would have sufficed. Zero-initialize. */
struct sizing_quiet {
	uint32_t cpu, memory;
};

/* The verdict is STARVED if anything grows, OVERSIZED if something only shrinks, and otherwise FITS. */
void sizing_scale(const struct sizing_input *in, struct sizing_quiet *quiet, struct sizing_advice *ret);

#endif
