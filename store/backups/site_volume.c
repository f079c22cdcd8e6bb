/* SPDX-License-Identifier: Apache-2.0
 * Volumes as members of recovery plans (FEATURE_PLAN_VOLUMES). An export is to a volume what running is to a VM. */
#include "store/internal.h"
#include "store/backups/site_notes.h"

#include "base/derive.h"
#include "store/vms/attachments.h"
#include "store/volumes/successor.h"

#include <stdio.h>
#include <string.h>

void site_volume_member(const char *volume, char ret[NAME_BYTES_MAX])
{
	(void)name_derive(ret, NAME_BYTES_MAX, SITE_VOLUME "%s", volume);
}

void site_volume_uuid(struct store *s, const struct store_volume *v, char ret[UUID_BYTES])
{
	char origin[VOLUME_NAME_ID];

	store_volume_origin(s, v->id, origin);
	(void)snprintf(ret, UUID_BYTES, BACKUP_VOLUME_ID "%s", origin);
}

void site_volume_id(struct store *s, const char *uuid, char ret[VOLUME_NAME_ID])
{
	store_volume_current_id(s, uuid + strnlen(uuid, strlen(BACKUP_VOLUME_ID)), ret);
}

bool site_is_volume(const char *member)
{
	return strncmp(member, SITE_VOLUME, strlen(SITE_VOLUME)) == 0;
}

/* ---- queries ---- */

enum site_role store_site_volume_role(struct store *s, const char *volume)
{
	char member[NAME_BYTES_MAX];

	site_volume_member(volume, member);
	return store_site_role(s, member);
}

/* A name that ends in a hash has kept more than its first 32 characters. */
static void expand(struct store *s, const char *member, char name[NAME_BYTES_MAX])
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT name FROM volumes WHERE tenant='default' AND name>=substr(?1, 1, 32)"
				     " AND name<substr(?1, 1, 32) || '~' ORDER BY 1",
				     "s", member + strlen(SITE_VOLUME));

	while (sql_row(&s->q, st)) {
		char volume[NAME_BYTES_MAX], derived[NAME_BYTES_MAX];

		sql_str(st, 0, volume, sizeof volume);
		site_volume_member(volume, derived);
		if (strcmp(derived, member) == 0)
			memcpy(name, volume, sizeof volume);
	}
}

bool store_site_volume(struct store *s, const char *member, struct store_volume *ret)
{
	char name[NAME_BYTES_MAX];

	if (!site_is_volume(member))
		return false;
	text_fit(name, sizeof name, member + strlen(SITE_VOLUME));
	if (strlen(member) == NAME_BYTES_MAX - 1)
		expand(s, member, name);
	return store_volume(s, name, ret) && !ret->deleting;
}

static bool lists(struct store *s, const char *plan, const char *field, const char *name)
{
	const struct msgpack_object *names = NULL;
	char listed[NAME_BYTES_MAX];
	struct buf spec = {0};
	struct unpack u = {0};
	bool found = false;

	if (store_spec(s, SITE_PLAN_KIND, plan, &spec) && unpack_open(&u, spec.data, spec.len) == 0)
		names = unpack_key(u.root, field);
	for (size_t i = 0; i < unpack_count(names) && !found; i++)
		found = unpack_str(unpack_at(names, i), listed, sizeof listed) && strcmp(listed, name) == 0;
	unpack_free(&u);
	buf_free(&spec);
	return found;
}

bool store_site_plan_listing(struct store *s, const char *field, const char *name, char ret[NAME_BYTES_MAX])
{
	char next[1][NAME_BYTES_MAX];
	struct site_note note;

	for (ret[0] = '\0'; store_resource_names(s, SITE_PLAN_KIND, ret, next, 1) > 0;) {
		memcpy(ret, next[0], NAME_BYTES_MAX);
		if (lists(s, ret, field, name))
			return true;
	}
	if (strcmp(field, "vms") != 0 || !store_site_note(s, NOTE_MEMBER, name, &note) ||
	    !store_spec(s, SITE_PLAN_KIND, note.plan, NULL))
		return false;
	memcpy(ret, note.plan, NAME_BYTES_MAX);
	return true;
}

/* ---- S1: the role ---- */

static void hold(struct store *s, const char *volume, bool is_export, struct store_result *r)
{
	char member[NAME_BYTES_MAX];

	site_volume_member(volume, member);
	store_site_hold(s, member, is_export, r);
}

/* The other site cannot keep one volume as two standbys. */
static void watch_disk(struct store *s, const struct command_disk *c, struct store_result *r)
{
	char plan[NAME_BYTES_MAX];

	if (!c->vm[0] || strcmp(c->vm, c->from) == 0)
		return;
	hold(s, c->volume, false, r);
	if (r->code == 0 && store_site_volume_role(s, c->volume) == SITE_ACTIVE &&
	    store_site_plan_listing(s, "vms", c->vm, plan) && store_site_plan_listing(s, "volumes", c->volume, plan))
		store_refuse(r, PROTO_E_CONFLICT,
			     "volume '%s' would be replicated both with its VM and on its own; remove it from recovery "
			     "plan '%s' first",
			     c->volume, plan);
}

void store_site_watch_volumes(struct store *s, uint32_t command, const void *body, struct store_result *r)
{
	char member[NAME_BYTES_MAX];

	if (command == COMMAND_DISK)
		watch_disk(s, body, r);
	if (command == COMMAND_ATTACHMENT && ((const struct command_attachment *)body)->owner[0])
		hold(s, ((const struct command_attachment *)body)->volume, false, r);
	if (command == COMMAND_EXPORT && ((const struct command_export *)body)->node)
		hold(s, ((const struct command_export *)body)->volume, true, r);
	if (command == COMMAND_VOLUME_GROW)
		hold(s, ((const struct command_volume_grow *)body)->name, false, r);
	if (command == COMMAND_RESTORE_UNLOCK)
		hold(s, ((const struct command_restore_unlock *)body)->volume, false, r);
	if (command == COMMAND_SPEC && strcmp(((const struct command_spec *)body)->kind, "volume") == 0)
		hold(s, ((const struct command_spec *)body)->name, false, r);
	if (command == COMMAND_VOLUME_DELETE) {
		site_volume_member(((const struct command_volume_delete *)body)->name, member);
		store_site_release(s, member);
	}
}

/* ---- commands ---- */

static bool is_new(struct store *s, const struct store_volume *v)
{
	struct store_resource row;

	return store_resource(s, "volume", v->name, &row) && row.uid == s->entry.index;
}

static void end_export(struct store *s, const struct store_volume *v, struct store_result *r)
{
	struct command_export end = {0};

	memcpy(end.volume, v->name, sizeof end.volume);
	store_apply_export(s, &end, r);
}

bool store_site_admit_volume(struct store *s, const struct command_site_put *c, enum site_role old, struct site_vm *row,
			     struct store_result *r)
{
	char uuid[UUID_BYTES] = "";
	struct store_volume v;

	if (row->role == SITE_ACTIVE)
		return false;
	if (store_site_volume(s, row->vm, &v))
		site_volume_uuid(s, &v, uuid);
	if (uuid[0] && !row->uuid[0] && is_new(s, &v))
		memcpy(row->uuid, uuid, sizeof uuid);
	if (!uuid[0] || strcmp(uuid, row->uuid) != 0)
		store_refuse(r, PROTO_E_NOT_FOUND, "volume '%s' was deleted or replaced",
			     row->vm + strlen(SITE_VOLUME));
	else if (v.vm[0] && (old == SITE_ACTIVE || c->locking == SITE_DISKS_LOCK))
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is in use", v.name);
	else if (v.vm[0] && old == SITE_TESTING && row->role != SITE_TESTING)
		end_export(s, &v, r);
	return r->code == 0;
}
