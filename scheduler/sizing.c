/* SPDX-License-Identifier: Apache-2.0
 * The rules for the size of a VM. */
#include "scheduler/scheduler.h"

#include <math.h>
#include <stdio.h>

#define IDLE_CPUS         0.03f
#define IDLE_NETWORK_RATE 2048
#define SATURATED         0.9f
#define TARGET_LOAD       0.6f
#define MEMORY_STEP       (256ull << 20)

static struct vm_size size_for(float cpus, float memory_bytes)
{
	return (struct vm_size){(uint32_t)fmaxf(1, ceilf(cpus / TARGET_LOAD)),
				(uint64_t)fmaxf(1, ceilf(memory_bytes / TARGET_LOAD / MEMORY_STEP)) * MEMORY_STEP};
}

static void advise_smaller(const struct sizing_hour *peak, size_t days, struct sizing_advice *ret)
{
	struct vm_size enough = size_for(peak->cpus, peak->memory_bytes);

	if (peak->cpus < IDLE_CPUS && peak->network_rate < IDLE_NETWORK_RATE) {
		ret->verdict = SIZING_IDLE;
		(void)snprintf(ret->reason, sizeof ret->reason, "almost no CPU use or network traffic in %zu days",
			       days);
		return;
	}
	if (enough.vcpus * 4 <= ret->size.vcpus * 3) {
		ret->verdict = SIZING_OVERSIZED;
		ret->size.vcpus = enough.vcpus;
	}
	if (enough.memory_bytes * 4 <= ret->size.memory_bytes * 3) {
		ret->verdict = SIZING_OVERSIZED;
		ret->size.memory_bytes = enough.memory_bytes;
	}
	(void)snprintf(ret->reason, sizeof ret->reason, "at most %.1f CPUs and %.0f MiB in any hour of %zu days",
		       peak->cpus, peak->memory_bytes / (1 << 20), days);
}

void sizing_advise(struct vm_size size, const struct sizing_hour *hours, size_t n, struct sizing_advice *ret)
{
	struct sizing_hour peak = {0};
	size_t known = 0, saturated = 0;

	for (const struct sizing_hour *h = hours; h < hours + n; h++) {
		known += !isnan(h->cpus);
		saturated += h->cpus >= SATURATED * (float)size.vcpus;
		peak = (struct sizing_hour){fmaxf(peak.cpus, h->cpus), fmaxf(peak.memory_bytes, h->memory_bytes),
					    fmaxf(peak.network_rate, h->network_rate)};
	}
	*ret = (struct sizing_advice){.size = size};
	if (known >= SIZING_HOURS_MIN && saturated * 10 >= known) {
		ret->verdict = SIZING_STARVED;
		ret->size.vcpus = size_for(peak.cpus, 0).vcpus;
		(void)snprintf(ret->reason, sizeof ret->reason, "its vCPUs were saturated in %zu of %zu hours",
			       saturated, known);
	} else if (known >= TREND_WEEK) {
		ret->verdict = SIZING_FITS;
		advise_smaller(&peak, known / TREND_DAY, ret);
	}
}
