/* SPDX-License-Identifier: Apache-2.0
 * Commands about volumes: the table of docs/internals/replication.md, section 1. Each change is a compare-and-set on
 * the epoch.
 */
#include "store/internal.h"
#include "store/volumes/rollback.h"

#include <stdio.h>
#include <string.h>

enum change_kind { CHANGE_REMOVE, CHANGE_ADD, CHANGE_BUMP }; /* as the engine numbers them */

/* ---- rows ---- */

static struct store_replica *member(struct store_volume *v, uint32_t node)
{
	for (size_t i = 0; i < v->n_members; i++)
		if (v->members[i].node == node)
			return &v->members[i];
	return NULL;
}

static unsigned count_in_sync(const struct store_volume *v)
{
	unsigned n = 0;

	for (size_t i = 0; i < v->n_members; i++)
		n += v->members[i].in_sync && !v->members[i].leaving;
	return n;
}

static void put_members(struct store *s, const struct store_volume *v)
{
	sql_write(&s->q, "DELETE FROM replicas WHERE volume = ?", "s", v->id);
	for (size_t i = 0; i < v->n_members; i++) {
		const struct store_replica *r = &v->members[i];

		sql_write(&s->q, "INSERT INTO replicas VALUES(?,?,?,?,?,?,?,?)", "susuuuuu", v->id, (uint64_t)r->node,
			  r->replica, (uint64_t)r->in_sync, r->incarnation, r->reported, (uint64_t)r->lost,
			  (uint64_t)r->leaving);
	}
}

static void put_growth(struct store *s, const struct store_volume *v)
{
	sql_write(&s->q, "DELETE FROM growing WHERE volume = ?", "s", v->id);
	sql_write(&s->q, "DELETE FROM rooms WHERE volume = ?", "s", v->id);
	if (v->grow_to)
		sql_write(&s->q, "INSERT INTO growing VALUES(?,?)", "su", v->id, v->grow_to);
	for (size_t i = 0; i < v->n_members; i++)
		if (v->members[i].room)
			sql_write(&s->q, "INSERT INTO rooms VALUES(?,?,?)", "suu", v->id, (uint64_t)v->members[i].node,
				  v->members[i].room);
}

static void put_wanted(struct store *s, const struct store_volume *v)
{
	sql_write(&s->q, "DELETE FROM wanted WHERE volume = ?", "s", v->id);
	for (size_t i = 0; i < REPLICAS_MAX && v->nodes[i]; i++)
		sql_write(&s->q, "INSERT INTO wanted VALUES(?,?,?)", "suu", v->id, (uint64_t)i, (uint64_t)v->nodes[i]);
}

static void put_pool(struct store *s, const struct store_volume *v, uint32_t node, const char *pool)
{
	if (pool[0])
		sql_write(&s->q, "INSERT INTO pools VALUES(?,?,?)", "sus", v->id, (uint64_t)node, pool);
}

/* A replica that was never reported is created in the volume's pool. */
static void put_pools(struct store *s, const struct store_volume *v)
{
	sql_write(&s->q, "DELETE FROM pools WHERE volume = ?", "s", v->id);
	put_pool(s, v, 0, v->pool);
	for (size_t i = 0; i < v->n_members; i++)
		put_pool(s, v, v->members[i].node, v->members[i].reported ? v->members[i].pool : v->pool);
}

/* So whoever is in sync has room for all that may ever be written (decision 0018). */
static void try_to_grow(struct store *s, struct store_volume *v)
{
	if (v->grow_to == 0)
		return;
	for (size_t i = 0; i < v->n_members; i++)
		if (v->members[i].in_sync && v->members[i].room < v->grow_to)
			return;
	v->size = v->grow_to;
	v->grow_to = 0;
	v->epoch++; /* whoever leads by an older row knows that it is one */
	store_event_add(s, "volume", v->name, "resized to %llu MiB", (unsigned long long)(v->size >> 20));
}

void store_volume_put(struct store *s, struct store_volume *v)
{
	bool whole = count_in_sync(v) >= v->replicas;

	try_to_grow(s, v);
	v->version++;
	if (whole && v->degraded)
		store_event_add(s, "volume", v->name, "all %u replicas are in sync", v->replicas);
	v->degraded = whole ? 0 : v->degraded ? v->degraded : s->wall;
	sql_write(&s->q,
		  "UPDATE volumes SET size=?, replicas=?, vm=?, disk=?, version=?, epoch=?, primary_node=?,"
		  " primary_since=?, fork=?, cold=?, vm_epoch=?, deleting=?, degraded=? WHERE id=?",
		  "uusuuuuuuuuuus", v->size, (uint64_t)v->replicas, v->vm, (uint64_t)v->disk, v->version,
		  (uint64_t)v->epoch, (uint64_t)v->primary, (uint64_t)v->primary_since, (uint64_t)v->fork,
		  (uint64_t)v->cold, (uint64_t)v->vm_epoch, (uint64_t)v->deleting, v->degraded, v->id);
	put_members(s, v);
	put_growth(s, v);
	put_wanted(s, v);
	put_pools(s, v);
	store_seals_put(s, v);
	store_openings_put(s, v);
}

static const char *node_name(struct store *s, uint32_t node, struct store_node *room)
{
	return store_node(s, node, room) ? room->name : "a removed node";
}

static bool must_find(struct store *s, const char *id, struct store_volume *ret, struct store_result *r)
{
	if (store_volume_by_id(s, id, ret))
		return true;
	store_refuse(r, PROTO_E_NOT_FOUND, "volume not found");
	return false;
}

bool store_volume_must_find(struct store *s, const char *name, struct store_volume *ret, struct store_result *r)
{
	if (!store_volume(s, name, ret))
		store_refuse(r, PROTO_E_NOT_FOUND, "volume '%s' not found", name);
	else if (ret->deleting)
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is being deleted; try again when that is complete",
			     name);
	return r->code == 0;
}

/* The compare-and-set that every change of leadership and of the in-sync set rests on (V2). */
static bool is_epoch(const struct store_volume *v, uint32_t epoch, struct store_result *r)
{
	if (v->epoch == epoch)
		return true;
	store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is in epoch %u, not %u", v->name, v->epoch, epoch);
	return false;
}

bool store_volume_is_free(struct store *s, const struct store_volume *v, struct store_result *r)
{
	struct store_node node = {0};
	struct store_vm vm;

	if (v->vm[0] && store_vm(s, v->vm, &vm) && vm.owner) {
		(void)store_node(s, vm.owner, &node);
		store_refuse(r, PROTO_E_CONFLICT,
			     "volume '%s' is in use by '%s'; stop it first, or, if its node is permanently off, run "
			     "`kedge node fence-ack %s`",
			     v->name, v->vm, node.name);
	}
	return r->code == 0;
}

/* ---- CREATE ---- */

static uint64_t count_volumes(struct store *s)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT count(*) FROM volumes", "");
	uint64_t n = 0;

	while (sql_row(&s->q, st))
		n = sql_u64(st, 0);
	return n;
}

/* Which nodes, primary first. False: they make no sense. */
static bool add_members(struct store *s, const struct command_volume_create *c, struct store_volume *v)
{
	struct store_node node;

	for (size_t i = 0; i < REPLICAS_MAX && c->nodes[i]; i++) {
		if (!store_node(s, c->nodes[i], &node) || member(v, c->nodes[i]))
			return false;
		v->members[v->n_members++] = (struct store_replica){.node = c->nodes[i], .in_sync = i == 0};
	}
	return v->n_members > 0 && v->n_members <= c->replicas && c->replicas <= REPLICAS_MAX;
}

void store_apply_volume_create(struct store *s, const struct command_volume_create *c, struct store_result *r)
{
	struct store_volume v = {.size = c->size,
				 .replicas = c->replicas,
				 .epoch = 1,
				 .primary = c->nodes[0],
				 .primary_since = 1,
				 .vm_epoch = 1};

	memcpy(v.id, c->id, sizeof v.id);
	memcpy(v.name, c->name, sizeof v.name);
	if (count_volumes(s) >= VOLUMES_MAX) {
		store_refuse(r, PROTO_E_TOO_MANY, "the limit of %d volumes per cluster is reached", VOLUMES_MAX);
		return;
	}
	if (strlen(c->id) != VOLUME_NAME_ID - 1 || c->size == 0 || !add_members(s, c, &v)) {
		store_refuse(r, PROTO_E_INVALID, "volume '%s': invalid nodes or size", c->name);
		return;
	}
	if (sql_run(&s->q, "INSERT INTO volumes VALUES('default',?,?,0,0,'',0,0,0,0,0,0,0,0,0,0,?)", "ssu", c->name,
		    c->id, s->wall) < 0) {
		store_refuse(r, PROTO_E_EXISTS, "volume '%s': the name or ID is already in use", c->name);
		return;
	}
	if (s->level >= FEATURE_ACTIVE_SIZE)
		sql_write(&s->q, "INSERT INTO adaptive_volumes VALUES(?)", "s", c->id);
	store_volume_put(s, &v);
	store_event_add(s, "volume", c->name, "created by %s: %llu MiB, %u replicas", s->actor,
			(unsigned long long)(c->size >> 20), c->replicas);
}

/* ---- what engines ask for ---- */

static void remove_member(struct store *s, struct store_volume *v, struct store_replica *m, struct store_result *r)
{
	const struct members all = store_members(v);
	const char *why = members_no_remove(&all, m->node);
	struct store_node room;

	if (why) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s': node %u %s", v->name, m->node, why);
		return;
	}
	m->in_sync = m->lost = false;
	v->epoch++;
	store_event_add(s, "volume", v->name, "the replica on %s is out of sync", node_name(s, m->node, &room));
}

static void add_member(struct store *s, struct store_volume *v, struct store_replica *m, uint64_t incarnation,
		       struct store_result *r)
{
	const struct members all = store_members(v);
	const char *why = members_no_add(&all, m->node, incarnation);
	struct store_node room;

	if (why) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s': the replica on node %u %s", v->name, m->node, why);
		return;
	}
	m->in_sync = true;
	m->incarnation = incarnation;
	v->epoch++;
	store_event_add(s, "volume", v->name, "the replica on %s is in sync", node_name(s, m->node, &room));
}

void store_apply_volume_change(struct store *s, const struct command_volume_change *c, struct store_result *r)
{
	struct store_replica *m;
	struct store_volume v;

	if (!must_find(s, c->id, &v, r) || !is_epoch(&v, c->epoch, r))
		return;
	m = member(&v, c->node);
	if (v.primary != c->from || (c->kind != CHANGE_BUMP && !m) || c->kind > CHANGE_BUMP) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s': node %u may not request this change", v.name, c->from);
		return;
	}
	if (c->kind == CHANGE_BUMP && c->node && s->level >= FEATURE_DOUBTS)
		store_record_doubt(s, &v, c->node);
	if (c->kind == CHANGE_BUMP)
		v.epoch++;
	else if (c->kind == CHANGE_REMOVE)
		remove_member(s, &v, m, r);
	else
		add_member(s, &v, m, c->incarnation, r);
	if (r->code == 0)
		store_volume_put(s, &v);
}

/* V25: a replica of another id is a blank or foreign one: what was in sync is lost. */
static void exchange(struct store *s, struct store_volume *v, struct store_replica *m, const char *replica)
{
	struct store_node room;

	if (m->in_sync && m->replica[0]) {
		store_event_add(s, "volume", v->name,
				"the replica files on %s were replaced; that replica's data is lost",
				node_name(s, m->node, &room));
		m->lost = true;
		if (m->node != v->primary) {
			m->in_sync = m->lost = false;
			v->epoch++;
		}
	}
	memcpy(m->replica, replica, sizeof m->replica);
}

/* True: the replica is in another pool than recorded. */
static bool relocate(struct store *s, const struct store_volume *v, struct store_replica *m, const char *pool)
{
	struct store_node room;

	if (s->level < FEATURE_POOLS || !pool[0] || strcmp(pool_shown(m->pool), pool) == 0)
		return false;
	text_fit(m->pool, sizeof m->pool, pool_stored(pool));
	store_event_add(s, "volume", v->name, "the replica on %s is in pool %s", node_name(s, m->node, &room), pool);
	return true;
}

void store_apply_volume_report(struct store *s, const struct command_volume_report *c, struct store_result *r)
{
	struct store_replica *m;
	struct store_volume v;

	if (!must_find(s, c->id, &v, r))
		return;
	m = member(&v, c->node);
	if (!m || m->leaving) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s': node %u has no replica", v.name, c->node);
		return;
	}
	if (store_report_is_refused(s, m, c)) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s': the replica on node %u is retained", v.name, c->node);
		return;
	}
	if (store_keep_late_replica(s, &v, m, c)) {
		store_volume_put(s, &v);
		return;
	}
	if (!relocate(s, &v, m, c->pool) && strcmp(m->replica, c->replica) == 0 && m->reported == c->incarnation &&
	    m->room == c->room)
		return;
	if (strcmp(m->replica, c->replica) != 0)
		exchange(s, &v, m, c->replica);
	if (m->reported != c->incarnation)
		m->opening = store_opening_of(m, c);
	m->reported = c->incarnation;
	m->room = c->room;
	if (m->in_sync && m->incarnation == 0) /* CREATE: its first opening */
		m->incarnation = c->incarnation;
	store_volume_put(s, &v);
}

/* ---- TAKEOVER, COLD, FORCE ---- */

static const char *why_not_lead(const struct members *v, const struct command_volume_takeover *c)
{
	return c->kind == VOLUME_TAKEOVER ? members_no_takeover(v, c->node)
	       : c->kind == VOLUME_COLD   ? members_no_cold(v, c->node, c->silent)
					  : members_no_force(v, c->node);
}

/* Does @m stay in sync besides the new primary? */
static bool stays(const struct members *v, const struct command_volume_takeover *c, const struct member *m)
{
	if (c->kind == VOLUME_FORCE)
		return false;
	return c->kind == VOLUME_COLD ? member_lost_power(m) : members_stays(v, m, c->confirmed);
}

static void lead(struct store_volume *v, const struct command_volume_takeover *c)
{
	const struct members before = store_members(v);

	for (size_t i = 0; i < v->n_members; i++) {
		struct store_replica *m = &v->members[i];

		m->in_sync = m->node == c->node || stays(&before, c, &before.of[i]);
		m->lost = false;
		if (m->in_sync && c->kind != VOLUME_TAKEOVER)
			m->incarnation = m->reported;
	}
	v->epoch++;
	v->primary = c->node;
	v->primary_since = v->vm_epoch = v->epoch;
	if (c->kind == VOLUME_COLD)
		v->cold = v->epoch;
	if (c->kind == VOLUME_FORCE)
		v->fork = v->epoch;
}

void store_apply_volume_takeover(struct store *s, const struct command_volume_takeover *c, struct store_result *r)
{
	struct store_node room;
	struct members before;
	struct store_volume v;
	const char *why;

	if (!must_find(s, c->id, &v, r) || !is_epoch(&v, c->epoch, r))
		return;
	if (c->kind == VOLUME_FORCE && !store_volume_is_free(s, &v, r)) /* P2: its VM is known to be dead */
		return;
	before = store_members(&v);
	why = why_not_lead(&before, c);
	if (why) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s': node %u cannot become the primary: %s", v.name, c->node,
			     why);
		return;
	}
	if (v.primary != c->node || c->kind != VOLUME_TAKEOVER)
		store_event_add(s, "volume", v.name, "%s is the primary%s: %s", node_name(s, c->node, &room),
				c->kind == VOLUME_COLD    ? " after all replicas lost power"
				: c->kind == VOLUME_FORCE ? ", DATA IS LOST"
							  : "",
				c->reason);
	store_keep_replicas(s, &v, c);
	lead(&v, c);
	store_volume_put(s, &v);
}

/* ---- members ---- */

void store_apply_volume_member(struct store *s, const struct command_volume_member *c, struct store_result *r)
{
	struct store_node room;
	struct store_volume v;
	struct members all;
	const char *why;

	if (!must_find(s, c->id, &v, r))
		return;
	all = store_members(&v);
	why = c->add ? members_no_join(&all, c->node, store_node(s, c->node, &room)) : members_no_leave(&all, c->node);
	if (why) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s', node %u: %s", v.name, c->node, why);
		return;
	}
	if (!c->add && !store_replica_is_kept(member(&v, c->node)) && !store_volume_is_decided(&v, r))
		return;
	if (c->add)
		v.members[v.n_members++] = (struct store_replica){.node = c->node};
	else
		member(&v, c->node)->leaving = true;
	store_volume_put(s, &v);
	store_event_add(s, "volume", v.name, "%s %s a replica: %s", node_name(s, c->node, &room),
			c->add ? "gets" : "discards", c->reason);
}

void store_apply_volume_erased(struct store *s, const struct command_volume_erased *c, struct store_result *r)
{
	struct store_replica *m;
	struct store_volume v;

	if (!store_volume_by_id(s, c->id, &v))
		return; /* said again */
	m = member(&v, c->node);
	if (!m || !m->leaving) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s', node %u: no replica is pending removal", v.name,
			     c->node);
		return;
	}
	*m = v.members[--v.n_members];
	if (v.deleting && v.n_members == 0)
		store_volume_delete(s, &v);
	else
		store_volume_put(s, &v);
}

/* ---- what administrators want ---- */

static const char *why_not_there(struct store *s, const struct command_volume_set *c)
{
	struct store_node room;
	size_t n = 0;

	for (; n < REPLICAS_MAX && c->nodes[n]; n++) {
		for (size_t i = 0; i < n; i++)
			if (c->nodes[i] == c->nodes[n])
				return "a node is listed twice";
		if (!store_node(s, c->nodes[n], &room))
			return "a listed node does not exist";
		if (strcmp(room.role, "witness") == 0)
			return "a witness cannot store replicas";
	}
	return n > c->replicas ? "more nodes are listed than there are replicas" : NULL;
}

void store_apply_volume_set(struct store *s, const struct command_volume_set *c, struct store_result *r)
{
	const char *why;
	struct store_volume v;

	if (!store_volume_must_find(s, c->name, &v, r))
		return;
	if (c->replicas < 1 || c->replicas > REPLICAS_MAX) {
		store_refuse(r, PROTO_E_INVALID, "volume '%s': replicas must be from 1 to %d", c->name, REPLICAS_MAX);
		return;
	}
	why = c->has_nodes ? why_not_there(s, c) : NULL;
	if (!c->has_nodes && c->replicas < REPLICAS_MAX && v.nodes[c->replicas])
		why = "pinned to more nodes than it would have replicas";
	if (why) {
		store_refuse(r, PROTO_E_INVALID, "volume '%s': %s", c->name, why);
		return;
	}
	if (c->replicas < v.replicas && !store_volume_is_decided(&v, r))
		return;
	v.replicas = c->replicas;
	if (c->has_nodes)
		memcpy(v.nodes, c->nodes, sizeof v.nodes);
	store_volume_put(s, &v);
	store_event_add(s, "volume", c->name, "replica count set to %u%s by %s", c->replicas,
			c->has_nodes && c->nodes[0] ? " with pinned nodes" : "", s->actor);
}

void store_apply_volume_pool(struct store *s, const struct command_volume_pool *c, struct store_result *r)
{
	struct store_volume v;

	if (!store_volume_must_find(s, c->name, &v, r))
		return;
	if (s->level < FEATURE_POOLS || !name_is_valid(c->pool)) {
		store_refuse(r, PROTO_E_INVALID, "volume '%s': invalid pool", c->name);
		return;
	}
	text_fit(v.pool, sizeof v.pool, pool_stored(c->pool));
	store_volume_put(s, &v);
	store_event_add(s, "volume", c->name, "pool set to %s by %s", c->pool, s->actor);
}

void store_apply_volume_grow(struct store *s, const struct command_volume_grow *c, struct store_result *r)
{
	struct store_volume v;

	if (!store_volume_must_find(s, c->name, &v, r))
		return;
	if (c->size <= v.size || c->size < v.grow_to) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is already at or growing to %llu MiB and cannot shrink",
			     c->name, (unsigned long long)((v.grow_to ? v.grow_to : v.size) >> 20));
		return;
	}
	if (v.filling && !store_volume_is_restoring(&v)) {
		store_refuse(r, PROTO_E_CONFLICT,
			     "volume '%s' is initializing from image '%s'; try again when that is complete", c->name,
			     v.image);
		return;
	}
	if (fetch_is_unfinished(v.fetch)) {
		store_refuse(r, PROTO_E_CONFLICT,
			     "volume '%s' is being restored; try again when that is complete (kedge job ls)", c->name);
		return;
	}
	v.grow_to = c->size;
	store_event_add(s, "volume", c->name, "resize to %llu MiB requested by %s", (unsigned long long)(c->size >> 20),
			s->actor);
	store_volume_put(s, &v);
}
