/* SPDX-License-Identifier: Apache-2.0
 * V57: the cold start of a volume whose row is older than its replicas, as after the nodes' system disks were restored.
 * tests/models/restored_model.cpp explores the rule. */
#include "agent/node/node_volume_rollback.h"

#include "agent/scheduler/disks.h"
#include "proto/resource/resource.h"
#include "store/volumes/rollback.h"

#include <string.h>

#define READMITTED_FOR (86400 * USEC_PER_SEC)

/* A node that was readmitted may have been restored from an image (M6). */
bool node_resyncs_late(const struct node *n, node_id_t to)
{
	usec_t readmitted_at = n->leader_nodes[to].readmitted_at;

	return store_level(n->config.store) >= FEATURE_LIVING_VOTES &&
	       strcmp(n->rules.policy->late_replicas, "keep") != 0 &&
	       (!readmitted_at || n->env.now(n->env.ctx) - readmitted_at >= READMITTED_FOR);
}

bool node_replica_may_be_newer(const struct store_replica *r)
{
	return store_replica_is_kept(r) || r->reported == STORE_LATE;
}

static bool is_rolled_back(const struct store_volume *v)
{
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		if (store_replica_is_ahead(v, r) && !r->leaving && !store_replica_is_kept(r))
			return true;
	return false;
}

void node_prefer_newest(const struct node *n, const struct store_volume *v, struct scheduler_disk *d)
{
	uint32_t newest = 0;

	if (!is_rolled_back(v))
		return;
	for (size_t i = 0; i < v->n_members; i++) /* V58 */
		d->replicas[i].broken |= d->replicas[i].good && store_volume_awaits_cold(v);
	for (size_t i = 0; i < v->n_members; i++)
		if (d->replicas[i].lost_power && !d->replicas[i].broken && node_lease_is_fresh(n, v->members[i].node) &&
		    v->members[i].opening.active_epoch > newest)
			newest = v->members[i].opening.active_epoch;
	for (size_t i = 0; i < v->n_members; i++)
		d->replicas[i].broken |= d->replicas[i].lost_power && v->members[i].opening.active_epoch < newest;
}

bool node_is_catching_up(const struct store_volume *v)
{
	const struct store_replica *primary = store_volume_on(v, v->primary);

	return primary && store_replica_is_ahead(v, primary);
}

/* The epochs in the row may be from before the rollback, unless the replica has reported since. A primary that was not
 * active in its last epoch may be partly overwritten by a resync, so even an older replica can be the better one. */
static bool may_rejoin(const struct store_volume *v, const struct store_replica *r, const struct store_opening *primary)
{
	return r->opening.known && (store_replica_lost_power(r) || store_replica_is_ahead(v, r)) &&
	       primary->active_epoch == primary->promised_epoch && r->opening.promised_epoch <= primary->promised_epoch;
}

static uint32_t add_report(struct command_volume_report report, struct buf *bodies)
{
	message_encode(&command_volume_report_type, &report, bodies);
	return 1;
}

/* After the COLD, which has left @r out of sync. */
static uint32_t add_verdict(const struct store_volume *v, const struct store_replica *r,
			    const struct store_opening *primary, struct buf *bodies)
{
	struct command_volume_report again = store_report_for(v, r, r->reported);

	if (!may_rejoin(v, r, primary))
		return add_report(store_report_for(v, r, STORE_KEPT), bodies);
	again.found = (struct engine_found){
		.known = true, .active_epoch = r->opening.active_epoch, .promised_epoch = r->opening.promised_epoch};
	return store_replica_lost_power(r) ? add_report(again, bodies) : 0;
}

bool node_is_rollback_start(const struct store_volume *v, const struct command_volume_takeover *c)
{
	const struct store_replica *primary = store_volume_on(v, c->node);

	return c->kind == VOLUME_COLD && primary && primary->opening.known && is_rolled_back(v);
}

/* No other member may be in sync in the epoch of the COLD, or the row would vouch for its *active* from the forgotten
 * epoch of that number (V22). The entry therefore withdraws their REPORTs, also those still in flight, and the COLD
 * passes over them as over unreachable members. */
uint32_t node_add_rollback_start(const struct store_volume *v, struct command_volume_takeover cold, struct buf *bodies)
{
	const struct store_replica *primary = store_volume_on(v, cold.node), *end = v->members + v->n_members;
	uint32_t count = 1;

	for (const struct store_replica *r = v->members; r < end; r++)
		if (r != primary && r->in_sync && !r->leaving && !r->lost)
			count += add_report(store_report_for(v, r, r->incarnation), bodies);
	cold.silent = true;
	message_encode(&command_volume_takeover_type, &cold, bodies);
	for (const struct store_replica *r = v->members; r < end; r++)
		if (r != primary && !r->leaving && !store_replica_is_kept(r))
			count += add_verdict(v, r, &primary->opening, bodies);
	return count;
}
