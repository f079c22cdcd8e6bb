/* SPDX-License-Identifier: Apache-2.0
 * The rules for the size of a VM. */
#include "agent/scheduler/scheduler.h"

#include <math.h>
#include <stdio.h>

#define IDLE_CPUS         0.03f
#define IDLE_NETWORK_RATE 2048
#define SATURATED         0.9f
#define TARGET_LOAD       0.6f
#define MEMORY_STEP       (256ull << 20)
#define GROW_LOAD         0.85f /* of the vCPUs or the memory */
#define QUIET_PERIODS     5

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

/* All in units of one resource. It grows by half, and shrinks by a quarter if the load then stays within the target. */
static uint64_t scale(uint64_t has, float used, uint64_t min, uint64_t max, uint32_t *quiet)
{
	uint64_t more = has + (has + 1) / 2, less = has - (has + 3) / 4;

	less = less > min ? less : min;
	*quiet = used <= TARGET_LOAD * (float)less ? *quiet + 1 : 0;
	if (used > GROW_LOAD * (float)has)
		return more < max ? more : max;
	if (*quiet < QUIET_PERIODS)
		return has;
	*quiet = 0;
	return less;
}

void sizing_scale(const struct sizing_input *in, struct sizing_quiet *quiet, struct sizing_advice *ret)
{
	const uint64_t step = MEMORY_STEP_BYTES;
	float used = (float)in->size.memory_bytes - in->available_bytes;

	*ret = (struct sizing_advice){.verdict = SIZING_FITS, .size = in->size};
	ret->size.vcpus = (uint32_t)scale(in->size.vcpus, in->cpus, in->min.vcpus, in->max.vcpus, &quiet->cpu);
	if (in->min.memory_bytes < in->max.memory_bytes)
		ret->size.memory_bytes =
			step * scale(in->size.memory_bytes / step, used / (float)step, in->min.memory_bytes / step,
				     in->max.memory_bytes / step, &quiet->memory);
	if (ret->size.vcpus > in->size.vcpus || ret->size.memory_bytes > in->size.memory_bytes)
		ret->verdict = SIZING_STARVED;
	else if (ret->size.vcpus < in->size.vcpus || ret->size.memory_bytes < in->size.memory_bytes)
		ret->verdict = SIZING_OVERSIZED;
	if (isnan(used))
		(void)snprintf(ret->reason, sizeof ret->reason, "it uses %.1f CPUs", in->cpus);
	else
		(void)snprintf(ret->reason, sizeof ret->reason, "it uses %.1f CPUs and %.0f MiB", in->cpus,
			       used / (1 << 20));
}
