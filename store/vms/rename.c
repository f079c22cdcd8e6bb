/* SPDX-License-Identifier: Apache-2.0
 * Renaming a stopped VM in every table. */
#include "store/vms/rename.h"

#include "base/derive.h"
#include "store/internal.h"
#include "store/backups/site_notes.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct command_vm_rename
TYPE(command_vm_rename, COMMAND_VM_RENAME, F(STR, name), F(STR, to));
#undef T

#define T struct command_resource_edit
TYPE(command_resource_edit, COMMAND_RESOURCE_EDIT, F(STR, key.kind), F(STR, key.name), F(BIN, spec));
#undef T

#define T struct command_volume_rename
TYPE(command_volume_rename, COMMAND_VOLUME_RENAME, F(STR, id), F(U64, version), F(STR, to));
#undef T

bool rename_volume_name(const struct command_vm_rename *c, const char *volume, char ret[NAME_BYTES_MAX])
{
	size_t n = strlen(c->name);

	if (strncmp(volume, c->name, n) == 0 && volume[n] == '.' && !strchr(volume + n + 1, '.'))
		return name_of_disk(c->to, volume + n + 1, ret);
	text_fit(ret, NAME_BYTES_MAX, volume);
	return true;
}

void store_rename_migrate(struct store *s)
{
	sql_write(&s->q, "ALTER TABLE repositories ADD COLUMN directory TEXT NOT NULL DEFAULT ''", "");
}

void store_repository_directory(struct store *s, const struct repository_key *key, char ret[NAME_BYTES_MAX])
{
	sqlite3_stmt *st;

	ret[0] = '\0';
	if (s->level < FEATURE_RENAME)
		return;
	st = sql_query(&s->q, "SELECT directory FROM repositories WHERE target=? AND uuid=?", "ss", key->target,
		       key->uuid);
	while (sql_row(&s->q, st))
		sql_str(st, 0, ret, NAME_BYTES_MAX);
}

static void refuse_until(struct store_result *r, const char *vm, const char *cause, const char *method,
			 const char *options)
{
	store_refuse(r, PROTO_E_CONFLICT, "VM '%s' %s", vm, cause);
	store_suggest(r, method, vm, "; run `kedge vm %s %s%s` first", method + strlen("vm."), vm, options);
}

static bool is_enabled(const struct store *s, struct store_result *r)
{
	if (s->level < FEATURE_RENAME)
		store_refuse(r, PROTO_E_CONFLICT, "this change requires cluster feature level %d", FEATURE_RENAME);
	return r->code == 0;
}

/* The object keeps its uid, and with it its events. */
static void rename_resource(struct store *s, const char *kind, const char *name, const char *to)
{
	static const char *const updates[] = {
		("UPDATE events SET object=?3 WHERE object=?2 AND ?1 IN (kind, object_kind)"
		 " AND uid=(SELECT uid FROM resources WHERE kind=?1 AND name=?2)"),
		"UPDATE resources SET owner_name=?3 WHERE owner_kind=?1 AND owner_name=?2",
		"UPDATE refs SET name=?3 WHERE kind=?1 AND name=?2",
		"UPDATE refs SET to_name=?3 WHERE to_kind=?1 AND to_name=?2",
	};

	for (size_t i = 0; i < ARRAY_LEN(updates); i++)
		sql_write(&s->q, updates[i], "sss", kind, name, to);
	sql_write(&s->q, "UPDATE resources SET name=?, revision=? WHERE kind=? AND name=?", "suss", to, s->entry.index,
		  kind, name);
	store_event_add(s, kind, to, "renamed from %s by %s", name, s->actor);
}

/* As in rename_backups(). A path has no prefix. */
static void rename_volume_backups(struct store *s, const struct store_volume *v, const char *to)
{
	char subject[NAME_BYTES_MAX], uuid[UUID_BYTES];

	site_volume_member(to, subject);
	site_volume_uuid(s, v, uuid);
	sql_write(&s->q,
		  "UPDATE repositories SET vm=?, version=?, directory=iif(directory<>'', directory, substr(vm, ?))"
		  " WHERE uuid=? AND target<>?",
		  "suuss", subject, s->entry.index, (uint64_t)sizeof SITE_VOLUME, uuid, BUILTIN_TARGET);
}

void store_rename_catch_up(struct store *s, const struct store_repository *row, const char *claimed)
{
	char subject[NAME_BYTES_MAX], id[VOLUME_NAME_ID];
	struct store_volume v;

	if (s->level < FEATURE_VOLUME_NAMES || strcmp(row->vm, claimed) == 0 ||
	    strncmp(row->key.uuid, BACKUP_VOLUME_ID, strlen(BACKUP_VOLUME_ID)) != 0)
		return;
	site_volume_id(s, row->key.uuid, id);
	if (!store_volume_by_id(s, id, &v))
		return;
	site_volume_member(v.name, subject);
	if (strcmp(subject, claimed) == 0)
		rename_volume_backups(s, &v, v.name);
}

static void rename_volume(struct store *s, const struct store_volume *v, const char *to)
{
	if (s->level >= FEATURE_VOLUME_NAMES)
		rename_volume_backups(s, v, to);
	rename_resource(s, "volume", v->name, to);
}

static void rename_volumes(struct store *s, const struct command_vm_rename *c, struct store_result *r)
{
	char ids[VM_DISKS_MAX][VOLUME_NAME_ID], to[NAME_BYTES_MAX];
	size_t n = store_disks_of(s, c->name, ids);
	struct store_volume v;

	for (size_t i = 0; i < n && r->code == 0 && store_volume_by_id(s, ids[i], &v); i++) {
		if (!rename_volume_name(c, v.name, to))
			store_refuse(r, PROTO_E_INVALID, "the name is too long for volume '%s'", v.name);
		else if (strcmp(v.name, to) == 0)
			continue;
		else if (sql_run(&s->q, "UPDATE volumes SET name=? WHERE id=?", "ss", to, v.id) < 0)
			store_refuse(r, PROTO_E_EXISTS, "volume '%s' already exists", to);
		else
			rename_volume(s, &v, to);
	}
}

/* A repository cannot move on its target, so its row remembers where it is. Snapshots are stored by UUID. */
static void rename_backups(struct store *s, const struct command_vm_rename *c, const char *uuid)
{
	sql_write(&s->q,
		  "UPDATE jobs SET object=?2 WHERE object=?1 AND kind LIKE '" BACKUP_JOB_PREFIX "%'"
		  " AND entry>=(SELECT uid FROM resources WHERE kind='vm' AND name=?1)",
		  "ss", c->name, c->to);
	sql_write(&s->q,
		  "UPDATE repositories SET vm=?1, version=?2, directory=CASE WHEN target=?4 OR directory=?1 THEN ''"
		  " WHEN directory<>'' THEN directory WHEN vm=?1 THEN '' ELSE vm END WHERE uuid=?3",
		  "suss", c->to, s->entry.index, uuid, BUILTIN_TARGET);
}

/* This list decides the result of an entry, so an addition needs a feature level.  tests/features/rename/test_rename.c
 * finds a table that is missing. */
static const char *const vm_updates[] = {
	"UPDATE vms SET name=?2 WHERE name=?1",
	"UPDATE placements SET vm=?2 WHERE vm=?1",
	"UPDATE volumes SET vm=?2, version=version+1 WHERE vm=?1",
	"UPDATE addresses SET vm=?2 WHERE vm=?1",
	"UPDATE vm_files SET vm=?2 WHERE vm=?1",
	"UPDATE failure_codes SET vm=?2 WHERE vm=?1",
	"UPDATE failures SET vm=?2 WHERE vm=?1",
	"UPDATE guest_sizes SET vm=?2 WHERE vm=?1",
	"UPDATE migrations SET vm=?2 WHERE vm=?1",
	"UPDATE shutdowns SET vm=?2 WHERE vm=?1",
	"UPDATE boots SET vm=?2 WHERE vm=?1",
	"UPDATE restoring SET vm=?2 WHERE vm=?1",
};

/* The term stays with the VM. A job may be waiting for a pass under the new name. */
static void rename_site_row(struct store *s, const struct command_vm_rename *c)
{
	sql_write(&s->q,
		  "INSERT INTO site_vms(vm, content, version, role) SELECT ?2, content, version, role FROM site_vms"
		  " WHERE vm=?1 ON CONFLICT(vm) DO UPDATE SET content=excluded.content, version=excluded.version,"
		  " role=excluded.role",
		  "ss", c->name, c->to);
	sql_write(&s->q, "DELETE FROM site_vms WHERE vm=?", "s", c->name);
}

static bool may_rename(struct store *s, const struct command_vm_rename *c, struct store_vm *ret, struct store_result *r)
{
	if (!store_vm(s, c->name, ret) || ret->is_export)
		store_refuse(r, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", c->name);
	else if (!name_is_valid(c->to))
		store_refuse(r, PROTO_E_INVALID, "malformed command");
	else if (store_has_vm(s, c->to, true))
		store_refuse(r, PROTO_E_EXISTS, "VM '%s' already exists", c->to);
	else if (ret->owner || ret->spec.run)
		refuse_until(r, c->name, "is not stopped", "vm.stop", " --wait");
	else if (store_is_isolated(s, c->name))
		refuse_until(r, c->name, "is isolated", "vm.reconnect", "");
	else if (s->level < FEATURE_SITE_NOTES && store_site_role(s, c->name) != SITE_ACTIVE)
		store_refuse(r, PROTO_E_CONFLICT, "VM '%s' is a standby, which keeps the name of its original",
			     c->name);
	return r->code == 0;
}

void store_apply_vm_rename(struct store *s, const struct command_vm_rename *c, struct store_result *r)
{
	struct store_vm vm;

	if (!is_enabled(s, r) || !may_rename(s, c, &vm, r))
		return;
	rename_volumes(s, c, r);
	for (size_t i = 0; i < ARRAY_LEN(vm_updates); i++)
		sql_write(&s->q, vm_updates[i], "ss", c->name, c->to);
	if (s->level >= FEATURE_SITE_NOTES)
		rename_site_row(s, c);
	rename_backups(s, c, vm.spec.uuid);
	rename_resource(s, "vm", c->name, c->to);
	store_touch_all(s); /* the hook sees only the former keys */
}

void store_apply_volume_rename(struct store *s, const struct command_volume_rename *c, struct store_result *r)
{
	char member[NAME_BYTES_MAX];
	struct store_volume v;

	if (s->level < FEATURE_SITE_NOTES || !name_is_valid(c->to)) {
		store_refuse(r, PROTO_E_INVALID, "malformed command");
	} else if (!store_volume_by_id(s, c->id, &v) || v.version != c->version) {
		store_refuse(r, PROTO_E_CONFLICT, "a volume was changed concurrently");
	} else if (sql_run(&s->q, "UPDATE volumes SET name=?, version=version+1 WHERE id=?", "ss", c->to, v.id) < 0) {
		store_refuse(r, PROTO_E_EXISTS, "volume '%s' already exists", c->to);
	} else {
		site_volume_member(v.name, member);
		store_site_release(s, member);
		rename_volume_backups(s, &v, c->to);
		rename_resource(s, "volume", v.name, c->to);
		store_touch_all(s);
	}
}

void store_apply_resource_edit(struct store *s, const struct command_resource_edit *c, struct store_result *r)
{
	if (!is_enabled(s, r))
		return;
	if (c->spec.n == 0 || !store_resource(s, c->key.kind, c->key.name, &(struct store_resource){0})) {
		store_refuse(r, PROTO_E_NOT_FOUND, "%s '%s' not found", c->key.kind, c->key.name);
		return;
	}
	sql_write(&s->q, "UPDATE resources SET spec=?, revision=? WHERE kind=? AND name=?", "buss", &c->spec,
		  s->entry.index, c->key.kind, c->key.name);
	store_event_add(s, c->key.kind, c->key.name, "definition changed by %s", s->actor);
}
