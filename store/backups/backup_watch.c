/* SPDX-License-Identifier: Apache-2.0
 * The records of change rates and holds: their command and their queries. */
#include "store/backups/backup_watch.h"

#include "store/internal.h"

#include <string.h>

#define RATES_BYTES (VM_DISKS_MAX * sizeof(uint16_t))

#define F(kind, field) MESSAGE_FIELD(struct command_backup_watch, kind, field)
static const struct message_field fields[] = {
	F(STR, watch.key.target), F(STR, watch.key.uuid), F(U64, watch.held_before), F(STR, watch.finding),
	F(U32, watch.n_disks),    F(BIN, usual),          F(BIN, unusual),           F(STR, event)};
const struct message_type command_backup_watch_type = {COMMAND_BACKUP_WATCH, "command_backup_watch",
						       sizeof(struct command_backup_watch), ARRAY_LEN(fields), fields};

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the rates are stored as they are in memory");

void store_watch_encode(const struct store_watch *w, const char *event, struct buf *ret)
{
	struct command_backup_watch c = {.watch = *w,
					 .usual = {(const uint8_t *)w->usual, RATES_BYTES},
					 .unusual = {(const uint8_t *)w->unusual, RATES_BYTES}};

	text_fit(c.event, sizeof c.event, event);
	message_encode(&command_backup_watch_type, &c, ret);
}

#define SELECT_ROWS "SELECT target, uuid, held_before, finding, disks, usual, unusual FROM backup_watches "

static bool read_row(struct store *s, sqlite3_stmt *st, struct store_watch *ret)
{
	bool is_found = false;

	for (; sql_row(&s->q, st); is_found = true) {
		*ret = (struct store_watch){.held_before = sql_u64(st, 2), .n_disks = (uint32_t)sql_u64(st, 4)};
		sql_str(st, 0, ret->key.target, sizeof ret->key.target);
		sql_str(st, 1, ret->key.uuid, sizeof ret->key.uuid);
		sql_str(st, 3, ret->finding, sizeof ret->finding);
		if (sqlite3_column_bytes(st, 5) != RATES_BYTES || sqlite3_column_bytes(st, 6) != RATES_BYTES) {
			sql_unreadable(st, 1);
			continue;
		}
		memcpy(ret->usual, sqlite3_column_blob(st, 5), RATES_BYTES);
		memcpy(ret->unusual, sqlite3_column_blob(st, 6), RATES_BYTES);
	}
	return is_found;
}

void store_watch_load(struct store *s, const struct repository_key *key, struct store_watch *ret)
{
	if (!read_row(s, sql_query(&s->q, SELECT_ROWS "WHERE target=? AND uuid=?", "ss", key->target, key->uuid), ret))
		*ret = (struct store_watch){.key = *key};
}

bool store_next_hold(struct store *s, struct store_watch *w)
{
	const struct repository_key after = w->key;

	return read_row(s,
			sql_query(&s->q,
				  SELECT_ROWS "WHERE (target, uuid) > (?, ?) AND held_before ORDER BY 1, 2 LIMIT 1",
				  "ss", after.target, after.uuid),
			w);
}

void store_apply_backup_watch(struct store *s, const struct command_backup_watch *c, struct store_result *r)
{
	const struct store_watch *w = &c->watch;
	struct store_repository row = {0};

	if (s->level < FEATURE_ANOMALIES)
		store_refuse(r, PROTO_E_CONFLICT, "this change requires cluster feature level %d", FEATURE_ANOMALIES);
	else if (c->usual.n != RATES_BYTES || c->unusual.n != RATES_BYTES || store_target_is_builtin(w->key.target))
		store_refuse(r, PROTO_E_INVALID, "malformed command");
	else if (!store_repository(s, &w->key, &row))
		store_refuse(r, PROTO_E_NOT_FOUND, "the backups on target '%s' were deleted", w->key.target);
	if (r->code)
		return;
	sql_write(&s->q, "REPLACE INTO backup_watches VALUES(?,?,?,?,?,?,?)", "ssusubb", w->key.target, w->key.uuid,
		  w->held_before, w->finding, (uint64_t)w->n_disks, &c->usual, &c->unusual);
	if (!c->event[0])
		return;
	store_event_add(s, "vm", row.vm, "%s", c->event);
	store_event_assign_to_backups(s, &row);
}

void store_watches_tidy(struct store *s)
{
	sql_write(&s->q,
		  "DELETE FROM backup_watches AS w WHERE NOT EXISTS"
		  " (SELECT 1 FROM repositories r WHERE r.target=w.target AND r.uuid=w.uuid)",
		  "");
}
