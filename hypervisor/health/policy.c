/* SPDX-License-Identifier: Apache-2.0
 * Decides when probe results lead to a restart. */
#include "hypervisor/health/health.h"

#define TICK_GAP_MAX (2 * USEC_PER_SEC)

static void interrupt(struct health_state *s)
{
	s->failures = 0;
	s->is_stale = true;
}

void health_tick(struct health_state *s, bool can_run, usec_t now)
{
	if (can_run && now - s->last_tick <= TICK_GAP_MAX)
		s->booting_for += now - s->last_tick;
	else
		interrupt(s);
	s->last_tick = now;
}

/* A guest in a boot loop gets only one start period. */
void health_rebooted(struct health_state *s)
{
	if (!s->has_passed)
		return;
	s->has_passed = false;
	s->booting_for = 0;
	interrupt(s);
}

bool health_is_booting(const struct health_state *s, const struct health_check *check)
{
	return !s->has_passed && s->booting_for < check->start_period;
}

void health_probe_started(struct health_state *s)
{
	s->is_stale = false;
}

bool health_probe_finished(struct health_state *s, const struct health_check *check, enum health_result result)
{
	if (s->is_stale)
		return false;
	if (result == HEALTH_FAILED && !health_is_booting(s, check))
		return ++s->failures >= check->failures && check->failures > 0;
	s->failures = 0;
	if (result == HEALTH_PASSED)
		s->has_passed = true;
	return result == HEALTH_CRASHED;
}
