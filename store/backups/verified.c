/* SPDX-License-Identifier: Apache-2.0
 * The table `verified_slices`: for each repository, the next slice to verify and the time of each slice's last
 * verification. A repository without a row begins at slice 0, and has no such times. */
#include "store/backups/verified.h"

#include "store/internal.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct command_backup_slices, kind, field)
static const struct message_field fields[] = {F(STR, key.target), F(STR, key.uuid), F(U32, first), F(U32, count)};
const struct message_type command_backup_slices_type = {COMMAND_BACKUP_SLICES, "command_backup_slices",
							sizeof(struct command_backup_slices), ARRAY_LEN(fields),
							fields};

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the times are stored as they are in memory");

struct slices {
	uint32_t next;
	uint32_t seconds[VERIFIED_SLICES]; /* since 1970; 0: never */
};

static struct slices load(struct store *s, const struct repository_key *key)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT next, seconds FROM verified_slices WHERE target=? AND uuid=?", "ss",
				     key->target, key->uuid);
	struct slices found = {0};

	while (sql_row(&s->q, st)) {
		found.next = (uint32_t)(sql_u64(st, 0) % VERIFIED_SLICES);
		if (sqlite3_column_bytes(st, 1) == sizeof found.seconds)
			memcpy(found.seconds, sqlite3_column_blob(st, 1), sizeof found.seconds);
	}
	return found;
}

uint32_t store_next_slice(struct store *s, const struct repository_key *key)
{
	return load(s, key).next;
}

static usec_t later(usec_t a, usec_t b, usec_t wall)
{
	return b > a && b <= wall ? b : a;
}

usec_t store_verified_since(struct store *s, const struct store_repository *row, usec_t wall)
{
	const struct slices slices = load(s, &row->key);
	usec_t oldest = USEC_INFINITY, since = later(later(0, row->created, wall), row->verified, wall);

	if (store_target_is_builtin(row->key.target)) /* a scrub reads everything */
		since = later(since, row->sampled, wall);
	for (size_t i = 0; i < VERIFIED_SLICES; i++) {
		usec_t verified = later(since, slices.seconds[i] * USEC_PER_SEC, wall);

		oldest = verified < oldest ? verified : oldest;
	}
	return row->points > 0 ? oldest : 0;
}

bool store_target_has_points(struct store *s, const char *target)
{
	return sql_number(&s->q, sql_query(&s->q, "SELECT 1 FROM repositories WHERE target=? AND points>0 LIMIT 1", "s",
					   target)) != 0;
}

void store_apply_backup_slices(struct store *s, const struct command_backup_slices *c, struct store_result *r)
{
	struct slices slices = load(s, &c->key);
	struct store_repository row;

	if (s->level < FEATURE_VERIFIED_AGE)
		store_refuse(r, PROTO_E_CONFLICT, "this change requires cluster feature level %d",
			     FEATURE_VERIFIED_AGE);
	else if (c->first >= VERIFIED_SLICES || c->count > VERIFIED_SLICES)
		store_refuse(r, PROTO_E_INVALID, "malformed command");
	else if (!store_repository(s, &c->key, &row))
		store_refuse(r, PROTO_E_NOT_FOUND, "the backups on target '%s' were deleted", c->key.target);
	if (r->code)
		return;
	for (uint32_t i = 0; i < c->count; i++)
		slices.seconds[(c->first + i) % VERIFIED_SLICES] = (uint32_t)(s->wall / USEC_PER_SEC);
	sql_write(&s->q, "REPLACE INTO verified_slices VALUES(?,?,?,?)", "ssub", c->key.target, c->key.uuid,
		  (uint64_t)((c->first + c->count) % VERIFIED_SLICES),
		  &(struct message_bin){(const uint8_t *)slices.seconds, sizeof slices.seconds});
}

void store_slices_tidy(struct store *s)
{
	sql_write(&s->q,
		  "DELETE FROM verified_slices AS v WHERE NOT EXISTS"
		  " (SELECT 1 FROM repositories r WHERE r.target=v.target AND r.uuid=v.uuid)",
		  "");
}
