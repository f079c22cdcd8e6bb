/* SPDX-License-Identifier: Apache-2.0
 * Replicas that the store has, but that the leader does not rely on until their engine confirms them. */
#include "agent/node/node_internal.h"

#include "agent/node/node_volume_rollback.h"
#include "agent/node/pools.h"
#include "agent/scheduler/disks.h"

#include <string.h>

#define CHANGE_ADD 1 /* as the engine numbers it */

/* Its node may have returned with other files. A takeover would put the absent primary out of sync, which may have the
 * only data (P6). */
static void doubt_unopened(struct scheduler_disk *d)
{
	for (size_t i = 0; i < d->n_replicas; i++)
		d->replicas[i].broken |= d->replicas[i].closed && d->replicas[i].node != d->primary;
}

/* Its engine has it open in the incarnation that the store knows. */
static bool is_confirmed(const struct node *n, const struct store_volume *v, const struct scheduler_replica *r)
{
	uint64_t told = node_told_incarnation(n, r->node, v->id);

	return !r->closed && (!told || told == store_volume_on(v, r->node)->incarnation);
}

/* V36: a replica whose REPORT of a power loss is still in flight must not take over. The cold start that follows would
 * keep the old primary, and an ordinary power cut would need an administrator. The primary's REPORT can be late too. */
static void doubt_unreported(const struct node *n, const struct store_volume *v, struct scheduler_disk *d)
{
	for (const struct scheduler_replica *r = d->replicas; r < d->replicas + d->n_replicas; r++)
		if (r->node == v->primary && r->good && node_lease_is_fresh(n, r->node) && is_confirmed(n, v, r))
			return;
	for (struct scheduler_replica *r = d->replicas; r < d->replicas + d->n_replicas; r++)
		if (r->node != v->primary && r->good && node_lease_is_fresh(n, r->node))
			r->broken |= !is_confirmed(n, v, r);
}

void node_doubt_replicas(const struct node *n, const struct store_volume *v, struct scheduler_disk *d)
{
	for (size_t i = 0; i < v->n_members; i++) /* it is replaced where another node has room */
		if (v->members[i].pool[0] && strcmp(v->members[i].pool, v->pool) == 0 &&
		    node_pool_state(n, v->members[i].node, v->pool) == POOL_FAILING)
			d->replicas[i].is_abandoned = true;
	if (!node_lease_is_fresh(n, d->primary))
		doubt_unopened(d);
	doubt_unreported(n, v, d);
	node_prefer_newest(n, v, d);
}

/* After a quick reboot, the row calls a replica good until its node has reported the new incarnation. */
node_set_t node_confirmed_replicas(const struct node *n, const struct store_volume *v)
{
	const struct scheduler_disk *d = &n->disk_views[v - n->volumes];
	node_set_t nodes = 0;

	for (const struct scheduler_replica *r = d->replicas; r < d->replicas + d->n_replicas; r++)
		if (r->good && !r->broken && node_lease_is_fresh(n, r->node) && is_confirmed(n, v, r))
			nodes |= node_set_of(r->node);
	return nodes;
}

/* Like the silence of a node, this is timed by the current leader. */
void node_abandon_broken(const struct node *n, struct leader_volume *m, usec_t now, struct scheduler_disk *d)
{
	if (!m->broken || !m->broken_since)
		m->broken_since = m->broken ? now : 0;
	for (struct scheduler_replica *r = d->replicas; r < d->replicas + d->n_replicas; r++)
		r->is_abandoned =
			r->broken && n->config.replace_after && now - m->broken_since >= n->config.replace_after;
}

/* A damaged replica is rebuilt once the primary greets it, which it does not if the replica has missed a growth. Its
 * capacity therefore becomes unknown. An ADD still needs its own report. */
bool node_should_report_broken(const struct scheduler_view *view, const struct store_volume *v,
			       const struct scheduler_disk *d, const struct store_replica *r, uint64_t *ret_room)
{
	bool is_too_small = !r->in_sync && !r->leaving && !store_replica_is_kept(r) && r->room > 0 && r->room < v->size;

	if (!is_too_small && !(store_replica_is_good(r) && scheduler_spares(view, d, r->node)))
		return false;
	*ret_room = is_too_small ? 0 : r->room;
	return true;
}

bool node_disk_is_dead(const struct node *n, node_id_t node)
{
	return n->leader_nodes[node].info.disk_is_dead && n->leader.leading && node_lease_is_fresh(n, node);
}

/* ---- a volume that was created on a dead disk or node ---- */

static bool is_on_dead_disk(const struct node *n, const struct store_replica *r)
{
	if (!r->pool[0])
		return node_disk_is_dead(n, r->node);
	return n->leader.leading && node_lease_is_fresh(n, r->node) &&
	       node_pool_state(n, r->node, r->pool) == POOL_DEAD;
}

/* By V2, nothing was written before the primary's first REPORT. */
static bool is_unwritten(const struct store_volume *v)
{
	for (size_t i = 0; i < v->n_members; i++)
		if (v->members[i].incarnation)
			return false;
	return store_volume_on(v, v->primary) && !v->deleting && !v->fork && !v->cold;
}

/* The primary gets an incarnation that it cannot have, so that it never leads beside @heir. */
static uint32_t add_heir(const struct store_volume *v, const struct store_replica *heir, struct buf *bodies)
{
	struct command_volume_change add = {.kind = CHANGE_ADD,
					    .from = v->primary,
					    .epoch = v->epoch,
					    .node = heir->node,
					    .incarnation = heir->reported};
	struct command_volume_report report = {.node = v->primary, .incarnation = random_u64() | 2};

	memcpy(add.id, v->id, sizeof add.id);
	memcpy(report.id, v->id, sizeof report.id);
	message_encode(&command_volume_change_type, &add, bodies);
	message_encode(&command_volume_report_type, &report, bodies);
	return 2;
}

/* The log must be idle: a REPORT in flight does not change the epoch, so the ADD would not notice it. */
uint32_t node_replace_unopened(const struct node *n, const struct scheduler_view *view, const struct store_volume *v,
			       struct buf *bodies)
{
	struct command_volume_member join = {.add = true, .reason = "the primary's disk is dead"};
	bool has_candidate = false, is_disk_dead;

	if (!is_unwritten(v) || !node_is_settled(n))
		return 0;
	is_disk_dead = is_on_dead_disk(n, store_volume_on(v, v->primary));
	if (!is_disk_dead && !node_is_over(n, v->primary))
		return 0;
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++) {
		struct engine_status s = {0};

		if (r->leaving || is_on_dead_disk(n, r) || !node_lease_is_fresh(n, r->node))
			continue;
		(void)node_told_find(n, r->node, v->id, &s);
		if (s.partial && s.incarnation == r->reported && r->room >= v->size)
			return add_heir(v, r, bodies);
		has_candidate = true;
	}
	join.node = has_candidate || !is_disk_dead ? 0 : scheduler_substitute(view, &n->disk_views[v - n->volumes]);
	if (!join.node)
		return 0;
	memcpy(join.id, v->id, sizeof join.id);
	message_encode(&command_volume_member_type, &join, bodies);
	return 1;
}
