/* SPDX-License-Identifier: Apache-2.0
 * Kept replicas (V36): which replicas a takeover must protect from a resync, and the evidence for that decision.
 *
 * Files that were rolled back to a snapshot look like files that lost power. A cold start therefore trusts the new
 * primary only for the epochs that its files prove. A replica that merely missed the cold start is judged as if it had
 * been in time: by the epochs in its own files, once it reports them. A cautious cold start keeps it regardless, to
 * guard against a rollback within one epoch. tests/models/kept_model.cpp explores the rule. */
#include "store/internal.h"
#include "store/volumes/rollback.h"

#include <string.h>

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

static bool must_keep(const struct store_replica *other, const struct store_replica *primary, uint32_t kind)
{
	if (other == primary || other->incarnation == 0 || other->leaving || store_replica_is_kept(other))
		return false;
	if (kind == VOLUME_FORCE) /* the same log entry marks those that are in sync, at any level */
		return !other->in_sync && other->seal.synced_epoch > primary->seal.synced_epoch;
	return kind == VOLUME_COLD && may_be_newer(other, &primary->opening);
}

/* Checks that nothing but its absence speaks for keeping @other: it has not reported since it was in sync, and the
 * files of @primary are no copy. */
static bool is_only_late(const struct store_replica *other, const struct store_replica *primary)
{
	return primary->opening.known && primary->seal.state < ENGINE_SEAL_COPIED && !other->lost &&
	       (other->reported == other->incarnation || other->reported == STORE_LATE) && !PLANTED(keep_late);
}

/* Leaves the verdict to the next REPORT of @m if the row has epochs that @primary has never seen. Usually nobody has
 * seen them, because the power failed before the engines learned of them. */
static void await_report(struct store_replica *m, const struct store_opening *primary)
{
	if (m->seal.synced_epoch <= primary->promised_epoch)
		return;
	m->in_sync = false;
	m->reported = STORE_LATE;
	m->seal.synced_epoch = primary->promised_epoch;
}

static void keep(struct store *s, const struct store_volume *v, struct store_replica *m)
{
	struct store_node node = {0};

	m->in_sync = false;
	m->reported = STORE_KEPT;
	(void)store_node(s, m->node, &node);
	store_event_add(s, "volume", v->name,
			"the replica on %s is kept: it may hold writes that the new primary lacks", node.name);
}

void store_keep_replicas(struct store *s, struct store_volume *v, const struct command_volume_takeover *c)
{
	const struct store_replica *primary = store_volume_on(v, c->node);

	if (s->level < FEATURE_KEPT_REPLICAS || v->filling || PLANTED(overwrite_late))
		return;
	for (struct store_replica *m = v->members; m < v->members + v->n_members; m++) {
		if (!must_keep(m, primary, c->kind))
			continue;
		if (c->kind == VOLUME_COLD && c->resyncs_late && is_only_late(m, primary))
			await_report(m, &primary->opening);
		else
			keep(s, v, m);
	}
}

/* A replica that has kept power reports the epochs of its opening, which prove nothing. */
bool store_keep_late_replica(struct store *s, const struct store_volume *v, struct store_replica *m,
			     const struct command_volume_report *c)
{
	if (m->in_sync || m->reported != STORE_LATE || c->releases_kept || strcmp(m->replica, c->replica) != 0)
		return false;
	if (c->found.known && c->incarnation != m->incarnation && c->found.active_epoch <= m->seal.synced_epoch)
		return false;
	keep(s, v, m);
	return true;
}
