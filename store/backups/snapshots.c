/* SPDX-License-Identifier: Apache-2.0
 * The copies of built-in repositories: the command's format, queries and transitions. */
#include "store/backups/former_copies.h"
#include "store/internal.h"

#include <stdlib.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct command_snapshot_copies, kind, field)
#define COPY(i)        F(U32, copies[i].number), F(U64, copies[i].id)
static const struct message_field fields[] = {F(STR, uuid), F(U64, gen), F(U32, action), COPY(0), COPY(1), COPY(2)};
const struct message_type command_snapshot_copies_type = {COMMAND_SNAPSHOT_COPIES, "command_snapshot_copies",
							  sizeof(struct command_snapshot_copies), ARRAY_LEN(fields),
							  fields};

/* ---- queries ---- */

bool store_target_is_builtin(const char *target)
{
	return strcmp(target, BUILTIN_TARGET) == 0;
}

size_t store_snapshot_copies(struct store *s, const char *uuid, struct snapshot_copy ret[SNAPSHOT_COPIES_MAX])
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT number, id, uuid FROM snapshot_copies WHERE uuid=? ORDER BY 1", "s", uuid);
	size_t n = 0;

	while (sql_row_within(&s->q, st, n, SNAPSHOT_COPIES_MAX, 2))
		ret[n++] = (struct snapshot_copy){(uint32_t)sql_u64(st, 0), sql_u64(st, 1)};
	return n;
}

/* The generation of the copy's creator is at most its ID, and every later generation is above it. */
bool store_snapshot_copy_is_obsolete(struct store *s, const char *uuid, const struct snapshot_copy *copy)
{
	struct repository_key key = repository_key(BUILTIN_TARGET, uuid);
	struct snapshot_copy listed[SNAPSHOT_COPIES_MAX];
	size_t n = store_snapshot_copies(s, uuid, listed);
	struct store_repository row;

	for (size_t i = 0; i < n; i++)
		if (listed[i].number == copy->number && listed[i].id == copy->id)
			return false;
	if (store_copy_is_former(s, uuid, copy))
		return false;
	return store_applied(s) >= copy->id && (!store_repository(s, &key, &row) || row.gen > copy->id);
}

/* ---- commands ---- */

static void touch(struct store *s, const char *uuid)
{
	sql_write(&s->q, "UPDATE repositories SET version=? WHERE target=? AND uuid=?", "uss", s->entry.index,
		  BUILTIN_TARGET, uuid);
}

static void drop(struct store *s, const char *uuid)
{
	sql_write(&s->q, "DELETE FROM snapshot_copies WHERE uuid=?", "s", uuid);
	sql_write(&s->q, "DELETE FROM former_copies WHERE uuid=?", "s", uuid);
	sql_write(&s->q, "DELETE FROM repositories WHERE target=? AND uuid=?", "ss", BUILTIN_TARGET, uuid);
}

static void keep_others(struct store *s, const struct command_snapshot_copies *c)
{
	struct snapshot_copy listed[SNAPSHOT_COPIES_MAX];
	size_t n = store_snapshot_copies(s, c->uuid, listed);

	for (size_t i = 0; i < n; i++) {
		bool stays = false;

		for (size_t k = 0; k < SNAPSHOT_COPIES_MAX; k++)
			stays |= c->copies[k].number == listed[i].number && c->copies[k].id == listed[i].id;
		if (!stays)
			store_former_add(s, c->uuid, &listed[i]);
	}
}

static void set(struct store *s, const struct command_snapshot_copies *c, struct store_result *r)
{
	size_t n = 0;

	while (n < SNAPSHOT_COPIES_MAX && c->copies[n].number && store_node_is_member(s, c->copies[n].number))
		n++;
	if (n == 0 || (n < SNAPSHOT_COPIES_MAX && c->copies[n].number)) {
		store_refuse(r, PROTO_E_CONFLICT, "a node that holds the snapshots was removed");
		return;
	}
	if (c->action == SNAPSHOT_SET_AND_KEEP)
		keep_others(s, c);
	sql_write(&s->q, "DELETE FROM snapshot_copies WHERE uuid=?", "s", c->uuid);
	for (size_t i = 0; i < n; i++)
		sql_write(&s->q, "REPLACE INTO snapshot_copies VALUES(?,?,?)", "suu", c->uuid,
			  (uint64_t)c->copies[i].number, c->copies[i].id);
	touch(s, c->uuid);
}

static void discard(struct store *s, const struct command_snapshot_copies *c)
{
	for (size_t i = 0; i < SNAPSHOT_COPIES_MAX; i++)
		store_former_discard(s, c->uuid, &c->copies[i]);
	touch(s, c->uuid);
}

static void adopt(struct store *s, const struct store_repository *row, const struct snapshot_copy *copy,
		  struct store_result *r)
{
	if (!store_copy_is_former(s, row->key.uuid, copy)) {
		store_refuse(r, PROTO_E_CONFLICT, "the older copy of the snapshots was discarded");
		return;
	}
	store_former_adopt(s, row, copy);
	touch(s, row->key.uuid);
	store_event_add(s, "vm", row->vm, "an older copy of its snapshots was adopted by %s", s->actor);
	store_event_assign_to_backups(s, row);
}

/* Ends the ownership of @row. The warning about its last snapshot stays, because an alert depends on it. */
static void release(struct store *s, const struct store_repository *row)
{
	bool keeps_warning = s->level >= FEATURE_DEFAULT_FREEZE && row->failures == 0;

	sql_write(
		&s->q,
		"UPDATE repositories SET version=?1, gen=?1, node=0, failures=0, error=?4 WHERE target=?2 AND uuid=?3",
		"usss", s->entry.index, BUILTIN_TARGET, row->key.uuid, keeps_warning ? row->error : "");
}

void store_apply_snapshot_copies(struct store *s, const struct command_snapshot_copies *c, struct store_result *r)
{
	struct repository_key key = repository_key(BUILTIN_TARGET, c->uuid);
	struct store_repository row;

	if (!store_repository(s, &key, &row) || row.gen != c->gen || (row.node == 0 && c->action != SNAPSHOT_ADOPT))
		store_refuse(r, PROTO_E_CONFLICT, "another node has taken over the snapshots");
	else if (c->action > (s->level < FEATURE_ABSENT_COPIES ? (uint32_t)SNAPSHOT_DROP : (uint32_t)SNAPSHOT_ADOPT))
		store_refuse(r, PROTO_E_INVALID, "unknown action on snapshots");
	else if (c->action == SNAPSHOT_SET || c->action == SNAPSHOT_SET_AND_KEEP)
		set(s, c, r);
	else if (c->action == SNAPSHOT_DISCARD)
		discard(s, c);
	else if (c->action == SNAPSHOT_ADOPT)
		adopt(s, &row, &c->copies[0], r);
	else if (c->action == SNAPSHOT_RELEASE)
		release(s, &row);
	else
		drop(s, c->uuid);
}

static void lose_copy(struct store *s, const struct store_repository *row, const struct store_node *node)
{
	struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
	size_t before = store_snapshot_copies(s, row->key.uuid, copies), after;
	struct former_copy former[FORMER_COPIES_MAX];

	sql_write(&s->q, "DELETE FROM former_copies WHERE uuid=? AND number=?", "su", row->key.uuid,
		  (uint64_t)node->number);
	sql_write(&s->q, "DELETE FROM snapshot_copies WHERE uuid=? AND number=?", "su", row->key.uuid,
		  (uint64_t)node->number);
	after = store_snapshot_copies(s, row->key.uuid, copies);
	if (after == before)
		return;
	touch(s, row->key.uuid);
	if (after > 0)
		return;
	if (row->points > 0 && store_former_copies(s, row->key.uuid, former) > 0) {
		store_former_adopt(s, row, &former[0].copy);
		store_event_add(s, "vm", row->vm,
				"an older copy of its snapshots was adopted: %s had the last current one", node->name);
	} else {
		drop(s, row->key.uuid);
		store_event_add(s, "vm", row->vm, "%u snapshots are lost: %s had the last copy", row->points,
				node->name);
	}
	store_event_assign_to_backups(s, row);
}

void store_snapshots_leave(struct store *s, uint32_t node)
{
	struct store_repository *rows;
	size_t n = store_repositories(s, &rows);
	struct store_node gone;

	if (!store_node(s, node, &gone))
		n = 0;
	for (size_t i = 0; i < n; i++)
		if (store_target_is_builtin(rows[i].key.target))
			lose_copy(s, &rows[i], &gone);
	free(rows);
}
