/* SPDX-License-Identifier: Apache-2.0
 * Reading the state. */
#include "store/internal.h"

#include <string.h>

void store_cluster(struct store *s, struct store_cluster *ret)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT cluster, name, node_max, wall, event_max, gen_max FROM meta", "");

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, ret->cluster, sizeof ret->cluster);
		sql_str(st, 1, ret->name, sizeof ret->name);
		ret->node_max = (uint32_t)sql_u64(st, 2);
		ret->wall = sql_u64(st, 3);
		ret->event_max = sql_u64(st, 4);
		ret->gen_max = sql_u64(st, 5);
	}
}

#define NODE_COLUMNS                                                                                                  \
	"SELECT node, name, address, zone, role, server, joined, coalesce(number, node),"                             \
	" node IN (SELECT node FROM leaving_nodes), phase, failing_gen FROM nodes LEFT JOIN node_numbers USING(node)" \
	" LEFT JOIN sleeping_nodes USING(node) LEFT JOIN failing_nodes USING(node) "

static void read_node(sqlite3_stmt *st, struct store_node *ret)
{
	ret->node = (uint32_t)sql_u64(st, 0);
	sql_str(st, 1, ret->name, sizeof ret->name);
	sql_str(st, 2, ret->address, sizeof ret->address);
	sql_str(st, 3, ret->zone, sizeof ret->zone);
	sql_str(st, 4, ret->role, sizeof ret->role);
	ret->server = sql_u64(st, 5);
	ret->joined = sql_u64(st, 6);
	ret->number = (uint32_t)sql_u64(st, 7);
	ret->leaving = sql_u64(st, 8);
	ret->sleep = (uint32_t)sql_u64(st, 9);
	ret->has_slept = sqlite3_column_type(st, 9) != SQLITE_NULL;
	ret->failing_gen = sql_u64(st, 10);
}

static void load_nodes(struct store *s)
{
	sqlite3_stmt *st;

	if (s->cache.has_nodes)
		return;
	s->cache.has_nodes = true;
	s->cache.n_nodes = 0;
	st = sql_query(&s->q, NODE_COLUMNS "ORDER BY node", "");
	while (sql_row(&s->q, st))
		if (s->cache.n_nodes < NODES_MAX)
			read_node(st, &s->cache.nodes[s->cache.n_nodes++]);
}

size_t store_nodes(struct store *s, struct store_node *ret, size_t max)
{
	size_t n;

	load_nodes(s);
	for (n = 0; n < s->cache.n_nodes && n < max; n++)
		ret[n] = s->cache.nodes[n];
	return n;
}

bool store_node(struct store *s, uint32_t node, struct store_node *ret)
{
	load_nodes(s);
	for (size_t i = 0; i < s->cache.n_nodes; i++)
		if (s->cache.nodes[i].node == node) {
			*ret = s->cache.nodes[i];
			return true;
		}
	return false;
}

#define VM_COLUMNS                                                                                              \
	"SELECT v.name, vcpus, memory, run, kernel, initrd, cmdline, priority, uuid, machine, mac, owner, gen," \
	" movable, mver, end_gen, end_hard, fails, since, reason, deleting, confirmed, is_export, node, "       \
	"want_movable, "                                                                                        \
	"kernel_digest, initrd_digest, length(user_data) + length(meta_data),"                                  \
	" m.id, m.state, m.source, m.target, m.time_limit, m.started, m.ended, m.pause, m.failure,"             \
	" max(ifnull(guest_vcpus, 0) - vcpus, 0), max(ifnull(guest_memory, 0) - memory, 0)"                     \
	", once, repeatedly, longest_run FROM vms v "                                                           \
	"JOIN placements p ON p.tenant "                                                                        \
	"= v.tenant"                                                                                            \
	" AND p.vm = v.name LEFT JOIN vm_files f ON f.tenant = v.tenant AND f.vm = v.name"                      \
	" LEFT JOIN migrations m ON m.vm = v.name LEFT JOIN guest_sizes g ON g.vm = v.name "                    \
	"LEFT JOIN failures x ON x.vm = v.name "

static void read_placement(sqlite3_stmt *st, struct store_vm *ret)
{
	ret->owner = (uint32_t)sql_u64(st, 11);
	ret->gen = sql_u64(st, 12);
	ret->movable = sql_u64(st, 13);
	ret->mver = sql_u64(st, 14);
	ret->end_gen = sql_u64(st, 15);
	ret->end_hard = sql_u64(st, 16);
	ret->fails = (uint32_t)sql_u64(st, 17);
	ret->since = sql_u64(st, 18);
	sql_str(st, 19, ret->reason, sizeof ret->reason);
	ret->deleting = sql_u64(st, 20);
	ret->confirmed = sql_u64(st, 21);
	ret->is_export = sql_u64(st, 22);
	ret->node = (uint32_t)sql_u64(st, 23);
	ret->want_movable = sql_u64(st, 24);
	sql_str(st, 25, ret->kernel_digest, sizeof ret->kernel_digest);
	sql_str(st, 26, ret->initrd_digest, sizeof ret->initrd_digest);
	ret->has_seed = sql_u64(st, 27) > 0;
	ret->migration = (struct store_migration){.id = sql_u64(st, 28),
						  .state = (uint32_t)sql_u64(st, 29),
						  .source = (node_id_t)sql_u64(st, 30),
						  .target = (node_id_t)sql_u64(st, 31),
						  .time_limit = sql_u64(st, 32),
						  .started = sql_u64(st, 33),
						  .ended = sql_u64(st, 34),
						  .pause = sql_u64(st, 35)};
	sql_str(st, 36, ret->migration.reason, sizeof ret->migration.reason);
	ret->excess_vcpus = (uint32_t)sql_u64(st, 37);
	ret->excess_memory_bytes = sql_u64(st, 38);
	ret->failures = (struct store_failures){
		.once = sql_u64(st, 39), .repeatedly = sql_u64(st, 40), .longest_run = sql_u64(st, 41)};
}

static void read_vm(sqlite3_stmt *st, struct store_vm *ret)
{
	struct command_vm_put *v = &ret->spec;

	memset(ret, 0, sizeof *ret);
	sql_str(st, 0, v->name, sizeof v->name);
	v->vcpus = (uint32_t)sql_u64(st, 1);
	v->memory_bytes = sql_u64(st, 2);
	v->run = sql_u64(st, 3);
	sql_str(st, 4, v->kernel, sizeof v->kernel);
	sql_str(st, 5, v->initrd, sizeof v->initrd);
	sql_str(st, 6, v->cmdline, sizeof v->cmdline);
	v->priority = (uint32_t)sql_u64(st, 7);
	sql_str(st, 9, v->machine, sizeof v->machine);
	sql_str(st, 10, ret->mac, sizeof ret->mac);
	read_placement(st, ret);
	if (!ret->is_export) /* an export has no UUID; below FEATURE_WIDTHS, its name fills that column */
		sql_str(st, 8, v->uuid, sizeof v->uuid);
}

size_t store_vms(struct store *s, struct store_vm *ret, size_t max)
{
	sqlite3_stmt *st = sql_query(&s->q, VM_COLUMNS "ORDER BY v.tenant, v.name", "");
	size_t n = 0;

	if (store_take_ahead(s, STORE_VMS, ret, sizeof *ret, &max))
		return max;
	while (sql_row(&s->q, st))
		if (n < max)
			read_vm(st, &ret[n++]);
	return n;
}

bool store_vm(struct store *s, const char *name, struct store_vm *ret)
{
	sqlite3_stmt *st = sql_query(&s->q, VM_COLUMNS "WHERE v.tenant = 'default' AND v.name = ?", "s", name);
	bool found = false;

	while (sql_row(&s->q, st)) {
		read_vm(st, ret);
		found = true;
	}
	return found;
}

bool store_has_vm(struct store *s, const char *name, bool or_export)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT is_export FROM vms WHERE tenant = 'default' AND name = ?", "s", name);
	bool found = false;

	while (sql_row(&s->q, st))
		found = or_export || !sql_u64(st, 0);
	return found;
}

uint64_t store_vms_on(struct store *s, uint32_t node)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT count(*) FROM placements WHERE owner = ?", "u", (uint64_t)node);
	uint64_t n = 0;

	while (sql_row(&s->q, st))
		n = sql_u64(st, 0);
	return n;
}

bool store_token(struct store *s, const char *id, uint64_t wall, struct command_token_add *ret)
{
	sqlite3_stmt *st = sql_query(
		&s->q, "SELECT id, secret, role, expires FROM tokens WHERE id = ? AND used = 0 AND expires > ?", "su",
		id, wall);
	bool found = false;

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, ret->id, sizeof ret->id);
		sql_str(st, 1, ret->secret, sizeof ret->secret);
		sql_str(st, 2, ret->role, sizeof ret->role);
		ret->expires = sql_u64(st, 3);
		found = true;
	}
	return found;
}

bool store_has_expired_tokens(struct store *s, uint64_t wall)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT 1 FROM tokens WHERE expires <= ? LIMIT 1", "u", wall);
	bool found = false;

	while (sql_row(&s->q, st))
		found = true;
	return found;
}
