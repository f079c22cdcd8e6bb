/* SPDX-License-Identifier: Apache-2.0
 * Volumes as the disks of VMs: whose they are, and until when they were used. */
#include "store/vms/attachments.h"
#include "store/internal.h"
#include "store/backups/site_notes.h"
#include "store/vms/deleted.h"
#include "store/volumes/rewinds.h"

#include <string.h>

/* Who uses it changes from v->vm to @vm. */
static void note_use(struct store *s, const struct store_volume *v, const char *vm)
{
	struct store_vm old;

	sql_write(&s->q, "DELETE FROM idle WHERE volume=?", "s", v->id);
	if (s->level >= 2 && vm[0] == '\0' && store_vm(s, v->vm, &old))
		sql_write(&s->q, "INSERT INTO idle VALUES(?,?)", "su", v->id, old.since);
	else if (s->level >= FEATURE_NEWEST_POINTS && vm[0])
		sql_write(&s->q, "INSERT INTO idle VALUES(?,?)", "su", v->id, s->wall);
}

uint64_t store_volume_user_changed_at(struct store *s, const char *volume)
{
	return sql_number(&s->q, sql_query(&s->q, "SELECT since FROM idle WHERE volume=?", "s", volume));
}

static bool is_export(const char *vm)
{
	return strncmp(vm, STORE_EXPORT, strlen(STORE_EXPORT)) == 0;
}

/* The volume stays with its VM, so a running guest loses nothing. */
static bool is_renumbering(const struct store *s, const struct store_volume *v, const struct command_disk *c)
{
	return s->level >= FEATURE_DEVICES && strcmp(v->vm, c->vm) == 0;
}

void store_apply_disk(struct store *s, const struct command_disk *c, struct store_result *r)
{
	struct store_volume v;

	if (!store_volume_must_find(s, c->volume, &v, r))
		return;
	if (strcmp(v.vm, c->vm) == 0 && v.disk == c->disk)
		return;
	if (c->vm[0] && !store_has_vm(s, c->vm, true)) {
		store_refuse(r, PROTO_E_NOT_FOUND, "VM '%s' not found", c->vm);
		return;
	}
	if (strcmp(v.vm, c->vm) != 0 && (strcmp(v.vm, c->from) != 0 || is_export(v.vm))) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is now attached to '%s'", c->volume, v.vm);
		return;
	}
	if (s->level >= FEATURE_OWNED_DISKS && v.disk == VM_ATTACHED_DISK) {
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is now attached to '%s'", c->volume, v.vm);
		return;
	}
	if (!is_renumbering(s, &v, c) && !store_volume_is_free(s, &v, r))
		return;
	if (strcmp(v.vm, c->vm) != 0)
		note_use(s, &v, c->vm);
	store_deleted_volume_used(s, v.id);
	if (c->vm[0])
		store_site_forget_leftover(s, v.id);
	memcpy(v.vm, c->vm, sizeof v.vm);
	v.disk = c->disk;
	store_forget_attachment(s, v.name);
	store_volume_put(s, &v);
}

bool store_disks_are_led(struct store *s, const char *vm, uint32_t node, bool needs_claims)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT name, disk FROM volumes INDEXED BY volumes_vm WHERE tenant='default' AND "
				     "vm=? AND primary_node<>?",
				     "su", vm, (uint64_t)node);
	struct store_volume v = {0};
	bool are_led = true;

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, v.name, sizeof v.name);
		v.disk = (uint32_t)sql_u64(st, 1);
		are_led &= !needs_claims && store_is_claim(s, &v);
	}
	return are_led;
}

void store_disks_release(struct store *s, const char *vm, uint64_t since)
{
	if (s->level >= 2)
		sql_write(&s->q,
			  "INSERT OR REPLACE INTO idle SELECT id, ? FROM volumes INDEXED BY volumes_vm WHERE "
			  "tenant='default' AND vm=?",
			  "us", since, vm);
	/* Without the subquery, Debian 13's SQLite scans all volumes. */
	sql_write(&s->q,
		  "UPDATE volumes SET vm='', disk=0, version=version+1 WHERE tenant='default' AND name IN"
		  " (SELECT name FROM volumes WHERE tenant='default' AND vm=?)",
		  "s", vm);
}
