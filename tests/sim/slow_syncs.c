/* SPDX-License-Identifier: Apache-2.0
 * Disks whose syncs take up to a second and block the agent. The leader fails, and the others must carry on (P6). */
#include "tests/sim/sequences.h"
#include "tests/sim/world.h"

#define FORMED_AFTER   (5 * USEC_PER_SEC)
#define ELECTED_WITHIN (45 * USEC_PER_SEC)
#define SETTLED_AFTER  (60 * USEC_PER_SEC)
#define LOOK_EVERY     (50 * USEC_PER_MS)

static void silence_event(struct world *w, struct event *e)
{
	sim_links_of_agent_down(w, e->node);
}

usec_t sim_blocked_for(const struct world *w, unsigned node)
{
	return w->hosts[node].blocked_until > w->now ? w->hosts[node].blocked_until - w->now : 0;
}

void sim_sync(struct world *w, unsigned node)
{
	struct host *h = &w->hosts[node];
	bool is_erratic = w->seed % 3 == 0;

	if (h->sync_time == 0)
		return;
	h->blocked_until =
		w->now + sim_blocked_for(w, node) + (is_erratic ? sim_random(w, h->sync_time) : h->sync_time);
	if (sim_blocked_for(w, node) >= w->timing.silent_max)
		sim_after(w, w->timing.silent_max, silence_event, OWNER_WORLD, node);
}

/* The term of the leader that grants leases; 0: there is none. */
static uint64_t led_term(struct world *w)
{
	struct consensus_view raft = {0};

	if (sim_leader(w))
		consensus_view(sim_leader(w)->consensus, &raft);
	return raft.term;
}

/* All disks are slow, or all but one. */
static void slow_down(struct world *w)
{
	static const unsigned sync_ms[] = {200, 350, 600, 1000, 1000};

	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (n != w->seed % 4) {
			w->hosts[n].sync_time = sync_ms[w->seed % ARRAY_LEN(sync_ms)] * USEC_PER_MS;
			w->hosts[n].disk_delay = w->hosts[n].sync_time / 2;
		}
}

void sim_slow_syncs_run(struct world *w)
{
	uint64_t term;

	w->faults = (struct faults){0};
	sim_run(w, FORMED_AFTER);
	CHECK(sim_leader(w) != NULL);
	slow_down(w);
	w->dead = sim_leader(w)->id;
	sim_machine_crash(w, w->dead);
	while (!w->violation && !sim_leader(w) && w->now < FORMED_AFTER + ELECTED_WITHIN)
		sim_run(w, w->now + LOOK_EVERY);
	term = led_term(w);
	sim_log(w, "term %llu has a leader", (unsigned long long)term);
	if (term == 0)
		sim_violate(w, "P6", "no leader is elected with slow disks");
	w->healing = true;
	sim_run(w, w->now + SETTLED_AFTER);
	if (led_term(w) > term + 2)
		sim_violate(w, "P6", "leaders do not last with slow disks");
	sim_votes_settle(w);
	if (!w->violation)
		sim_check_end(w);
}
