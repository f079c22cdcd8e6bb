/* SPDX-License-Identifier: Apache-2.0
 * Replacing a node, and marking one whose data is being moved away. */
#include "store/internal.h"

#include "store/cluster/removal.h"

#include <stdlib.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number) \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct command_token_replace
static const struct message_field command_token_replace_fields[] = {F(STR, token), F(STR, name)};
TYPE(command_token_replace, COMMAND_TOKEN_REPLACE);
#undef T

#define T struct command_node_replace
static const struct message_field command_node_replace_fields[] = {
	F(U32, add.node), F(STR, add.name), F(STR, add.address), F(STR, add.zone), F(STR, add.role), F(STR, add.token)};
TYPE(command_node_replace, COMMAND_NODE_REPLACE);
#undef T

#define T struct command_node_leave
static const struct message_field command_node_leave_fields[] = {F(STR, name), F(BOOL, cancel)};
TYPE(command_node_leave, COMMAND_NODE_LEAVE);
#undef T

#define T struct command_node_removal
static const struct message_field command_node_removal_fields[] = {F(STR, name)};
TYPE(command_node_removal, COMMAND_NODE_REMOVAL);
#undef T

#define T struct command_recover
static const struct message_field command_recover_fields[] = {F(U64, survivors), F(U64, server), F(U64, rolled_back)};
TYPE(command_recover, COMMAND_RECOVER);
#undef T

#define T struct command_node_readmit
static const struct message_field command_node_readmit_fields[] = {F(U32, node), F(U64, server), F(U64, start)};
TYPE(command_node_readmit, COMMAND_NODE_READMIT);
#undef T

/* ---- queries ---- */

uint64_t store_removals(struct store *s)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT node FROM removals", "");
	uint64_t nodes = 0;

	while (sql_row(&s->q, st))
		nodes |= UINT64_C(1) << (sql_u64(st, 0) - 1) % NODES_MAX;
	return nodes;
}

bool store_node_named(struct store *s, const char *name, struct store_node *ret)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT node FROM nodes WHERE name=?", "s", name);
	uint32_t node = 0;

	while (sql_row(&s->q, st))
		node = (uint32_t)sql_u64(st, 0);
	return store_node(s, node, ret);
}

bool store_node_is_member(struct store *s, uint32_t number)
{
	struct store_node row;

	return store_node(s, number_node(number), &row) && row.number == number;
}

uint32_t store_token_replaces(struct store *s, const char *token)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT number FROM replacements WHERE token=?", "s", token);
	uint32_t number = 0;

	while (sql_row(&s->q, st))
		number = (uint32_t)sql_u64(st, 0);
	return number;
}

static bool must_find(struct store *s, const char *name, struct store_node *ret, struct store_result *r)
{
	if (!store_node_named(s, name, ret))
		store_refuse(r, PROTO_E_NOT_FOUND, "node '%s' not found", name);
	return r->code == 0;
}

/* ---- replacing ---- */

void store_apply_token_replace(struct store *s, const struct command_token_replace *c, struct store_result *r)
{
	struct store_node node;

	if (!must_find(s, c->name, &node, r))
		return;
	store_node_check_removal(s, &node, true, r);
	sql_write(&s->q, "DELETE FROM replacements WHERE token NOT IN (SELECT id FROM tokens)", "");
	sql_write(&s->q, "INSERT OR REPLACE INTO replacements VALUES(?,?)", "su", c->token, (uint64_t)node.number);
}

static unsigned count_staying(const struct store_volume *v)
{
	unsigned n = 0;

	for (size_t i = 0; i < v->n_members; i++)
		n += !v->members[i].leaving && !store_replica_is_kept(&v->members[i]);
	return n;
}

/* @before is the row from before @old was removed. A replica that was already rebuilt elsewhere stays there. */
static void inherit(struct store *s, const struct store_volume *before, node_id_t old, node_id_t new)
{
	const struct store_replica *had = store_volume_on(before, old);
	bool is_pinned = false, is_short;
	struct store_volume v;

	if (before->deleting || !store_volume_by_id(s, before->id, &v))
		return;
	for (size_t i = 0; i < REPLICAS_MAX; i++) {
		is_pinned |= before->nodes[i] == old;
		v.nodes[i] = before->nodes[i] == old ? new : before->nodes[i];
	}
	is_short = had && !had->leaving && count_staying(&v) < v.replicas;
	if (s->level >= FEATURE_POOL_IMPORT && !v.primary) /* a blank replica would be in the way of the import */
		is_short = false;
	if (s->level >= FEATURE_POOL_IMPORT && v.pool[0]) /* only the scheduler knows which nodes have the pool */
		is_short = false;
	if (is_short)
		v.members[v.n_members++] = (struct store_replica){.node = new};
	if (is_short || is_pinned)
		store_volume_put(s, &v);
}

void store_apply_node_replace(struct store *s, const struct command_node_replace *c, struct store_result *r)
{
	struct store_volume *before;
	struct store_node old;
	size_t n;

	if (!must_find(s, c->add.name, &old, r))
		return;
	before = xcalloc(VOLUMES_MAX, sizeof *before);
	n = store_volumes(s, before, VOLUMES_MAX);
	store_node_remove(s, &old, true, r);
	if (r->code == 0)
		store_apply_node_add(s, &c->add, r);
	for (size_t i = 0; i < n && r->code == 0; i++)
		inherit(s, &before[i], old.node, number_node(c->add.node));
	if (r->code == 0)
		store_event_add(s, "node", old.name, "replaced by the machine at %s", c->add.address);
	free(before);
}

/* ---- leaving ---- */

void store_apply_node_leave(struct store *s, const struct command_node_leave *c, struct store_result *r)
{
	struct store_node node;

	if (!must_find(s, c->name, &node, r) || node.leaving != c->cancel)
		return;
	sql_write(&s->q, c->cancel ? "DELETE FROM leaving_nodes WHERE node=?" : "INSERT INTO leaving_nodes VALUES(?)",
		  "u", (uint64_t)node.node);
	store_event_add(s, "node", node.name, "removal %s by %s", c->cancel ? "cancelled" : "started", s->actor);
	if (c->cancel)
		sql_write(&s->q, "DELETE FROM removals WHERE node=?", "u", (uint64_t)node.node);
}

void store_apply_node_removal(struct store *s, const struct command_node_removal *c, struct store_result *r)
{
	struct store_node node;

	if (!must_find(s, c->name, &node, r))
		return;
	if (s->level < FEATURE_SERVER_RULES || !node.leaving)
		store_refuse(r, PROTO_E_INVALID, "malformed command");
	else
		sql_write(&s->q, "REPLACE INTO removals VALUES(?)", "u", (uint64_t)node.node);
}
