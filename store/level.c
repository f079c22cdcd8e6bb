/* SPDX-License-Identifier: Apache-2.0
 * The cluster's level: which entries and rules count (docs/internals/wire.md, "Levels"). It rises by an entry of its
 * own, so that it changes at the same index on every node. */
#include "store/internal.h"
#include "store/vms/rename.h"

#include <errno.h>
#include <string.h>

/* The column is there from level 2 on: the first release refuses a table that has it. */
uint32_t store_level_of(sqlite3 *db)
{
	sqlite3_stmt *st = NULL;
	uint32_t level = 1;

	if (sqlite3_prepare_v2(db, "SELECT level FROM meta", -1, &st, NULL) == SQLITE_OK &&
	    sqlite3_step(st) == SQLITE_ROW)
		level = (uint32_t)sqlite3_column_int64(st, 0);
	(void)sqlite3_finalize(st);
	return level;
}

uint32_t store_level(const struct store *s)
{
	return s->level;
}

bool store_awaits_level(const struct store *s)
{
	return s->level < CLUSTER_LEVEL_LOWEST;
}

uint32_t store_level_for_peers(const struct store *s)
{
	return store_awaits_level(s) ? CLUSTER_LEVEL_LOWEST : s->level;
}

void store_apply_level(struct store *s, const struct command_level *c, struct store_result *r)
{
	if (c->level != s->level + 1) {
		store_refuse(r, PROTO_E_CONFLICT,
			     "the cluster feature level cannot change from %u to %u; it rises by one at a time",
			     s->level, c->level);
		return;
	}
	if (c->level == 2)
		sql_write(&s->q, "ALTER TABLE meta ADD COLUMN level INTEGER NOT NULL DEFAULT 1", "");
	if (c->level == FEATURE_RESOURCES)
		store_resource_migrate(s);
	if (c->level == FEATURE_WITNESS)
		store_timing_create(s);
	if (c->level == FEATURE_BOUNDED_STATE)
		store_sessions_migrate(s);
	if (c->level == FEATURE_EVENT_IDS)
		store_events_migrate(s);
	if (c->level == FEATURE_RENAME)
		store_rename_migrate(s);
	sql_write(&s->q, "UPDATE meta SET level = ?", "u", (uint64_t)c->level);
	s->level = c->level;
	store_touch_all(s); /* what is derived from the rows may depend on the level */
	if (strcmp(s->actor, STORE_ACTOR_INIT) == 0) {
		/* A new cluster has no upgrade to report. The event ID is hashed state, so it is still consumed. */
		sql_write(&s->q, "UPDATE meta SET event_max = event_max + 1", "");
		return;
	}
	store_event_add(s, "cluster", "",
			"cluster feature level raised to %u; rollback to older releases is no longer possible",
			c->level);
}
