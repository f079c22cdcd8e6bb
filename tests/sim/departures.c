/* SPDX-License-Identifier: Apache-2.0
 * Orderly departures (M26, M27). Among the other faults, nodes are drained, and powered off once the leader allows it.
 * The only voter loses power while it stores an entry (M28). After the healing, one member fails and a node leaves: the
 * last one must keep its lease, also get it again after its own power loss, and hand back all votes. */
#include "agent/node/departure.h"
#include "tests/sim/sequences.h"

#define LOOK_EVERY (50 * USEC_PER_MS)
#define CUT_AFTER  (20 * USEC_PER_MS)  /* enough for an entry to reach a standby */
#define ENOUGH     (30 * USEC_PER_SEC) /* for any step of the scenario */

static bool may_leave(struct world *w, unsigned node)
{
	struct host *leader = sim_leader(w);

	return leader && leader->id != node && node_departure(leader->node, node).state == DEPARTURE_SAFE;
}

static void boot_event(struct world *w, struct event *e)
{
	if (!w->hosts[e->a].up)
		sim_machine_boot(w, (unsigned)e->a);
}

static void switch_off(struct world *w, unsigned node, usec_t longest)
{
	sim_machine_crash(w, node);
	sim_after(w, sim_random(w, longest), boot_event, OWNER_WORLD, 0)->a = node;
}

static void random_event(struct world *w, struct event *e)
{
	struct host *h = &w->hosts[1 + sim_random(w, SIM_NODES)];

	(void)e;
	if (w->healing)
		return;
	sim_after(w, sim_random(w, 5 * USEC_PER_SEC), random_event, OWNER_WORLD, 0);
	if (!h->agent_up || h->hung)
		return;
	if (h->id == 3 || (node_is_draining(h->node) && may_leave(w, h->id) && sim_chance(w, 500)))
		switch_off(w, h->id, h->id == 3 ? ENOUGH : ENOUGH / 4);
	else if (!node_is_draining(h->node) || sim_chance(w, 200))
		node_drain(h->node, !node_is_draining(h->node));
}

static void cut_event(struct world *w, struct event *e)
{
	if (!w->healing || e->a)
		switch_off(w, e->node, ENOUGH / 10);
}

/* By the latest or by the committed configuration. */
static bool leads_alone(struct host *h)
{
	struct consensus_view view;
	unsigned voters = 0, former = 0;

	consensus_view(h->consensus, &view);
	for (size_t i = 0; i < view.n_members; i++) {
		voters += view.members[i].role == CONSENSUS_VOTER;
		former += view.members[i].was_voter;
	}
	return view.is_leader && view.n_members > 1 && (voters == 1 || former == 1);
}

usec_t sim_departures_append(struct world *w, unsigned node, bool is_change)
{
	if (!w->departs || !leads_alone(&w->hosts[node]))
		return 0;
	if (w->healing ? w->appends_to_cut == 0 || --w->appends_to_cut > 0 : !sim_chance(w, is_change ? 150 : 20))
		return 0;
	sim_after(w, CUT_AFTER, cut_event, OWNER_MACHINE, node)->a = w->healing;
	return 2 * CUT_AFTER;
}

void sim_departures_start(struct world *w)
{
	if (w->departs && w->seed >= SIM_SEQUENCE_SEEDS)
		sim_set_policy(w, "vote-handover-after", "5s");
	if (w->departs)
		sim_after(w, 5 * USEC_PER_SEC, random_event, OWNER_WORLD, 0);
}

void sim_departures_heal(struct world *w)
{
	for (struct host *h = &w->hosts[1]; w->departs && h <= &w->hosts[SIM_NODES]; h++)
		if (h->agent_up)
			node_drain(h->node, false);
}

static bool has_lease(struct world *w, unsigned node)
{
	return w->hosts[node].agent_up && node_lease_valid(w->hosts[node].node);
}

static void await_release(struct world *w, unsigned leaver)
{
	usec_t end = w->now + ENOUGH;

	while (!w->violation && w->now < end && !may_leave(w, leaver))
		sim_run(w, w->now + LOOK_EVERY);
	if (!may_leave(w, leaver))
		sim_violate(w, "M26", "the quorum keeps depending on the drained node %u", leaver);
}

/* The survivor may lose power while it stores the demotion, or the event that follows it. */
static void leave(struct world *w, unsigned leaver, unsigned survivor)
{
	unsigned cut = w->appends_to_cut = (unsigned)sim_random(w, 3);

	node_drain(w->hosts[leaver].node, true);
	await_release(w, leaver);
	if (cut) {
		sim_run(w, w->now + ENOUGH / 2);
		await_release(w, leaver);
	}
	w->appends_to_cut = 0;
	sim_machine_crash(w, leaver);
	for (usec_t end = w->now + ENOUGH; !w->violation && w->now < end; sim_run(w, w->now + LOOK_EVERY))
		if (!has_lease(w, survivor))
			sim_violate(w, "M26", "node %u loses its lease after node %u has left", survivor, leaver);
}

static void require_lease(struct world *w, unsigned node, const char *when)
{
	sim_run(w, w->now + ENOUGH);
	if (!w->violation && !has_lease(w, node))
		sim_violate(w, "M27", "node %u has no lease %s", node, when);
}

void sim_departures_run(struct world *w)
{
	unsigned leaver, survivor, first, second;

	if (!w->departs || w->violation)
		return;
	if (w->witness) /* or the survivor would keep the votes while a member is away (M29, M30) */
		sim_set_policy(w, "vote-handover", "never");
	leaver = 1 + (unsigned)sim_random(w, 2);
	survivor = 3 - leaver;
	first = sim_chance(w, 500) ? leaver : 3;
	second = first == 3 ? leaver : 3;
	sim_machine_crash(w, 3);
	sim_run(w, w->now + w->timing.takeover + sim_random(w, w->timing.takeover));
	leave(w, leaver, survivor);
	sim_machine_crash(w, survivor);
	sim_machine_boot(w, survivor);
	require_lease(w, survivor, "after its own power loss");
	sim_machine_boot(w, first);
	require_lease(w, survivor, "after one member has returned");
	sim_machine_crash(w, survivor);
	sim_machine_boot(w, second);
	require_lease(w, leaver, "with the third member");
	sim_machine_boot(w, survivor);
	sim_run(w, w->now + 3 * ENOUGH);
}
