/* SPDX-License-Identifier: Apache-2.0
 * A node with a bad port (L80 to L83): it loses packets in one or both directions, or loses its carrier for up to a
 * second. A lost packet delays an agent's frames and is counted, as by TCP; several in a row interrupt the engines'
 * link. The sick node must never expel a healthy replica, no other node may be blamed, and the leadership must leave
 * it. In the end its cable fails, and every VM must run elsewhere. A quarter of the seeds add all other faults instead.
 */
#include "agent/node/links.h"
#include "agent/node/unreliable.h"
#include "tests/sim/disks.h"

#include <string.h>

#define SETTLED    (15 * USEC_PER_SEC)
#define SICK_FOR   (60 * USEC_PER_SEC)
#define CUT_FOR    (25 * USEC_PER_SEC)
#define LOOK_EVERY (100 * USEC_PER_MS)
#define RESEND     (60 * USEC_PER_MS)
#define KEEPALIVE  (500 * USEC_PER_MS)

enum kind { LOSS, LOSS_OUT, LOSS_IN, BLIPS, KINDS };

static struct {
	unsigned node, permille;
	enum kind kind;
	bool is_on;
	struct net_segments counts[SIM_NODES + 1][SIM_NODES + 1];
	usec_t sent_at[SIM_NODES + 1][SIM_NODES + 1];
} sick;

static unsigned loss_of(const struct world *w, unsigned from, unsigned to)
{
	bool is_hit = (from == sick.node && sick.kind != LOSS_IN) || (to == sick.node && sick.kind != LOSS_OUT);

	return sick.is_on && !w->healing && is_hit && sick.kind != BLIPS ? sick.permille : 0;
}

usec_t sim_sick_delay(struct world *w, unsigned from, unsigned to)
{
	usec_t delay = 0;

	if (!w->is_sick)
		return 0;
	sick.sent_at[from][to] = w->now;
	sick.counts[from][to].sent++;
	for (; sim_chance(w, loss_of(w, from, to)); delay += RESEND) {
		sick.counts[from][to].sent++;
		sick.counts[from][to].lost++;
	}
	return delay;
}

static bool read_cb(void *ctx, node_id_t to, struct net_segments *ret)
{
	struct host *h = ctx;
	struct world *w = CONTAINER_OF(h - h->id, struct world, hosts[0]);

	if (to > SIM_NODES || !w->link[h->id][to])
		return false;
	if (w->now >= sick.sent_at[h->id][to] + KEEPALIVE)
		(void)sim_sick_delay(w, h->id, to);
	*ret = sick.counts[h->id][to];
	ret->connection = w->link_life[h->id][to];
	ret->is_stalled = w->cut[h->id][to] || w->cut[to][h->id];
	return true;
}

void sim_sick_turn(struct world *w, struct host *h)
{
	if (w->is_sick)
		node_links_measure(h->node, read_cb, h);
}

/* An engine's link stalls for as long as TCP's timer doubles. */
static void stall_engines(struct world *w)
{
	usec_t until = w->now + 600 * USEC_PER_MS + sim_random(w, 2 * USEC_PER_SEC);

	for (unsigned i = 0; i < SIM_VMS; i++)
		for (unsigned n = 1; n <= SIM_NODES; n++)
			if (n != sick.node)
				w->volumes[i].s.cut_until[sick.node][n] = w->volumes[i].s.cut_until[n][sick.node] =
					until;
}

static void fault_event(struct world *w, struct event *)
{
	if (!sick.is_on || w->healing)
		return;
	if (sick.kind == BLIPS)
		sim_isolate(w, sick.node, 600 * USEC_PER_MS + sim_random(w, 400 * USEC_PER_MS));
	else
		stall_engines(w);
	sim_after(w, 3 * USEC_PER_SEC + sim_random(w, 2000 * USEC_PER_SEC / sick.permille), fault_event, OWNER_WORLD,
		  0);
}

void sim_sick_reset(void)
{
	memset(&sick, 0, sizeof sick);
}

void sim_sick_start(struct world *w)
{
	if (!w->is_sick)
		return;
	sick.node = 1 + (unsigned)sim_random(w, w->witness ? 2 : SIM_NODES);
	sick.kind = (enum kind)sim_random(w, KINDS);
	sick.permille = 100 + (unsigned)sim_random(w, 201);
	sick.is_on = true;
	sim_log(w, "node %u is sick: kind %d, %u of 1000", sick.node, (int)sick.kind, sick.permille);
	sim_after(w, USEC_PER_SEC + sim_random(w, 3 * USEC_PER_SEC), fault_event, OWNER_WORLD, 0);
}

static void check_blame(struct world *w)
{
	struct host *leader = sim_leader(w);

	for (unsigned n = 1; leader && n <= SIM_NODES; n++)
		if (n != sick.node && node_verdict(leader->node, n, UNRELIABLE_LINK))
			sim_violate(w, "L81", "the healthy node %u is blamed", n);
}

void sim_sick_granted(struct world *w, const struct command_volume_change *change)
{
	if (w->is_sick_alone && sick.is_on && change->from == sick.node)
		sim_violate(w, "L82", "the sick node %u expels the replica on node %u", change->from, change->node);
}

static void check_diagnosis(struct world *w)
{
	struct host *leader = sim_leader(w);

	if (sick.kind == BLIPS || !leader)
		return;
	if (!node_verdict(leader->node, sick.node, UNRELIABLE_LINK))
		sim_violate(w, "L81", "node %u is not blamed", sick.node);
	else if (leader->id == sick.node)
		sim_violate(w, "L83", "the sick node %u still leads", sick.node);
}

static void check_failover(struct world *w)
{
	struct host *leader = sim_leader(w);
	size_t n = 0;
	const struct store_vm *vms = leader ? node_vms(leader->node, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		if (vms[i].spec.run && vms[i].owner == sick.node)
			sim_violate(w, "L82", "%s stays on the node without a network", vms[i].spec.name);
}

void sim_sick_run(struct world *w)
{
	w->faults = (struct faults){0};
	for (unsigned i = 0; i < SIM_VMS; i++)
		w->volumes[i].s.faults.io_error = w->volumes[i].s.faults.lag = 0;
	sim_run(w, SETTLED);
	sim_sick_start(w);
	for (usec_t end = w->now + SICK_FOR; !w->violation && w->now < end; sim_run(w, w->now + LOOK_EVERY))
		check_blame(w);
	if (w->violation)
		return;
	check_diagnosis(w);
	sick.is_on = false;
	sim_run(w, w->now + USEC_PER_SEC); /* a cut that is under way would end this one */
	sim_isolate(w, sick.node, CUT_FOR + USEC_PER_SEC);
	sim_run(w, w->now + CUT_FOR);
	check_failover(w);
	sim_heal(w);
	sim_run(w, w->now + CUT_FOR);
	if (!w->violation)
		sim_check_end(w);
}
