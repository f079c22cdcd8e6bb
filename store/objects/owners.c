/* SPDX-License-Identifier: Apache-2.0
 * Owners, events and typed statuses of resources. */
#include "store/internal.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct command_resource_own
TYPE(command_resource_own, COMMAND_RESOURCE_OWN, F(STR, key.kind), F(STR, key.name), F(STR, owner.kind),
     F(STR, owner.name), F(BIN, status));
#undef T

#define T struct command_resource_event
TYPE(command_resource_event, COMMAND_RESOURCE_EVENT, F(STR, key.kind), F(STR, key.name), F(STR, text));
#undef T

#define T struct vm_set_status
TYPE(vm_set_status, 0, F(U64, revision), F(U64, desired), F(U64, ready), F(U64, updated), F(U64, last_number),
     F(STR, state), F(STR, error), F(STR, scaled));
#undef T

#define T struct service_status
TYPE(service_status, 0, F(U64, holder), F(U64, previous), F(U64, epoch), F(U64, up), F(U64, down), F(STR, error),
     F(BOOL, is_address_taken));
#undef T

static bool must_find(struct store *s, const struct resource_key *key, struct store_result *r)
{
	struct store_resource row;

	if (s->level < FEATURE_VM_SETS)
		store_refuse(r, PROTO_E_CONFLICT, "this change requires cluster feature level %d", FEATURE_VM_SETS);
	else if (!store_resource(s, key->kind, key->name, &row))
		store_refuse(r, PROTO_E_NOT_FOUND, "%s '%s' not found", key->kind, key->name);
	return r->code == 0;
}

void store_apply_resource_own(struct store *s, const struct command_resource_own *c, struct store_result *r)
{
	if (must_find(s, &c->key, r) && (!c->owner.kind[0] || must_find(s, &c->owner, r)))
		sql_write(&s->q,
			  "UPDATE resources SET owner_kind=?, owner_name=?, status=ifnull(?, x'') WHERE kind=? AND "
			  "name=?",
			  "ssbss", c->owner.kind, c->owner.name, &c->status, c->key.kind, c->key.name);
}

void store_apply_resource_event(struct store *s, const struct command_resource_event *c, struct store_result *r)
{
	if (must_find(s, &c->key, r))
		store_event_add(s, c->key.kind, c->key.name, "%s", c->text);
}

/* The range of names lets the query use the primary key. */
size_t store_resource_owned(struct store *s, const struct resource_key *owner, const char *kind,
			    char (*ret)[NAME_BYTES_MAX], size_t max)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT name FROM resources WHERE kind=?1 AND name>?3 || '-' AND name<?3 || '.'"
				     " AND owner_kind=?2 AND owner_name=?3 ORDER BY length(name), name LIMIT ?4",
				     "sssu", kind, owner->kind, owner->name, (uint64_t)max);
	size_t n = 0;

	while (sql_row(&s->q, st))
		sql_str(st, 0, ret[n++], NAME_BYTES_MAX);
	return n;
}

void store_status_load(struct store *s, const char *kind, const char *name, const struct message_type *type, void *ret)
{
	struct buf stored = {0};
	struct unpack u = {0};

	memset(ret, 0, type->size);
	if (store_resource_part(s, kind, name, RESOURCE_STATUS, &stored) && store_unpack(&u, &stored)) {
		for (const struct message_field *f = type->fields; f < type->fields + type->n_fields; f++) {
			void *member = (char *)ret + f->offset;

			if (f->kind == MESSAGE_U64)
				(void)unpack_u64(unpack_key(u.root, f->name), member);
			else if (f->kind == MESSAGE_BOOL)
				(void)unpack_bool(unpack_key(u.root, f->name), member);
			else
				(void)unpack_str(unpack_key(u.root, f->name), member, f->size);
		}
	}
	unpack_free(&u);
	buf_free(&stored);
}

void store_status_pack(const struct message_type *type, const void *status, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_map(&p);
	for (const struct message_field *f = type->fields; f < type->fields + type->n_fields; f++) {
		const void *member = (const char *)status + f->offset;

		CHECK(f->kind == MESSAGE_U64 || f->kind == MESSAGE_BOOL || f->kind == MESSAGE_STR);
		if (f->kind == MESSAGE_U64)
			pack_kv_u64(&p, f->name, *(const uint64_t *)member);
		else if (f->kind == MESSAGE_BOOL)
			pack_kv_bool(&p, f->name, *(const bool *)member);
		else
			pack_kv_str(&p, f->name, member);
	}
	pack_end(&p);
}
