/* SPDX-License-Identifier: Apache-2.0
 * QEMU's count of passes is no measure: from 9.2 on, it also rises every 5 s while a guest is throttled. */
#include "agent/migration/pace.h"

#define MEASURE_FOR  (2 * USEC_PER_SEC)
#define THROTTLE_FOR (600 * USEC_PER_SEC) /* a small guest is copied many times before QEMU has slowed it down */

void pace_note(struct pace *p, const struct hypervisor_progress *progress, usec_t now)
{
	if (progress->sent > p->last.sent)
		p->advanced = now;
	p->last = *progress;
}

bool pace_is_stalled(const struct pace *p, usec_t now)
{
	return now >= p->advanced + PACE_STALL_S * USEC_PER_SEC;
}

bool pace_diverges(const struct pace *p, usec_t now)
{
	return now >= p->began + THROTTLE_FOR && p->last.sent > PACE_COPIES_MAX * p->last.total;
}

bool pace_misses(const struct pace *p, usec_t deadline)
{
	uint64_t left = p->last.remaining;
	usec_t elapsed = p->advanced - p->began;

	if (elapsed < MEASURE_FOR)
		return false;
	if (p->last.passes <= 1 && p->resident > p->last.sent && p->resident - p->last.sent < left)
		left = p->resident - p->last.sent; /* the guest has never touched the rest */
	return (double)left * (double)elapsed > (double)p->last.sent * ((double)deadline - (double)p->advanced);
}
