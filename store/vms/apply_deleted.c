/* SPDX-License-Identifier: Apache-2.0
 * Writes the records of deleted VMs, and drops those that are of no further use. */
#include "store/vms/deleted.h"

#include "store/internal.h"
#include "store/backups/site_notes.h"

#include <stdlib.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct command_vm_erasure
TYPE(command_vm_erasure, COMMAND_VM_ERASURE, F(STR, name), F(STR, uuid), F(STR, volumes), F(U32, snapshots),
     F(U64, delay), F(BOOL, keeps_disks));
#undef T

#define T struct command_vm_pruned
TYPE(command_vm_pruned, COMMAND_VM_PRUNED, F(STR, uuid), F(U32, source_flags));
#undef T

/* ?2 is the time. A record that is due stays for the last command of the entry that erases its volumes. */
#define IS_SPENT                                                       \
	" (erase_at=0 OR (erase_at>?2 AND snapshots=0)) AND has_disks" \
	" AND NOT EXISTS(SELECT 1 FROM deleted_disks k JOIN volumes ON id=volume WHERE k.uuid=d.uuid)"

/* ---- dropping ---- */

void store_deleted_forget(struct store *s, const char *uuid)
{
	sql_write(&s->q, "DELETE FROM deleted_disks WHERE uuid=?", "s", uuid);
	sql_write(&s->q, "DELETE FROM deleted_vms WHERE uuid=?", "s", uuid);
}

static void forget_selected(struct store *s, sqlite3_stmt *st)
{
	char uuid[UUID_BYTES] = "";
	struct buf all = {0};

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, uuid, sizeof uuid);
		buf_append(&all, uuid, sizeof uuid);
	}
	for (size_t at = 0; at < all.len; at += sizeof uuid)
		store_deleted_forget(s, (const char *)all.data + at);
	buf_free(&all);
}

void store_deleted_forget_project(struct store *s, const char *project)
{
	forget_selected(s, sql_query(&s->q, "SELECT uuid FROM deleted_vms WHERE project=?", "s", project));
}

void store_deleted_volume_gone(struct store *s, const char *id)
{
	store_site_forget_leftover(s, id);
	forget_selected(s, sql_query(&s->q,
				     "SELECT uuid FROM deleted_disks x CROSS JOIN deleted_vms d USING(uuid)"
				     " WHERE x.volume=? AND" IS_SPENT,
				     "su", id, s->wall));
}

static bool is_over_limit(struct store *s)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT count(*), sum(bytes) FROM deleted_vms", "");
	bool is_over = false;

	while (sql_row(&s->q, st))
		is_over = sql_u64(st, 0) > DELETED_VMS_MAX || sql_u64(st, 1) > DELETED_BYTES_TOTAL;
	return is_over;
}

/* A deletion is never refused for lack of space. Dropping a record erases no data. */
static bool drop_least_valuable(struct store *s)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT uuid FROM deleted_vms ORDER BY has_disks, erase_at, entry, uuid LIMIT 1", "");
	char uuid[UUID_BYTES] = "";
	struct deleted_vm vm;

	while (sql_row(&s->q, st))
		sql_str(st, 0, uuid, sizeof uuid);
	if (!store_deleted_vm(s, uuid, &vm))
		return false;
	if (vm.n_disks > 0)
		store_event_add(s, "cluster", "",
				"too many deleted VMs: %s can no longer be undeleted; its disks remain", vm.spec.name);
	store_deleted_forget(s, uuid);
	return true;
}

/* ---- recording ---- */

static size_t add_disks(struct store *s, const struct store_vm *vm)
{
	struct store_volume *disks = xcalloc(VM_DISKS_MAX, sizeof *disks);
	struct disk_name names[VM_DISKS_MAX] = {0};
	char ids[VM_DISKS_MAX][VOLUME_NAME_ID];
	size_t all = store_disks_of(s, vm->spec.name, ids), n = 0;

	while (n < all && store_volume_by_id(s, ids[n], &disks[n]) && disks[n].disk != VM_DETACHING_DISK)
		n++;
	(void)store_disk_names(s, disks, n, names);
	for (size_t i = 0; i < n; i++)
		sql_write(&s->q, "INSERT INTO deleted_disks VALUES(?,?,?,?,?,0)", "susss", vm->spec.uuid, (uint64_t)i,
			  ids[i], names[i].name, names[i].serial);
	free(disks);
	return n;
}

static enum deleted_role role_of(struct store *s, const struct store_vm *vm)
{
	struct site_vm site;

	if (store_site_role(s, vm->spec.name) != SITE_ACTIVE)
		return DELETED_STANDBY;
	store_site_vm(s, vm->spec.name, &site);
	return strcmp(site.uuid, vm->spec.uuid) == 0 ? DELETED_REPLICATED : DELETED_LOCAL;
}

/* Nothing would release the files of a VM without disks, so its record has none. */
void store_deleted_add(struct store *s, const struct store_vm *vm)
{
	struct buf put = {0};
	uint64_t has_disks;

	if (s->level < FEATURE_UNDELETE || vm->is_export || vm->deleting)
		return;
	store_deleted_forget(s, vm->spec.uuid);
	has_disks = add_disks(s, vm) > 0;
	message_encode(&command_vm_put_type, &vm->spec, &put);
	sql_write(&s->q,
		  "INSERT INTO deleted_vms(uuid, name, project, actor, kernel_digest, initrd_digest, entry, deleted,"
		  " role, has_disks, bytes, put, spec, user_data, meta_data)"
		  " SELECT ?1, name, project, ?3, ifnull(kernel_digest, ''), ifnull(initrd_digest, ''), ?4, ?5, ?6, ?7,"
		  " length(?8) + length(spec) + ifnull(length(CAST(user_data || meta_data AS BLOB)), 0), ?8, spec,"
		  " CAST(user_data AS BLOB), CAST(meta_data AS BLOB) FROM resources"
		  " LEFT JOIN vm_files ON ?7 AND tenant='default' AND vm=name WHERE kind='vm' AND name=?2",
		  "sssuuuub", vm->spec.uuid, vm->spec.name, s->actor, s->entry.index, s->wall, (uint64_t)role_of(s, vm),
		  has_disks, &(struct message_bin){put.data, put.len});
	buf_free(&put);
	while (is_over_limit(s) && drop_least_valuable(s))
		continue;
}

void store_apply_vm_pruned(struct store *s, const struct command_vm_pruned *c, struct store_result *)
{
	sql_write(&s->q, "UPDATE deleted_vms SET source_flags=? WHERE uuid=?", "us", (uint64_t)c->source_flags,
		  c->uuid);
}

/* ---- erasure ---- */

/* Another deleted VM may have had the volumes too. @vm is left with the marks that were cancelled. */
static void clear_marks(struct store *s, const struct command_vm_erasure *c, struct deleted_vm *vm)
{
	for (struct deleted_disk *disk = vm->disks; disk < vm->disks + vm->n_disks; disk++) {
		bool is_cancelled = c->keeps_disks && store_deleted_erase_at(s, vm->project, disk->id) > 0;

		if (is_cancelled || strstr(c->volumes, disk->id))
			store_deleted_volume_used(s, disk->id);
		disk->is_to_be_erased |= is_cancelled;
	}
}

void store_apply_vm_erasure(struct store *s, const struct command_vm_erasure *c, struct store_result *r)
{
	usec_t at = c->volumes[0] || c->snapshots ? s->wall + c->delay : 0;
	struct store_volume v;
	struct deleted_vm vm;
	char time[32];

	if (!store_deleted_vm(s, c->uuid, &vm)) {
		store_refuse(r, PROTO_E_NOT_FOUND,
			     "VM '%s' not found among the deleted VMs whose disks remain (kedge vm deleted)", c->name);
		return;
	}
	sql_write(&s->q, "UPDATE deleted_vms SET erase_at=?, erase_delay=?, snapshots=? WHERE uuid=?", "uuus", at,
		  c->delay, (uint64_t)c->snapshots, c->uuid);
	clear_marks(s, c, &vm);
	sql_write(&s->q, "UPDATE deleted_disks SET erases=instr(?, volume)>0 WHERE uuid=?", "ss", c->volumes, c->uuid);
	clock_format(at, time, sizeof time);
	for (size_t i = 0; i < vm.n_disks; i++) {
		if (!store_deleted_volume(s, &vm.disks[i], &v))
			continue;
		if (strstr(c->volumes, v.id))
			store_event_add(s, "volume", v.name, "to be erased at %s, as requested by %s", time, s->actor);
		else if (vm.disks[i].is_to_be_erased)
			store_event_add(s, "volume", v.name, "no longer to be erased");
	}
	forget_selected(s, sql_query(&s->q, "SELECT uuid FROM deleted_vms d WHERE uuid=? AND" IS_SPENT, "su", c->uuid,
				     s->wall));
}

/* It may get data that nobody has agreed to erase. */
void store_deleted_volume_used(struct store *s, const char *id)
{
	sql_write(&s->q, "UPDATE deleted_disks SET erases=0 WHERE volume=? AND erases", "s", id);
}
