/* SPDX-License-Identifier: Apache-2.0
 * The store remembers the replicas of a removed node by their IDs, so that it can judge them when their disk returns.
 * tests/models/import_model.cpp explores the rule. */
#include "store/volumes/absent.h"

#include "store/internal.h"
#include "store/volumes/rollback.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct command_volume_import, kind, field)
static const struct message_field fields[] = {F(STR, id),   F(U32, node),           F(STR, replica),
					      F(STR, pool), F(U32, promised_epoch), F(STR, key_id)};
const struct message_type command_volume_import_type = {COMMAND_VOLUME_IMPORT, "command_volume_import",
							sizeof(struct command_volume_import), ARRAY_LEN(fields),
							fields};

struct absent {
	uint64_t role;  /* enum absent_role */
	uint32_t epoch; /* in which it left; 0: there is no record */
	uint32_t synced_epoch;
};

/* ---- queries ---- */

static struct absent read_record(struct store *s, const char *volume, const char *replica)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT role, epoch, synced_epoch FROM absent WHERE volume=? AND replica=?",
				     "ss", volume, replica);
	struct absent a = {.role = ABSENT_KEPT};

	while (sql_row(&s->q, st))
		a = (struct absent){sql_u64(st, 0), (uint32_t)sql_u64(st, 1), (uint32_t)sql_u64(st, 2)};
	return a;
}

bool store_replica_is_absent(struct store *s, const char *volume, const char *replica)
{
	return read_record(s, volume, replica).epoch != 0;
}

const struct store_replica *store_replica_with_id(const struct store_volume *v, const char *replica)
{
	for (const struct store_replica *m = v->members; m < v->members + v->n_members; m++)
		if (strcmp(m->replica, replica) == 0)
			return m;
	return NULL;
}

bool store_volume_awaits_disk(struct store *s, const struct store_volume *v, char ret_node[NAME_BYTES_MAX])
{
	sqlite3_stmt *st;
	bool is_found = false;

	if (v->primary)
		return false;
	st = sql_query(&s->q, "SELECT node FROM absent WHERE volume=? AND role=? AND epoch>=?", "suu", v->id,
		       (uint64_t)ABSENT_LAST, (uint64_t)v->primary_since);
	for (; sql_row(&s->q, st); is_found = true)
		sql_str(st, 0, ret_node, NAME_BYTES_MAX);
	return is_found;
}

void store_volume_key_id(struct store *s, const char *id, char ret[VOLUME_NAME_ID])
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT key_id FROM key_ids WHERE volume=?", "s", id);

	text_fit(ret, VOLUME_NAME_ID, id);
	while (sql_row(&s->q, st))
		sql_str(st, 0, ret, VOLUME_NAME_ID);
}

struct replica_label store_replica_label(struct store *s, const struct store_volume *v, node_id_t node)
{
	struct replica_label label = {0};
	struct store_cluster cluster;
	struct store_node owner;

	if (s->level < FEATURE_POOL_IMPORT || !store_node(s, node, &owner))
		return label;
	store_cluster(s, &cluster);
	memcpy(label.cluster, cluster.cluster, sizeof label.cluster);
	memcpy(label.node, owner.name, sizeof label.node);
	label.number = owner.number;
	if (!v)
		return label;
	memcpy(label.volume, v->id, sizeof label.volume);
	memcpy(label.name, v->name, sizeof label.name);
	store_volume_key_id(s, v->id, label.key_id);
	if (!store_project_of(s, "volume", v->name, label.project) || !label.project[0])
		text_fit(label.project, sizeof label.project, PROJECT_DEFAULT);
	if (name_is_valid(v->vm)) /* an export is not */
		memcpy(label.vm, v->vm, sizeof label.vm);
	label.replicas = v->replicas;
	label.is_filling = v->filling || fetch_is_unfinished(v->fetch);
	return label;
}

/* ---- V71: leaving ---- */

bool store_replica_is_spared(const struct store_volume *v, const struct store_replica *gone)
{
	for (const struct store_replica *m = v->members; m < v->members + v->n_members; m++)
		if (m->node != gone->node &&
		    (store_replica_is_good(m) || (!store_replica_is_good(gone) && store_replica_lost_power(m))))
			return true;
	return false;
}

/* Beside members that have lost power, it is kept: a cold start will continue without it (V36). */
static struct absent record_of(const struct store_volume *v, const struct store_replica *gone)
{
	bool is_kept = store_replica_is_kept(gone) || gone->reported == STORE_LATE;
	struct absent a = {is_kept ? ABSENT_KEPT : ABSENT_STALE, v->epoch, gone->seal.synced_epoch};

	if (!gone->in_sync || store_replica_is_spared(v, gone))
		return a;
	a.role = gone->lost ? ABSENT_KEPT : ABSENT_LAST;
	for (const struct store_replica *m = v->members; m < v->members + v->n_members; m++)
		if (m != gone && m->in_sync)
			a.role = ABSENT_KEPT;
	return a;
}

void store_absent_record(struct store *s, struct store_volume *v, const struct store_replica *m)
{
	struct absent a = record_of(v, m);
	struct store_node node = {0};

	if (s->level < FEATURE_POOL_IMPORT || m->leaving)
		return;
	if (v->primary == m->node)
		v->primary = 0;
	if (!m->replica[0])
		return;
	(void)store_node(s, m->node, &node);
	sql_write(&s->q, "REPLACE INTO absent VALUES(?,?,?,?,?,?)", "sssuuu", v->id, m->replica, node.name, a.role,
		  (uint64_t)a.epoch, (uint64_t)a.synced_epoch);
	sql_write(&s->q,
		  "DELETE FROM absent WHERE volume=?1 AND replica NOT IN"
		  " (SELECT replica FROM absent WHERE volume=?1 ORDER BY epoch DESC, role DESC, replica LIMIT ?2)",
		  "su", v->id, (uint64_t)ABSENT_MAX);
	if (a.role != ABSENT_STALE)
		store_event_add(s, "volume", v->name, "the disk of %s may have its newest data, and can be imported",
				node.name);
}

/* ---- V72: returning ---- */

enum absent_role store_import_role(struct store *s, const struct store_volume *v, const struct command_volume_import *c)
{
	const struct store_replica *former = store_replica_with_id(v, c->replica);
	struct absent a = former && !former->leaving ? record_of(v, former) : read_record(s, v->id, c->replica);

	if (a.role == ABSENT_LAST && (former || !v->primary) && v->primary_since <= a.epoch &&
	    v->primary_since <= c->promised_epoch) /* an old image of the disk has the same replica ID */
		return ABSENT_LAST;
	if (a.role != ABSENT_STALE || v->fork > a.epoch || v->cold > a.epoch || c->promised_epoch > a.epoch)
		return ABSENT_KEPT;
	return v->findings.damage.undecided ? ABSENT_KEPT : ABSENT_STALE; /* V42 */
}

/* The disk may have been duplicated, so the former node must not erase files that it still has. */
static void release(struct store *s, struct store_volume *v, struct store_replica *former, struct store_result *r)
{
	if (former->node == v->primary && store_replica_is_spared(v, former))
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s': wait until another node has become its primary",
			     v->name);
	if (r->code || (former->node == v->primary && !store_volume_is_free(s, v, r))) /* P2 */
		return;
	store_absent_record(s, v, former);
	former->in_sync = former->lost = false;
	former->leaving = true;
	former->reported = STORE_SET_ASIDE;
	former->replica[0] = '\0';
}

/* The place of the new member; NULL after a refusal. */
static struct store_replica *make_place(struct store *s, struct store_volume *v, const struct command_volume_import *c,
					struct store_result *r)
{
	const struct store_replica *own = store_volume_on(v, c->node), *former = store_replica_with_id(v, c->replica);

	if (own && (own == former || own->in_sync || own->leaving || store_replica_is_kept(own)))
		store_refuse(r, PROTO_E_CONFLICT,
			     "volume '%s' already has a replica on this node; put the disk back, or into another node",
			     v->name);
	else if (!own && v->n_members == ENGINE_REPLICAS_MAX)
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' has too many replicas; wait until one is removed",
			     v->name);
	else if (former)
		release(s, v, &v->members[former - v->members], r);
	if (r->code)
		return NULL;
	if (!own)
		return &v->members[v->n_members++];
	store_absent_record(s, v, own);
	return &v->members[own - v->members];
}

/* The last replica is in sync in an incarnation that it cannot have, so its REPORT leads to a cold start (V27). */
static void admit(struct store *s, struct store_volume *v, struct store_replica *m, enum absent_role role,
		  const struct command_volume_import *c)
{
	uint32_t synced = read_record(s, v->id, c->replica).synced_epoch;

	*m = (struct store_replica){.node = c->node,
				    .in_sync = role == ABSENT_LAST,
				    .incarnation = synced || role == ABSENT_LAST ? STORE_IMPORTED : 0,
				    .reported = role == ABSENT_KEPT ? STORE_KEPT : STORE_IMPORTED,
				    .seal.synced_epoch = synced};
	memcpy(m->replica, c->replica, sizeof m->replica);
	memcpy(m->pool, c->pool, sizeof m->pool);
	v->epoch = (c->promised_epoch > v->epoch ? c->promised_epoch : v->epoch) + 1;
	if (role == ABSENT_LAST) {
		v->primary = c->node;
		v->primary_since = v->vm_epoch = v->epoch;
	}
	sql_write(&s->q, "DELETE FROM absent WHERE volume=? AND replica=?", "ss", v->id, c->replica);
	if (v->encrypted && c->key_id[0] && strcmp(c->key_id, v->id) != 0)
		sql_write(&s->q, "REPLACE INTO key_ids VALUES(?,?)", "ss", v->id, c->key_id);
	store_volume_put(s, v);
}

static bool is_valid(const struct store_volume *v, const struct command_volume_import *c)
{
	if (c->key_id[0] && (v->n_members != 1 || v->members[0].reported))
		return false;
	return !v->deleting && strlen(c->replica) == VOLUME_NAME_ID - 1 && name_is_valid(pool_shown(c->pool)) &&
	       c->promised_epoch <= IMPORT_EPOCH_MAX;
}

void store_apply_volume_import(struct store *s, const struct command_volume_import *c, struct store_result *r)
{
	static const char *const outcomes[] = {"will be resynced", "is kept: it may hold writes that the others lack",
					       "is the primary"};
	struct store_replica *m;
	struct store_volume v;
	struct store_node node;
	enum absent_role role;

	if (s->level < FEATURE_POOL_IMPORT || !store_volume_by_id(s, c->id, &v) || !store_node(s, c->node, &node) ||
	    !is_valid(&v, c)) {
		store_refuse(r, PROTO_E_INVALID, "the volume is being deleted, or the replica's metadata is invalid");
		return;
	}
	role = c->key_id[0] ? ABSENT_LAST : store_import_role(s, &v, c);
	m = c->key_id[0] ? v.members : make_place(s, &v, c, r);
	if (!m)
		return;
	store_event_add(s, "volume", v.name, "a replica was imported on %s, and %s", node.name, outcomes[role]);
	admit(s, &v, m, role, c);
}
