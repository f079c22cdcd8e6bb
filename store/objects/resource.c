/* SPDX-License-Identifier: Apache-2.0
 * Generic resources: command formats and queries. */
#include "store/internal.h"
#include "store/objects/counts.h"

#include <stdio.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct command_resource_put
TYPE(command_resource_put, COMMAND_RESOURCE_PUT, F(STR, key.kind), F(STR, key.name), F(STR, project),
     F(STR, owner.kind), F(STR, owner.name), F(BIN, spec), F(BIN, secret), F(BIN, refs), F(U32, limit));
#undef T

#define T struct command_resource_delete
TYPE(command_resource_delete, COMMAND_RESOURCE_DELETE, F(STR, key.kind), F(STR, key.name));
#undef T

#define T struct command_resource_expect
TYPE(command_resource_expect, COMMAND_RESOURCE_EXPECT, F(STR, key.kind), F(STR, key.name), F(U64, revision));
#undef T

#define T struct command_resource_status
TYPE(command_resource_status, COMMAND_RESOURCE_STATUS, F(STR, key.kind), F(STR, key.name), F(U64, uid), F(BIN, status));
#undef T

#define T struct command_principal
TYPE(command_principal, COMMAND_PRINCIPAL, F(STR, name));
#undef T

struct resource_key resource_key(const char *kind, const char *name)
{
	struct resource_key key = {0};

	(void)snprintf(key.kind, sizeof key.kind, "%s", kind);
	(void)snprintf(key.name, sizeof key.name, "%s", name);
	return key;
}

static void read_key(sqlite3_stmt *st, int column, struct resource_key *ret)
{
	sql_str(st, column, ret->kind, sizeof ret->kind);
	sql_str(st, column + 1, ret->name, sizeof ret->name);
}

bool store_resource(struct store *s, const char *kind, const char *name, struct store_resource *ret)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT project, owner_kind, owner_name, uid, revision FROM resources"
				     " WHERE kind=? AND name=?",
				     "ss", kind, name);

	*ret = (struct store_resource){.project = PROJECT_DEFAULT};
	while (sql_row(&s->q, st)) {
		sql_str(st, 0, ret->project, sizeof ret->project);
		read_key(st, 1, &ret->owner);
		ret->uid = sql_u64(st, 3);
		ret->revision = sql_u64(st, 4);
	}
	return ret->revision != 0;
}

bool store_resource_part(struct store *s, const char *kind, const char *name, enum resource_part part, struct buf *ret)
{
	static const char *const queries[] = {
		[RESOURCE_SPEC] = "SELECT spec FROM resources WHERE kind=? AND name=? AND length(spec)",
		[RESOURCE_SECRET] = "SELECT secret FROM resources WHERE kind=? AND name=? AND length(secret)",
		[RESOURCE_STATUS] = "SELECT status FROM resources WHERE kind=? AND name=? AND length(status)",
	};
	sqlite3_stmt *st = sql_query(&s->q, queries[part], "ss", kind, name);
	bool found = false;

	while (sql_row(&s->q, st)) {
		if (ret)
			sql_bin(st, 0, ret);
		found = true;
	}
	return found;
}

static const char *names_query(const struct store *s, const char *kind)
{
	if (s->level >= FEATURE_RESOURCES)
		return "SELECT name FROM resources WHERE kind=?1 AND name>?2 ORDER BY name LIMIT ?3";
	if (strcmp(kind, "vm") == 0)
		return "SELECT name FROM vms WHERE NOT is_export AND name>?2 ORDER BY name LIMIT ?3";
	if (strcmp(kind, "volume") == 0)
		return "SELECT name FROM volumes WHERE name>?2 ORDER BY name LIMIT ?3";
	return "SELECT name FROM specs WHERE tenant='default' AND kind=?1 AND name>?2 ORDER BY name LIMIT ?3";
}

static size_t read_names(struct store *s, sqlite3_stmt *st, char (*ret)[NAME_BYTES_MAX])
{
	size_t n = 0;

	while (sql_row(&s->q, st))
		sql_str(st, 0, ret[n++], NAME_BYTES_MAX);
	return n;
}

size_t store_resource_names(struct store *s, const char *kind, const char *after, char (*ret)[NAME_BYTES_MAX],
			    size_t max)
{
	return read_names(s, sql_query(&s->q, names_query(s, kind), "ssu", kind, after, (uint64_t)max), ret);
}

size_t store_count_resources(struct store *s, const char *kind)
{
	if (store_level(s) < FEATURE_RESOURCES)
		return 0;
	return sql_number(&s->q, sql_query(&s->q, "SELECT count(*) FROM resources WHERE kind=?", "s", kind));
}

void store_resources_since(struct store *s, const char *kind, uint64_t revision, store_resource_visit visit, void *ctx)
{
	struct resource_key key = resource_key(kind, "");
	sqlite3_stmt *st;

	if (store_level(s) < FEATURE_RESOURCES)
		return;
	st = sql_query(&s->q,
		       "SELECT project, owner_kind, owner_name, uid, revision, name, spec FROM resources"
		       " WHERE kind=? AND revision>?",
		       "su", kind, revision);
	while (sql_row(&s->q, st)) {
		struct store_resource row = {.uid = sql_u64(st, 3), .revision = sql_u64(st, 4)};
		const uint8_t *spec = sqlite3_column_blob(st, 6);

		sql_str(st, 0, row.project, sizeof row.project);
		sql_str(st, 1, row.owner.kind, sizeof row.owner.kind);
		sql_str(st, 2, row.owner.name, sizeof row.owner.name);
		sql_str(st, 5, key.name, sizeof key.name);
		visit(ctx, &key, &row, (struct message_bin){spec, (size_t)sqlite3_column_bytes(st, 6)});
	}
}

size_t store_resource_vms(struct store *s, const char *kind, const char *name, char (*ret)[NAME_BYTES_MAX], size_t max)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT name FROM refs WHERE to_kind=? AND to_name=? AND kind='vm'"
				     " ORDER BY name LIMIT ?",
				     "ssu", kind, name, (uint64_t)max);

	return read_names(s, st, ret);
}

size_t store_resource_users(struct store *s, const char *kind, const char *name, struct resource_key *ret, size_t max)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT kind, name FROM refs WHERE to_kind=? AND to_name=?"
				     " ORDER BY kind, name LIMIT ?",
				     "ssu", kind, name, (uint64_t)max);
	size_t n = 0;

	while (sql_row(&s->q, st))
		read_key(st, 0, &ret[n++]);
	return n;
}
