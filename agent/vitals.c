/* SPDX-License-Identifier: Apache-2.0
 * Measures the core loop: its longest iteration, and how close the lease came to expiring. */
#include "agent/agent.h"

#define SLOT_TIME (5 * USEC_PER_SEC)

static void watch_lease(struct agent *agent, struct vitals_slot *slot, usec_t now)
{
	struct vitals_window *w = &agent->vitals;
	usec_t margin = w->deadline > now ? w->deadline - now : 0;

	if (w->deadline && (!slot->has_margin || margin < slot->margin))
		*slot = (struct vitals_slot){true, margin, slot->longest};
	agent->api.vitals.lease_expirations += w->has_lease && margin == 0;
	w->has_lease = node_lease_deadline(agent->node) > now;
	if (w->has_lease)
		w->deadline = node_lease_deadline(agent->node);
}

/* An iteration is all the time between two calls in which the loop did not wait for events. */
static void watch_loop(struct agent *agent, struct vitals_slot *slot)
{
	struct vitals_window *w = &agent->vitals;
	usec_t busy = (uv_hrtime() - uv_metrics_idle_time(&agent->loop)) / 1000;

	if (w->busy && busy > w->busy + slot->longest)
		slot->longest = busy - w->busy;
	w->busy = busy;
}

void vitals_step(struct agent *agent)
{
	struct vitals_window *w = &agent->vitals;
	struct vitals *v = &agent->api.vitals;
	usec_t now = clock_boottime();

	if (now >= w->next_slot) {
		w->next_slot = now + SLOT_TIME;
		w->slot = (w->slot + 1) % ARRAY_LEN(w->slots);
		w->slots[w->slot] = (struct vitals_slot){0};
	}
	watch_lease(agent, &w->slots[w->slot], now);
	watch_loop(agent, &w->slots[w->slot]);
	v->lease_margin = USEC_INFINITY;
	v->longest_turn = 0;
	for (const struct vitals_slot *s = w->slots; s < w->slots + ARRAY_LEN(w->slots); s++) {
		if (s->has_margin && s->margin < v->lease_margin)
			v->lease_margin = s->margin;
		if (s->longest > v->longest_turn)
			v->longest_turn = s->longest;
	}
	v->sync_ms = consensus_sync_ms(agent->consensus);
	v->is_removed = self_of(agent)->removed;
}
