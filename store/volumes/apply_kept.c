/* SPDX-License-Identifier: Apache-2.0
 * Kept replicas (V36): which replicas a takeover must protect from a resync, and the evidence for that decision.
 *
 * Files that were rolled back to a snapshot look like files that lost power. A cold start therefore trusts the new
 * primary only for the epochs that its files prove. If they prove the last epoch in which a late replica was in sync,
 * only a rollback within that epoch could have lost a write, and the command says whether to guard against that.
 * tests/models/kept_model.cpp explores the rule. */
#include "store/internal.h"

bool store_report_is_refused(const struct store *s, const struct store_replica *m,
			     const struct command_volume_report *c)
{
	return s->level >= FEATURE_KEPT_REPLICAS && store_replica_is_kept(m) && !c->releases_kept;
}

struct store_opening store_opening_of(const struct store_replica *m, const struct command_volume_report *c)
{
	const struct engine_found *found = &c->found;

	return (struct store_opening){.known = found->known,
				      .active_epoch = found->active_epoch,
				      .promised_epoch = found->promised_epoch,
				      .complete = found->closed_seal != 0 && found->closed_seal == m->seal.name &&
						  found->closed_incarnation == m->incarnation};
}

void store_openings_put(struct store *s, const struct store_volume *v)
{
	if (s->level < FEATURE_KEPT_REPLICAS)
		return;
	sql_write(&s->q, "DELETE FROM openings WHERE volume = ?", "s", v->id);
	for (size_t i = 0; i < v->n_members; i++) {
		const struct store_opening *o = &v->members[i].opening;

		if (o->known)
			sql_write(&s->q,
				  "INSERT INTO openings(volume, node, active_epoch, promised_epoch, complete) "
				  "VALUES(?,?,?,?,?)",
				  "suuuu", v->id, (uint64_t)v->members[i].node, (uint64_t)o->active_epoch,
				  (uint64_t)o->promised_epoch, (uint64_t)o->complete);
	}
}

/* Whether @other may hold flushed writes that are missing from the files described by @primary. */
static bool may_be_newer(const struct store_replica *other, const struct store_opening *primary)
{
	if (!primary->known) /* reported by an older release */
		return store_replica_is_good(other) || other->lost;
	if (store_replica_lost_power(other))
		return other->opening.active_epoch > primary->promised_epoch;
	return other->seal.synced_epoch >= primary->active_epoch + primary->complete;
}

/* Checks that nothing but its absence speaks for keeping @other: the files of @primary are its own, and have seen every
 * epoch in which @other was in sync. */
static bool is_only_late(const struct store_replica *other, const struct store_replica *primary)
{
	if (!primary->opening.known || primary->seal.state >= ENGINE_SEAL_COPIED || other->lost ||
	    store_replica_lost_power(other) || PLANTED(keep_late))
		return false;
	return other->seal.synced_epoch <= primary->opening.promised_epoch;
}

static bool must_keep(const struct store_replica *other, const struct store_replica *primary,
		      const struct command_volume_takeover *c)
{
	if (other == primary || other->incarnation == 0 || other->leaving || store_replica_is_kept(other))
		return false;
	if (c->kind == VOLUME_FORCE) /* the same log entry marks those that are in sync, at any level */
		return !other->in_sync && other->seal.synced_epoch > primary->seal.synced_epoch;
	return c->kind == VOLUME_COLD && may_be_newer(other, &primary->opening) &&
	       !(c->resyncs_late && is_only_late(other, primary));
}

void store_keep_replicas(struct store *s, struct store_volume *v, const struct command_volume_takeover *c)
{
	const struct store_replica *primary = store_volume_on(v, c->node);

	if (s->level < FEATURE_KEPT_REPLICAS || v->filling || PLANTED(overwrite_late))
		return;
	for (size_t i = 0; i < v->n_members; i++) {
		struct store_replica *m = &v->members[i];
		struct store_node node = {0};

		if (!must_keep(m, primary, c))
			continue;
		m->in_sync = false;
		m->reported = STORE_KEPT;
		(void)store_node(s, m->node, &node);
		store_event_add(s, "volume", v->name,
				"the replica on %s is kept: it may hold writes that the new primary lacks", node.name);
	}
}
