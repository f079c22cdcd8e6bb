/* SPDX-License-Identifier: Apache-2.0
 * Detects nodes that fail repeatedly. */
#include "agent/scheduler/scheduler.h"

bool scheduler_is_flapping(struct scheduler_flaps *flaps, bool is_down, usec_t now, uint32_t limit, usec_t period)
{
	if (now - flaps->last >= period)
		flaps->count = 0;
	if (is_down && !flaps->is_down) {
		flaps->count++;
		flaps->last = now;
	}
	flaps->is_down = is_down;
	return limit > 0 && flaps->count >= limit;
}
