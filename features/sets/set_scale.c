/* SPDX-License-Identifier: Apache-2.0
 * The number of members that a VM set needs. */
#include "features/sets/sets.h"

#include <stdio.h>

#define TOLERANCE 1.1 /* of the target, before scaling out; the gap to scaling in prevents oscillation */

static uint32_t members_for(const struct set_demand *d, double load)
{
	uint32_t n = 0;

	while (d->target_percent && n < d->max && n * d->target_percent < load * 100)
		n++;
	return n;
}

static uint32_t lowest_count(const struct set_demand *d, const char **ret_cause)
{
	uint32_t predicted = members_for(d, d->forecast), n = d->scheduled > d->min ? d->scheduled : d->min;

	*ret_cause = predicted > n ? "the forecast" : n > d->min ? "the schedule" : "the definition";
	return predicted > n ? predicted : n;
}

/* An unmeasured member counts as idle for scaling out, and prevents scaling in. One that is refused, waits or boots has
 * no load. */
static uint32_t count_for_load(const struct set_demand *d, uint32_t lowest)
{
	uint32_t n = members_for(d, d->load);

	if (lowest == 0)
		return 0; /* outside its schedule; even an idle guest has some load */
	if (n > d->current)
		return members_for(d, d->load / TOLERANCE) > d->current ? n : d->current;
	if (d->unmeasured > 0)
		return d->current;
	return n > lowest ? n : lowest;
}

static bool has_lasted(const struct set_demand *d, struct set_pressure *p, uint32_t count)
{
	int direction = (count > d->current) - (count < d->current);

	if (direction != p->direction)
		*p = (struct set_pressure){direction, d->now, count};
	if (direction > 0 ? count < p->count : count > p->count)
		p->count = count;
	return direction != 0 && d->now - p->since >= (direction > 0 ? d->out_after : d->in_after);
}

uint32_t set_scale(const struct set_demand *d, struct set_pressure *pressure, char ret_reason[REASON_BYTES_MAX])
{
	const char *cause;
	uint32_t count = lowest_count(d, &cause);

	if (d->current < count || !d->target_percent) {
		(void)snprintf(ret_reason, REASON_BYTES_MAX, "%s requires %u", cause, count);
	} else if (d->current > d->max) {
		count = d->max;
		(void)snprintf(ret_reason, REASON_BYTES_MAX, "the maximum is %u", count);
	} else if (has_lasted(d, pressure, count_for_load(d, count))) {
		count = pressure->count;
		if (count == 0)
			text_fit(ret_reason, REASON_BYTES_MAX, "no period of the schedule is in effect");
		else
			(void)snprintf(ret_reason, REASON_BYTES_MAX, "the CPU load is %.0f%%, and the target %u%%",
				       d->measured ? 100 * d->load / d->measured : 0, d->target_percent);
	} else {
		return d->current;
	}
	*pressure = (struct set_pressure){0};
	return count;
}

/* One idle member shows that the others do not fail for lack of help: a hung guest can be busy too. */
bool set_is_overloaded(const struct set_demand *d)
{
	return d->target_percent && d->measured > 0 && d->measured < d->max && 100 * d->least_load > d->target_percent;
}
