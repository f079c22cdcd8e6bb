/* SPDX-License-Identifier: Apache-2.0
 * Generic resources: applying their commands. */
#include "store/internal.h"
#include "store/vms/home.h"
#include "store/history/silences.h"
#include "store/backups/site_notes.h"

#include <stdio.h>
#include <string.h>

static bool is_enabled(const struct store *s, struct store_result *r)
{
	if (s->level < FEATURE_RESOURCES)
		store_refuse(r, PROTO_E_CONFLICT, "this change requires cluster feature level %d", FEATURE_RESOURCES);
	return r->code == 0;
}

static bool must_find(struct store *s, const struct resource_key *key, struct store_resource *ret,
		      struct store_result *r)
{
	if (is_enabled(s, r) && !store_resource(s, key->kind, key->name, ret))
		store_refuse(r, PROTO_E_NOT_FOUND, "%s '%s' not found (kedge %s ls)", key->kind, key->name, key->kind);
	return r->code == 0;
}

void store_resource_create(struct store *s, const char *kind, const char *name)
{
	sql_write(&s->q,
		  "INSERT INTO resources(kind, name, uid, revision, project) VALUES(?1,?2,?3,?3,?4)"
		  " ON CONFLICT(kind, name) DO UPDATE SET revision=?3 WHERE revision<>?3",
		  "ssus", kind, name, s->entry.index, s->entry.project[0] ? s->entry.project : PROJECT_DEFAULT);
}

void store_resource_refer(struct store *s, const struct resource_key *from, const struct resource_key *to)
{
	sql_write(&s->q, "INSERT OR IGNORE INTO refs VALUES(?,?,?,?)", "ssss", from->kind, from->name, to->kind,
		  to->name);
}

static void clear_references(struct store *s, const char *kind, const char *name)
{
	sql_write(&s->q, "DELETE FROM refs WHERE kind=? AND name=?", "ss", kind, name);
}

static bool set_references(struct store *s, const struct command_resource_put *c)
{
	struct unpack u = {0};
	bool valid = c->refs.n == 0 || (unpack_open(&u, c->refs.p, c->refs.n) == 0 && unpack_is_array(u.root));

	clear_references(s, c->key.kind, c->key.name);
	if (c->owner.kind[0])
		store_resource_refer(s, &c->key, &c->owner);
	for (size_t i = 0; valid && i < unpack_count(u.root); i++) {
		const struct msgpack_object *ref = unpack_at(u.root, i);
		struct resource_key to;

		valid = unpack_str(unpack_at(ref, 0), to.kind, sizeof to.kind) &&
			unpack_str(unpack_at(ref, 1), to.name, sizeof to.name);
		if (valid)
			store_resource_refer(s, &c->key, &to);
	}
	s->entry.has_references |= c->owner.kind[0] || (valid && unpack_count(u.root) > 0);
	unpack_free(&u);
	return valid;
}

/* The network `lan` and the project `default` are built in and need no row; images and files have none. */
void store_resource_check_references(struct store *s, struct store_result *r)
{
	sqlite3_stmt *st;

	if (r->code != 0 || !s->entry.has_references)
		return;
	st = sql_query(&s->q,
		       "SELECT kind, name, to_kind, to_name FROM refs JOIN resources USING(kind, name)"
		       " WHERE revision=? AND NOT (to_kind='network' AND to_name='lan') AND to_kind<>'image'"
		       " AND to_kind<>'file'"
		       " AND NOT (to_kind='project' AND to_name='default')"
		       " AND NOT EXISTS(SELECT 1 FROM resources t WHERE t.kind=to_kind AND t.name=to_name)"
		       " ORDER BY 1, 2, 3, 4 LIMIT 1",
		       "u", s->entry.index);
	while (sql_row(&s->q, st))
		store_refuse(r, PROTO_E_NOT_FOUND, "%s '%s' refers to %s '%s', which does not exist",
			     sqlite3_column_text(st, 0), sqlite3_column_text(st, 1), sqlite3_column_text(st, 2),
			     sqlite3_column_text(st, 3));
}

/* This list and that of the references decide the result of an entry, so they cannot follow from the kinds of a build.
 * An addition needs a feature level. tests/unit/requests/test_kind_lists.c finds a kind that is missing. */
static bool is_large(const struct store *s, const char *kind)
{
	return s->level >= FEATURE_AUTOMATION &&
	       (strncmp(kind, "fleet-", strlen("fleet-")) == 0 || strcmp(kind, INVENTORY_KIND) == 0 ||
		strcmp(kind, "vm-set") == 0 || strcmp(kind, "scan-results") == 0);
}

static void check_total(struct store *s, const struct store_total *t, struct store_result *r)
{
	unsigned bytes_max = is_large(s, t->last.kind) ? RESOURCE_LARGE_KIND_BYTES_MAX : RESOURCE_KIND_BYTES_MAX;
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT count(*), sum(length(spec) + length(secret)) FROM resources"
				     " WHERE kind=?",
				     "s", t->last.kind);

	while (sql_row(&s->q, st))
		if (sql_u64(st, 0) > t->limit || sql_u64(st, 1) > bytes_max)
			store_refuse(r, PROTO_E_TOO_MANY,
				     "%s '%s': a cluster holds at most %u objects of this kind, and %u MiB in total",
				     t->last.kind, t->last.name, t->limit, bytes_max >> 20);
}

void store_resource_check_totals(struct store *s, struct store_result *r)
{
	for (size_t i = 0; i < s->entry.n_totals && r->code == 0; i++)
		check_total(s, &s->entry.totals[i], r);
	s->entry.n_totals = 0;
}

/* A check reads every object of the kind, so it runs once per entry instead of once per object. */
static void defer_total(struct store *s, const struct command_resource_put *c, struct store_result *r)
{
	struct store_entry *e = &s->entry;
	size_t i = 0;

	if (e->n_totals == ARRAY_LEN(e->totals))
		store_resource_check_totals(s, r);
	while (i < e->n_totals && strcmp(e->totals[i].last.kind, c->key.kind) != 0)
		i++;
	e->n_totals += i == e->n_totals;
	e->totals[i] = (struct store_total){c->key, c->limit};
}

static void add_put_event(struct store *s, const struct command_resource_put *c, bool exists)
{
	const char *kind = c->key.kind, *name = c->key.name;

	if (strcmp(kind, INVENTORY_KIND) == 0)
		store_event_add(s, "source", name, "commit applied by %s", s->actor);
	else if (strcmp(kind, ISOLATION_KIND) == 0)
		store_event_add(s, "vm", name, "isolated by %s", s->actor);
	else if (strcmp(kind, SILENCE_KIND) == 0)
		store_silence_event(s, c->spec);
	else if (strcmp(kind, "web-session") != 0 && strcmp(kind, SITE_NOTE_KIND) != 0 &&
		 strcmp(kind, HOME_KIND) != 0 && !store_encryption_event(s, kind))
		store_event_add(s, kind, name, "%s by %s", exists ? "definition changed" : "defined", s->actor);
}

void store_apply_resource_put(struct store *s, const struct command_resource_put *c, struct store_result *r)
{
	const char *kind = c->key.kind, *name = c->key.name;
	unsigned bytes_max = is_large(s, kind) ? RESOURCE_LARGE_BYTES_MAX : RESOURCE_BYTES_MAX;
	struct store_resource old;
	bool exists = store_resource(s, kind, name, &old);

	if (!is_enabled(s, r))
		return;
	if (c->spec.n + c->secret.n > bytes_max) {
		store_refuse(r, PROTO_E_TOO_MANY, "%s '%s' exceeds %u KiB", kind, name, bytes_max >> 10);
		return;
	}
	store_resource_create(s, kind, name);
	sql_write(&s->q,
		  "UPDATE resources SET project=?, owner_kind=?, owner_name=?, spec=ifnull(?, x''),"
		  " secret=ifnull(?, x'') WHERE kind=? AND name=?",
		  "sssbbss", c->project, c->owner.kind, c->owner.name, &c->spec, &c->secret, kind, name);
	if (!name_is_valid(kind) || !name_is_valid(name) || !name_is_valid(c->project) || !set_references(s, c))
		store_refuse(r, PROTO_E_INVALID, "malformed resource command");
	else if (c->limit)
		defer_total(s, c, r);
	if (strcmp(kind, PROJECT_KIND) == 0)
		store_project_refer_to_images(s, c);
	add_put_event(s, c, exists);
}

bool store_resource_is_unused(struct store *s, const char *kind, const char *name, struct store_result *r)
{
	struct resource_key user;

	if (store_resource_users(s, kind, name, &user, 1) == 0)
		return true;
	store_refuse(r, PROTO_E_CONFLICT, "%s '%s' is in use by %s '%s'", kind, name,
		     strcmp(user.kind, "vm") == 0 ? "VM" : user.kind, user.name);
	return false;
}

void store_resource_remove(struct store *s, const char *kind, const char *name)
{
	sqlite3_stmt *st = sql_query(&s->q, "DELETE FROM resources WHERE kind=? AND name=? RETURNING project, uid",
				     "ss", kind, name);

	while (sql_row(&s->q, st)) {
		s->entry.removed = resource_key(kind, name);
		sql_str(st, 0, s->entry.removed_row.project, sizeof s->entry.removed_row.project);
		s->entry.removed_row.uid = sql_u64(st, 1);
	}
	clear_references(s, kind, name);
}

void store_apply_resource_delete(struct store *s, const struct command_resource_delete *c, struct store_result *r)
{
	struct store_resource old;

	if (!must_find(s, &c->key, &old, r) || !store_resource_is_unused(s, c->key.kind, c->key.name, r))
		return;
	if (strcmp(c->key.kind, BACKUP_TARGET_KIND) == 0 && !store_target_release(s, c->key.name, r))
		return;
	if (strcmp(c->key.kind, PROJECT_KIND) == 0 && !store_project_release(s, c->key.name, r))
		return;
	store_resource_remove(s, c->key.kind, c->key.name);
	if (strcmp(c->key.kind, ISOLATION_KIND) == 0) {
		store_event_add(s, "vm", c->key.name, "reconnected by %s", s->actor);
		return;
	}
	/* Any user's request may clean up old logins. The audit trail records logouts and revocations. */
	if (strcmp(c->key.kind, "login") != 0 && strcmp(c->key.kind, "login-revocation") != 0 &&
	    strcmp(c->key.kind, "web-session") != 0 && strcmp(c->key.kind, INVENTORY_KIND) != 0 &&
	    strcmp(c->key.kind, SITE_NOTE_KIND) != 0 && strcmp(c->key.kind, HOME_KIND) != 0 &&
	    strcmp(c->key.kind, SILENCE_KIND) != 0)
		store_event_add(s, c->key.kind, c->key.name, "deleted by %s", s->actor);
}

void store_check_revision(struct store *s, const struct command_resource_expect *c, struct store_result *r)
{
	struct store_resource now;
	bool exists = store_resource(s, c->key.kind, c->key.name, &now);

	if (!is_enabled(s, r) || now.revision == c->revision)
		return;
	r->is_modified = c->revision != 0;
	if (c->revision == 0)
		store_refuse(r, PROTO_E_EXISTS, "%s '%s' already exists", c->key.kind, c->key.name);
	else
		store_refuse(r, PROTO_E_CONFLICT, "%s '%s' was %s since revision %llu: read it again and retry",
			     c->key.kind, c->key.name, exists ? "changed" : "deleted", (unsigned long long)c->revision);
}

void store_apply_resource_expect(struct store *s, const struct command_resource_expect *c, struct store_result *r)
{
	store_check_revision(s, c, r);
}

void store_apply_resource_status(struct store *s, const struct command_resource_status *c, struct store_result *r)
{
	struct store_resource now;

	if (!must_find(s, &c->key, &now, r))
		return;
	if (now.uid != c->uid)
		store_refuse(r, PROTO_E_CONFLICT, "%s '%s' was deleted and created again", c->key.kind, c->key.name);
	else if (c->status.n > RESOURCE_STATUS_BYTES_MAX)
		store_refuse(r, PROTO_E_TOO_MANY, "a status must not exceed %u bytes", RESOURCE_STATUS_BYTES_MAX);
	else
		sql_write(&s->q, "UPDATE resources SET status=ifnull(?, x'') WHERE kind=? AND name=?", "bss",
			  &c->status, c->key.kind, c->key.name);
}

void store_apply_principal(struct store *s, const struct command_principal *c, struct store_result *r)
{
	if (is_enabled(s, r))
		memcpy(s->entry.principal, c->name, sizeof s->entry.principal);
}
