/* SPDX-License-Identifier: Apache-2.0
 * Reading volumes. */
#include "store/internal.h"
#include "store/vms/attachments.h"

#include <string.h>

const struct store_replica *store_volume_on(const struct store_volume *v, uint32_t node)
{
	for (size_t i = 0; i < v->n_members; i++)
		if (v->members[i].node == node)
			return &v->members[i];
	return NULL;
}

static struct member member_of(const struct store_replica *r)
{
	return (struct member){.node = r->node,
			       .in_sync = r->in_sync,
			       .lost = r->lost,
			       .leaving = r->leaving,
			       .incarnation = r->incarnation,
			       .reported = r->reported,
			       .room = r->room};
}

struct members store_members(const struct store_volume *v)
{
	struct members all = {.primary = v->primary, .size = v->size, .n = v->n_members};

	for (size_t i = 0; i < v->n_members; i++)
		all.of[i] = member_of(&v->members[i]);
	return all;
}

bool store_replica_is_good(const struct store_replica *r)
{
	const struct member m = member_of(r);

	return member_is_good(&m);
}

bool store_replica_lost_power(const struct store_replica *r)
{
	const struct member m = member_of(r);

	return member_lost_power(&m);
}

#define COLUMNS                                                                                                        \
	"SELECT id, name, volumes.size, replicas, vm, disk, version, epoch, primary_node, primary_since, fork, cold, " \
	"vm_epoch, deleting, degraded, image, digest, format, filled, "                                                \
	"growing.size, created, idle.since, id IN encrypted_volumes, "                                                 \
	"undecided, unreadable, findings.nodes, repaired, counter, counted, pools.pool, "                              \
	"fetches.state, fetches.size FROM volumes LEFT JOIN fetches ON fetches.volume = volumes.id "                   \
	"LEFT JOIN pools ON pools.volume = volumes.id AND pools.node = 0 "                                             \
	"LEFT JOIN findings ON findings.volume = volumes.id "                                                          \
	"LEFT JOIN sources ON sources.volume = volumes.id "                                                            \
	"LEFT JOIN growing ON growing.volume = volumes.id LEFT JOIN idle ON idle.volume = volumes.id "

static void read_members(struct store *s, struct store_volume *v)
{
	sqlite3_stmt *st =
		sql_query(&s->q,
			  "SELECT replicas.node, replica, in_sync, incarnation, reported, lost, leaving, size,"
			  " name, state, copy_epoch, synced_epoch, complete IS NOT NULL, active_epoch, promised_epoch,"
			  " complete, replicas.volume, pool FROM replicas LEFT JOIN rooms USING(volume, node)"
			  " LEFT JOIN openings USING(volume, node) LEFT JOIN pools USING(volume, node)"
			  " LEFT JOIN seals USING(volume, node) WHERE volume = ? ORDER BY 1",
			  "s", v->id);

	while (sql_row_within(&s->q, st, v->n_members, ENGINE_REPLICAS_MAX, 16)) {
		struct store_replica *r = &v->members[v->n_members++];

		r->node = (uint32_t)sql_u64(st, 0);
		sql_str(st, 1, r->replica, sizeof r->replica);
		r->in_sync = sql_u64(st, 2);
		r->incarnation = sql_u64(st, 3);
		r->reported = sql_u64(st, 4);
		r->lost = sql_u64(st, 5);
		r->leaving = sql_u64(st, 6);
		r->room = sql_u64(st, 7); /* NULL: 0 */
		r->seal.name = sql_u64(st, 8);
		r->seal.state = (uint32_t)sql_u64(st, 9);
		r->seal.copy_epoch = (uint32_t)sql_u64(st, 10);
		r->seal.synced_epoch = (uint32_t)sql_u64(st, 11);
		r->opening.known = sql_u64(st, 12); /* one by one, so that the padding stays zero */
		r->opening.active_epoch = (uint32_t)sql_u64(st, 13);
		r->opening.promised_epoch = (uint32_t)sql_u64(st, 14);
		r->opening.complete = sql_u64(st, 15);
		sql_str(st, 17, r->pool, sizeof r->pool);
	}
}

static void read_wanted(struct store *s, struct store_volume *v)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT node, volume FROM wanted WHERE volume = ? ORDER BY number", "s", v->id);
	size_t n = 0;

	while (sql_row_within(&s->q, st, n, REPLICAS_MAX, 1))
		v->nodes[n++] = (uint32_t)sql_u64(st, 0);
}

static void read_details(struct store *s, struct store_volume *v)
{
	read_members(s, v);
	read_wanted(s, v);
	v->is_claim = store_is_claim(s, v);
}

static void read_volume(sqlite3_stmt *st, struct store_volume *ret)
{
	memset(ret, 0, sizeof *ret);
	sql_str(st, 0, ret->id, sizeof ret->id);
	sql_str(st, 1, ret->name, sizeof ret->name);
	ret->size = sql_u64(st, 2);
	ret->replicas = (uint32_t)sql_u64(st, 3);
	sql_str(st, 4, ret->vm, sizeof ret->vm);
	ret->disk = (uint32_t)sql_u64(st, 5);
	ret->version = sql_u64(st, 6);
	ret->epoch = (uint32_t)sql_u64(st, 7);
	ret->primary = (uint32_t)sql_u64(st, 8);
	ret->primary_since = (uint32_t)sql_u64(st, 9);
	ret->fork = (uint32_t)sql_u64(st, 10);
	ret->cold = (uint32_t)sql_u64(st, 11);
	ret->vm_epoch = (uint32_t)sql_u64(st, 12);
	ret->deleting = sql_u64(st, 13);
	ret->degraded = sql_u64(st, 14);
	sql_str(st, 15, ret->image, sizeof ret->image);
	sql_str(st, 16, ret->digest, sizeof ret->digest);
	sql_str(st, 17, ret->format, sizeof ret->format);
	ret->filling = ret->format[0] && sql_u64(st, 18) == 0;
	ret->grow_to = sql_u64(st, 19);
	ret->created = sql_u64(st, 20);
	ret->used = ret->vm[0] ? 0 : sql_u64(st, 21); /* NULL: 0 */
	ret->findings = (struct store_findings){.damage = {sql_u64(st, 23), sql_u64(st, 24), sql_u64(st, 25)},
						.repaired = sql_u64(st, 26),
						.counter = sql_u64(st, 27),
						.counted = sql_u64(st, 28)};
	ret->encrypted = sql_u64(st, 22);
	sql_str(st, 29, ret->pool, sizeof ret->pool);
	ret->fetch = (uint32_t)sql_u64(st, 30);
	ret->fetch_size = sql_u64(st, 31);
}

size_t store_volumes(struct store *s, struct store_volume *ret, size_t max)
{
	sqlite3_stmt *st =
		sql_query(&s->q, COLUMNS "ORDER BY tenant, vm, disk=?, disk=?, disk=?, disk, name", "uuu",
			  (uint64_t)VM_DETACHING_DISK, (uint64_t)VM_ATTACHED_DISK, (uint64_t)VM_FIRMWARE_DISK);
	size_t n = 0;

	if (store_take_ahead(s, STORE_VOLUMES, ret, sizeof *ret, &max))
		return max;
	while (sql_row(&s->q, st))
		if (n < max)
			read_volume(st, &ret[n++]);
	for (size_t i = 0; i < n; i++)
		read_details(s, &ret[i]);
	return n;
}

static bool read_one(struct store *s, sqlite3_stmt *st, struct store_volume *ret)
{
	bool found = false;

	while (sql_row(&s->q, st)) {
		read_volume(st, ret);
		found = true;
	}
	if (found)
		read_details(s, ret);
	return found;
}

bool store_volume(struct store *s, const char *name, struct store_volume *ret)
{
	return read_one(s, sql_query(&s->q, COLUMNS "WHERE tenant = 'default' AND name = ?", "s", name), ret);
}

bool store_volume_by_id(struct store *s, const char *id, struct store_volume *ret)
{
	return read_one(s, sql_query(&s->q, COLUMNS "WHERE id = ?", "s", id), ret);
}
