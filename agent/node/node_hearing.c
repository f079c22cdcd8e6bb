/* SPDX-License-Identifier: Apache-2.0
 * A primary that cannot work with a peer asks the leader to remove that peer (L82). If the fault is the primary's own,
 * that would leave the only current data on the sick node. The leader therefore hears the request, and refuses it while
 * the evidence points to the accuser or is still missing. A refusal changes nothing: the writes wait (V7), and the
 * primary asks again after 300 ms if it still needs to, so a request from before a reconnection is void. Every hearing
 * ends: the VM leaves the sick node, or the request is granted. */
#include "agent/node/links_internal.h"
#include "agent/node/unreliable.h"

#include <stdlib.h>

#define KIND_REMOVE     0 /* of enum volume_change_kind */
#define DOUBT_MAX       (5 * USEC_PER_SEC)
#define BLAME_MAX       (25 * USEC_PER_SEC) /* guests abandon a request after 30 s */
#define RECONNECTED_FOR (3 * USEC_PER_SEC)  /* the engines' link can take so much longer to recover */
#define RETURNED_FOR    USEC_PER_SEC        /* and so can the leader's other links */
#define OUTAGE_MIN      (800 * USEC_PER_MS)
#define STAYS_FOR       (60 * USEC_PER_SEC)
#define ASKS_EVERY      (300 * USEC_PER_MS)
#define BLOCKED_MAX     (5 * USEC_PER_SEC)
#define BLOCKED_DECAY   10                  /* times slower than it grows */
#define SHUTDOWN_MAX    (15 * USEC_PER_SEC) /* a guest whose disk hardly works may never finish */

uint64_t node_aside_nodes(const struct node *n)
{
	uint64_t ret = 0;

	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++)
		ret |= node_verdict(n, row->node, UNRELIABLE_SET_ASIDE) ? node_set_of(row->node) : 0;
	return ret;
}

node_id_t node_aside_replica(const struct node *n, const struct store_volume *v)
{
	node_id_t found = 0;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++) {
		if (store_replica_is_good(r) || r->leaving)
			continue;
		if (r->in_sync || !node_verdict(n, r->node, UNRELIABLE_SET_ASIDE) ||
		    node_verdict(n, v->primary, UNRELIABLE_SET_ASIDE))
			return 0;
		found = r->node;
	}
	return found;
}

/* ---- evidence ---- */

static bool is_heard(const struct node *n, node_id_t node, usec_t within, usec_t now)
{
	return node == n->config.self ||
	       (n->env.is_up(n->env.ctx, node) && now - n->links->contacts[node].heard_at <= within);
}

/* Has the leader's link with @node just been interrupted, or lost packets? */
static bool is_disturbed(const struct node *n, node_id_t node, usec_t now)
{
	const struct node_links *l = n->links;

	return node != n->config.self && (now - l->contacts[node].gap_ended < RECONNECTED_FOR ||
					  link_meter_report(&l->meters[node], node, now).is_recent ||
					  l->matrix.reports[node][n->config.self].is_recent);
}

/* A leader that is cut off would log the request now, and commit it after the reconnection. */
static bool hears_majority(const struct node *n, usec_t now)
{
	usec_t silence = n->config.timing->election_ms * USEC_PER_MS;
	struct consensus_view raft;
	size_t voters = 0, heard = 0;

	consensus_view(n->config.consensus, &raft);
	for (const struct consensus_member *m = raft.members; m < raft.members + raft.n_members; m++) {
		const struct link_contact *c = &n->links->contacts[m->node];
		bool has_returned = c->gap_began >= n->leader.since && c->gap_ended - c->gap_began > silence &&
				    now - c->gap_ended < RETURNED_FOR;

		voters += m->role == CONSENSUS_VOTER;
		heard += m->role == CONSENSUS_VOTER && is_heard(n, m->node, silence, now) && !has_returned;
	}
	return 2 * heard > voters;
}

/* After the whole site was cut off, its members reconnect one after the other. An election alone is much shorter. */
static bool follows_outage(const struct node *n, usec_t now)
{
	const struct own_outage *o = &n->outage;
	usec_t longer = 2 * n->config.timing->lease;

	return (o->granted_at && now - o->granted_at >= longer) ||
	       (o->report.duration >= longer && now - o->ended_at < RECONNECTED_FOR);
}

static bool is_lossy(const struct node *n, node_id_t node)
{
	return node_port_loss(n, node) || node_verdict(n, node, UNRELIABLE_LINK);
}

/* A link that works between its outages can carry a live migration, so no guest is shut down for those. */
static bool had_outage(const struct node *n, node_id_t node, usec_t now)
{
	const struct link_contact *c = &n->links->contacts[node];

	return now - c->gap_ended < RECONNECTED_FOR && c->gap_ended - c->gap_began >= OUTAGE_MIN;
}

static bool is_used(const struct node *n, const struct store_volume *v)
{
	const struct store_vm *vm = node_find_vm(n, v->vm);

	return vm && vm->owner;
}

/* Would a refusal keep a choice open? Exports and VMs without another node stay where they are anyway. */
static bool could_leave(struct node *n, const struct store_volume *v, usec_t now)
{
	const struct store_vm *vm = node_find_vm(n, v->vm);

	if (v->filling || !vm || !vm->owner)
		return !v->filling;
	return vm->movable && !vm->is_export && now >= node_leader_vm(n, vm)->stays_until;
}

static bool is_healthy(const struct node *n, node_id_t node, usec_t now)
{
	const struct peer_node_info *info = &n->leader_nodes[node].info;

	return is_heard(n, node, n->config.timing->lease / 2, now) && info->has_engine && !info->engine_unsound &&
	       !info->disk_is_dead && !info->disk_hangs && !info->draining && !is_lossy(n, node);
}

/* ---- hearings ---- */

/* A request that follows so soon continues a hearing. A node whose requests take longer is about to lose its lease. */
static usec_t repeated_within(const struct node *n)
{
	return n->config.timing->lease * 2 / 3;
}

static usec_t blocked_now(const struct link_hearing *h, usec_t now)
{
	usec_t decayed = (now - h->blocked_at) / BLOCKED_DECAY;

	return h->blocked > decayed ? h->blocked - decayed : 0;
}

/* The requests of many volumes count once. */
static void note_blocked(const struct node *n, struct link_hearing *h, usec_t now)
{
	usec_t waited = now - h->blocked_at;

	h->blocked = blocked_now(h, now) + (waited < repeated_within(n) ? waited : ASKS_EVERY);
	h->blocked = h->blocked < 2 * BLOCKED_MAX ? h->blocked : 2 * BLOCKED_MAX;
	h->blocked_at = now;
}

static struct link_hearing *hearing_of(struct node *n, node_id_t accuser, node_id_t accused, usec_t now)
{
	struct link_hearing **h = &n->links->hearings[accuser];

	if (!*h)
		*h = xcalloc(1, sizeof **h);
	if ((*h)->since[accused] < n->leader.since || now - (*h)->accused_at[accused] > repeated_within(n))
		(*h)->since[accused] = now;
	(*h)->accused_at[accused] = now;
	return *h;
}

/* May the request be from before a reconnection, or from a node whose loss has not been measured yet? */
static bool is_doubtful(const struct node *n, node_id_t accuser, node_id_t accused, usec_t now)
{
	if (follows_outage(n, now) || (accuser == n->config.self && !hears_majority(n, now)))
		return true;
	return is_heard(n, accused, node_links_silence(n), now) &&
	       (is_disturbed(n, accuser, now) || is_disturbed(n, accused, now));
}

static bool hear(struct node *n, const struct store_volume *v, node_id_t accuser, node_id_t accused)
{
	const struct store_replica *r = store_volume_on(v, accused);
	usec_t now = n->env.now(n->env.ctx), lasted;
	struct link_hearing *h;

	if (!r || !store_replica_is_good(r) || PLANTED(believe_accuser) || (node_aside_nodes(n) & node_set_of(accused)))
		return true;
	h = hearing_of(n, accuser, accused, now);
	lasted = now - h->since[accused];
	if (is_lossy(n, accused) && !is_lossy(n, accuser))
		return true;
	if (is_lossy(n, accuser) && is_healthy(n, accused, now) && could_leave(n, v, now) && lasted < BLAME_MAX) {
		if (is_used(n, v) && !had_outage(n, accuser == n->config.self ? accused : accuser, now))
			note_blocked(n, h, now);
		return false;
	}
	return lasted >= DOUBT_MAX || !is_doubtful(n, accuser, accused, now);
}

/* The store refuses what is outdated. */
bool node_admits_change(struct node *n, const struct command_volume_change *c)
{
	struct store_volume v;

	CHECK(!n->mirror.reads);
	return c->kind != KIND_REMOVE || !store_volume_by_id(n->config.store, c->id, &v) || c->epoch != v.epoch ||
	       c->from != v.primary || hear(n, &v, c->from, c->node);
}

/* ---- leaving ---- */

static bool is_affected(const struct scheduler_vm *vm, node_id_t node)
{
	return vm->owner == node && vm->run && vm->n_disks && !vm->is_export && !vm->is_immovable;
}

/* Where would the VMs of @node go if all had stopped? @ret has a target for each VM, or 0. */
static void plan_without(const struct scheduler_view *view, node_id_t node, node_id_t *ret)
{
	struct scheduler_move *moves = xcalloc(view->n_vms + 1, sizeof *moves);
	struct scheduler_vm *vms = xcalloc(view->n_vms + 1, sizeof *vms);
	struct scheduler_node nodes[NODES_MAX];
	struct scheduler_view later = *view;

	for (size_t i = 0; i < view->n_nodes; i++) {
		nodes[i] = view->nodes[i];
		nodes[i].can_run &= nodes[i].node != node && !nodes[i].is_unreliable && !nodes[i].unsound;
	}
	for (size_t i = 0; i < view->n_vms; i++) {
		vms[i] = view->vms[i];
		if (!is_affected(&vms[i], node))
			continue;
		vms[i].out = SCHEDULER_STOPPED;
		vms[i].busy = vms[i].failed = false;
		vms[i].bound_for = vms[i].target = 0;
		vms[i].not_before = vms[i].waiting_since = 0;
	}
	later.nodes = nodes;
	later.vms = vms;
	for (size_t i = 0, n = scheduler_plan(&later, moves, view->n_vms); i < n; i++)
		if (moves[i].to && !moves[i].is_preemption && scheduler_has_disks(&vms[moves[i].vm], moves[i].to))
			ret[moves[i].vm] = moves[i].to;
	free(vms);
	free(moves);
}

/* A live migration would need the link that does not work. A VM without a target stops waiting for its peers. */
static void evict(struct node *n, const struct scheduler_view *view, node_id_t node)
{
	node_id_t *targets = xcalloc(view->n_vms + 1, sizeof *targets);

	plan_without(view, node, targets);
	for (size_t i = 0; i < view->n_vms; i++) {
		const struct scheduler_vm *vm = &view->vms[i];

		if (!is_affected(vm, node) || vm->ending || vm->out != SCHEDULER_IN || n->leader_vms[i].busy)
			continue;
		if (targets[i])
			node_shut_down(n, &n->vms[i], "the port of its node loses too many packets for replication",
				       SHUTDOWN_MAX);
		else
			n->leader_vms[i].stays_until = view->now + STAYS_FOR;
	}
	free(targets);
}

bool node_is_blocked(const struct node *n, node_id_t node)
{
	const struct link_hearing *h = n->links->hearings[node];

	return h && blocked_now(h, n->env.now(n->env.ctx)) >= BLOCKED_MAX;
}

/* The verdict comes first, so that the VMs do not start on the same node again. */
void node_hearing_step(struct node *n, const struct scheduler_view *view, bool has_moved)
{
	for (size_t i = 0; i < view->n_nodes && !has_moved; i++) {
		node_id_t node = view->nodes[i].node;

		if (node_is_blocked(n, node) && node_verdict(n, node, UNRELIABLE_LINK))
			evict(n, view, node);
	}
}
