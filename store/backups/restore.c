/* SPDX-License-Identifier: Apache-2.0
 * Volumes that are filled from a backup, and the removal of what an unsuccessful restore has created. */
#include "store/backups/restore.h"

#include "store/internal.h"
#include "store/vms/deleted.h"
#include "store/volumes/fetch.h"
#include "store/volumes/replacement.h"
#include "store/volumes/rewinds.h"

#include <string.h>

/* ---- queries ---- */

size_t store_restoring_after(struct store *s, const char *job, const char *vm, struct store_restoring ret[VM_DISKS_MAX])
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT volume, disk, vm, uuid, is_new, start FROM restoring WHERE job=?1 AND"
				     " vm=(SELECT min(vm) FROM restoring WHERE job=?1 AND (?3 OR vm>?2)) ORDER BY disk",
				     "ssu", job, vm ? vm : "", (uint64_t)!vm);
	size_t n = 0;

	while (sql_row_within(&s->q, st, n, VM_DISKS_MAX, 0)) {
		struct store_restoring *row = &ret[n++];

		*row = (struct store_restoring){
			.disk = (uint32_t)sql_u64(st, 1), .is_new = sql_u64(st, 4) != 0, .start = sql_u64(st, 5) != 0};
		sql_str(st, 0, row->volume, sizeof row->volume);
		sql_str(st, 2, row->vm, sizeof row->vm);
		sql_str(st, 3, row->uuid, sizeof row->uuid);
	}
	return n;
}

size_t store_restoring(struct store *s, const char *job, struct store_restoring ret[VM_DISKS_MAX])
{
	return store_restoring_after(s, job, NULL, ret);
}

bool store_volume_has_restore(struct store *s, const char *id)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT 1 FROM restoring JOIN jobs ON id=job WHERE volume=? AND state<=?",
				     "su", id, (uint64_t)JOB_RUNNING);
	bool found = false;

	while (sql_row(&s->q, st))
		found = true;
	return found;
}

bool store_abandoned_restore(struct store *s, char ret_job[NAME_BYTES_MAX])
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT job FROM restoring WHERE job NOT IN (SELECT id FROM jobs WHERE state<=?)"
				     " ORDER BY random() LIMIT 1",
				     "u", (uint64_t)JOB_RUNNING);
	bool found = false;

	while (sql_row(&s->q, st)) {
		sql_str(st, 0, ret_job, NAME_BYTES_MAX);
		found = true;
	}
	return found;
}

/* ---- the attempt ---- */

/* See restore.h. */
static bool is_of_other_job(struct store *s, const char *id)
{
	struct store_job job;

	return s->level >= FEATURE_DIRECT_IMPORTS && store_job(s, id, &job) &&
	       strncmp(job.kind, BACKUP_JOB_PREFIX, strlen(BACKUP_JOB_PREFIX)) != 0;
}

static bool is_current(struct store *s, const char *id, uint32_t attempt, struct store_result *r)
{
	struct store_job job;

	if (s->level < FEATURE_BACKUP || !store_job(s, id, &job) || job.state != JOB_RUNNING || job.attempt != attempt)
		store_refuse(r, PROTO_E_CONFLICT, "job '%s': attempt %u was superseded", id, attempt);
	return r->code == 0;
}

void store_apply_backup_handoff(struct store *s, const struct command_backup_handoff *c, struct store_result *r)
{
	if (is_current(s, c->job, c->attempt, r))
		sql_write(&s->q, "UPDATE jobs SET state=?, error='', updated=? WHERE id=?", "uus",
			  (uint64_t)JOB_PENDING, s->wall, c->job);
}

/* ---- beginning ---- */

size_t store_disks_of(struct store *s, const char *vm, char ret[VM_DISKS_MAX][VOLUME_NAME_ID])
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT id FROM volumes INDEXED BY volumes_vm WHERE tenant='default' AND vm=? AND "
				     "disk<>? ORDER BY disk "
				     "IN (?,?), disk LIMIT ?",
				     "suuuu", vm, (uint64_t)VM_ATTACHED_DISK, (uint64_t)VM_FIRMWARE_DISK,
				     (uint64_t)VM_DETACHING_DISK, (uint64_t)VM_DISKS_MAX);
	size_t n = 0;

	while (sql_row(&s->q, st))
		sql_str(st, 0, ret[n++], VOLUME_NAME_ID);
	return n;
}

static void take_identity(struct store *s, const struct command_restore_begin *c, struct store_vm *vm,
			  struct store_result *r)
{
	if (c->machine[0])
		sql_write(&s->q, "UPDATE vms SET machine=? WHERE name=?", "ss", c->machine, c->vm);
	if (!c->uuid[0])
		return;
	if (sql_run(&s->q, "UPDATE vms SET uuid=?, mac=? WHERE name=?", "sss", c->uuid, c->mac, c->vm) < 0)
		store_refuse(r, PROTO_E_EXISTS, "VM '%s': another VM has its UUID; restore a copy with --as NAME",
			     c->vm);
	store_deleted_forget(s, c->uuid);
	memcpy(vm->spec.uuid, c->uuid, sizeof vm->spec.uuid);
}

/* A disk that an unsuccessful rollback left behind may be taken; one that is still being created may not. */
static bool is_busy(struct store *s, const char *id)
{
	sqlite3_stmt *st = sql_query(&s->q,
				     "SELECT 1 FROM restoring WHERE volume=?1 AND is_new"
				     " UNION SELECT 1 FROM sources WHERE volume=?1 AND filled=0 AND format<>?2",
				     "ss", id, BACKUP_SOURCE_FORMAT);
	bool found = false;

	while (sql_row(&s->q, st))
		found = true;
	return found || store_volume_has_restore(s, id);
}

void store_lock_volume(struct store *s, const char *id, const struct msgpack_object *image, struct store_result *r)
{
	char name[NAME_BYTES_MAX] = "";

	if (is_busy(s, id)) {
		store_refuse(r, PROTO_E_INVALID, "the VM's disks are still being initialized");
		return;
	}
	(void)unpack_str(image, name, sizeof name);
	sql_write(&s->q,
		  "INSERT INTO sources VALUES(?1,?2,'',?3,0)"
		  " ON CONFLICT(volume) DO UPDATE SET digest='', format=?3, filled=0",
		  "sss", id, name, BACKUP_SOURCE_FORMAT);
	sql_write(&s->q, "DELETE FROM restoring WHERE volume=?", "s", id);
	store_rewind_note(s, id);
}

static bool may_begin(struct store *s, const struct command_restore_begin *c, struct store_vm *ret_vm,
		      struct store_result *r)
{
	struct store_restoring rows[VM_DISKS_MAX];

	if (!is_current(s, c->job, c->attempt, r) ||
	    (!is_of_other_job(s, c->job) && store_restoring(s, c->job, rows) > 0))
		return false;
	if (!store_vm(s, c->vm, ret_vm))
		store_refuse(r, PROTO_E_NOT_FOUND, "VM '%s' not found", c->vm);
	else if (ret_vm->owner || ret_vm->spec.run || (!c->is_new && ret_vm->gen != c->gen))
		store_refuse(r, PROTO_E_INVALID, "VM '%s' was started; stop it and repeat the command", c->vm);
	else if (c->is_new)
		take_identity(s, c, ret_vm, r);
	return r->code == 0;
}

static bool are_expected(const char *expected, char (*disks)[VOLUME_NAME_ID], size_t n)
{
	for (size_t i = 0; i < n; expected += strlen(disks[i++]))
		if (strncmp(expected, disks[i], strlen(disks[i])) != 0)
			return false;
	return expected[0] == '\0';
}

static void set_wanted(struct store *s, const char *vm, bool run, struct store_result *r)
{
	struct command_vm_want want = {.run = run, .hard = !run};

	text_fit(want.name, sizeof want.name, vm);
	store_resource_prepare(s, COMMAND_VM_WANT, &want, r);
	store_apply_vm_want(s, &want, r);
}

/* The job of a volume is named after the copy, or else after the subject. A clone is meant to stay. */
static bool restores_copy(struct store *s, const struct command_restore_begin *c)
{
	struct store_job job;

	return store_job(s, c->job, &job) && strcmp(job.kind, BACKUP_JOB_PREFIX "-restore") == 0 &&
	       (c->vm[0] ? !c->uuid[0] : strcmp(job.object, c->volumes) == 0);
}

static void lock_disks(struct store *s, const struct command_restore_begin *c, const char *uuid,
		       char (*disks)[VOLUME_NAME_ID], size_t n, struct store_result *r)
{
	struct unpack images = {0};

	if (n == 0 || (c->images.n > 0 && unpack_open(&images, c->images.p, c->images.n) < 0))
		store_refuse(r, PROTO_E_INVALID, "VM '%s' has no disks to restore", c->vm);
	else if (!c->is_new && !are_expected(c->volumes, disks, n))
		store_refuse(r, PROTO_E_INVALID, "VM '%s': its disks were changed; repeat the command", c->vm);
	for (size_t i = 0; i < n && r->code == 0; i++) {
		store_lock_volume(s, disks[i], unpack_at(images.root, i), r);
		if (r->code == 0 && restores_copy(s, c))
			store_copy_note(s, disks[i]);
		if (r->code == 0)
			sql_write(&s->q, "INSERT INTO restoring VALUES(?,?,?,?,?,?,?)", "ssussuu", disks[i], c->job,
				  (uint64_t)i, c->vm, uuid, (uint64_t)c->is_new, (uint64_t)c->start);
	}
	unpack_free(&images);
}

static void begin_volume(struct store *s, const struct command_restore_begin *c, struct store_result *r)
{
	struct store_restoring rows[VM_DISKS_MAX];
	struct store_resource row;
	struct store_volume v;

	if (!is_current(s, c->job, c->attempt, r) || store_restoring(s, c->job, rows) > 0 ||
	    !store_volume_must_find(s, c->volumes, &v, r))
		return;
	if (store_resource(s, "volume", v.name, &row) && row.uid == s->entry.index)
		lock_disks(s, c, "", &v.id, 1, r);
	else
		store_refuse(r, PROTO_E_EXISTS, "volume '%s' already exists; restore a copy with --as NAME", v.name);
}

void store_apply_restore_begin(struct store *s, const struct command_restore_begin *c, struct store_result *r)
{
	bool may_lack_parts = c->is_new && s->level >= FEATURE_SITE_BACKUP;
	char disks[VM_DISKS_MAX][VOLUME_NAME_ID];
	size_t n = store_disks_of(s, c->vm, disks);
	struct store_vm vm;

	if (may_lack_parts && !c->vm[0]) {
		begin_volume(s, c, r);
		return;
	}
	if (!may_begin(s, c, &vm, r))
		return;
	if (n > 0 || !may_lack_parts)
		lock_disks(s, c, vm.spec.uuid, disks, n, r);
	else if (c->start)
		set_wanted(s, c->vm, true, r);
}

#define F(kind, field) MESSAGE_FIELD(struct command_restore_source, kind, field)
static const struct message_field source_fields[] = {F(STR, job), F(STR, name), F(U32, disk)};
const struct message_type command_restore_source_type = {COMMAND_RESTORE_SOURCE, "command_restore_source",
							 sizeof(struct command_restore_source),
							 ARRAY_LEN(source_fields), source_fields};

void store_apply_restore_source(struct store *s, const struct command_restore_source *c, struct store_result *r)
{
	struct store_volume v;

	if (s->level < FEATURE_DISK_RESTORE || c->disk >= VM_DISKS_MAX)
		store_refuse(r, PROTO_E_INVALID, "a volume cannot be restored from that disk of a point");
	else if (store_volume_must_find(s, c->name, &v, r))
		sql_write(&s->q, "UPDATE restoring SET disk=? WHERE job=? AND volume=?", "uss", (uint64_t)c->disk,
			  c->job, v.id);
}

/* ---- ending ---- */

static bool find_unmoved(struct store *s, const char *id, uint32_t primary_since, struct store_volume *ret,
			 struct store_result *r)
{
	if (!store_volume_by_id(s, id, ret) || ret->deleting)
		store_refuse(r, PROTO_E_NOT_FOUND, "a volume was deleted during the restore");
	else if (ret->primary_since != primary_since)
		store_refuse(r, PROTO_E_CONFLICT, "the primary of volume '%s' changed during the restore", ret->name);
	return r->code == 0;
}

static bool find_vm(struct store *s, const struct store_restoring *row, struct store_vm *ret)
{
	return store_vm(s, row->vm, ret) && strcmp(ret->spec.uuid, row->uuid) == 0;
}

static void start_if_wanted(struct store *s, const struct store_restoring *row, struct store_result *r)
{
	struct store_vm vm;

	if (row->start && find_vm(s, row, &vm) && !vm.deleting && store_site_role(s, row->vm) == SITE_ACTIVE)
		set_wanted(s, row->vm, true, r);
}

/* R8: once all disks have their maps, the VM starts, and is no longer the job's to start or to delete. */
static void hand_over(struct store *s, const char *job, struct store_result *r)
{
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(s, job, rows);
	struct store_volume v;

	for (size_t i = 0; i < n; i++)
		if (store_volume_by_id(s, rows[i].volume, &v) && v.filling)
			return;
	store_exchange_replacements(s, job, r);
	if (r->code)
		return;
	n = store_restoring(s, job, rows);
	for (size_t i = 0; i < n; i++)
		if (store_volume_by_id(s, rows[i].volume, &v) && v.fetch == FETCH_PREPARING)
			store_fetch_set(s, &v, FETCH_RUNNING);
	sql_write(&s->q, "UPDATE restoring SET is_new=0, start=0 WHERE job=?", "s", job);
	if (n > 0)
		start_if_wanted(s, &rows[0], r);
}

void store_apply_restore_filled(struct store *s, const struct command_restore_filled *c, struct store_result *r)
{
	struct store_volume v;

	if (!is_current(s, c->job, c->attempt, r) || !find_unmoved(s, c->volume, c->primary_since, &v, r))
		return;
	sql_write(&s->q, "UPDATE sources SET filled=1 WHERE volume=?", "s", c->volume);
	if (v.fetch == FETCH_PREPARING)
		hand_over(s, c->job, r);
}

void store_apply_restore_fetched(struct store *s, const struct command_restore_fetched *c, struct store_result *r)
{
	struct store_volume v;

	if (is_current(s, c->job, c->attempt, r) && find_unmoved(s, c->volume, c->primary_since, &v, r) &&
	    store_volume_is_fetching(&v))
		store_fetch_set(s, &v, FETCH_COMPLETE);
}

/* False: the VM has not stopped yet. */
static bool remove_vm(struct store *s, const struct store_restoring *row, struct store_result *r)
{
	struct command_vm_delete deletion = {0};
	struct store_vm vm;

	if (!find_vm(s, row, &vm))
		return true;
	if (vm.deleting)
		return false;
	if (vm.spec.run)
		set_wanted(s, row->vm, false, r);
	memcpy(deletion.name, row->vm, sizeof deletion.name);
	store_apply_vm_delete(s, &deletion, r);
	return vm.owner == 0;
}

/* A volume that a user has attached elsewhere in the meantime stays. */
static void remove_volume(struct store *s, const char *id, struct store_result *r)
{
	struct command_volume_delete deletion = {0};
	struct store_volume v;

	if (!store_volume_by_id(s, id, &v) || v.deleting || v.vm[0])
		return;
	memcpy(deletion.name, v.name, sizeof deletion.name);
	store_apply_volume_delete(s, &deletion, r);
}

/* Of the job's first VM. False: there is none, or it has not stopped yet. */
static bool end_one(struct store *s, const struct command_restore_end *c, struct store_result *r)
{
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(s, c->job, rows);

	if (n == 0)
		return false;
	if (c->keep)
		start_if_wanted(s, &rows[0], r);
	if (!c->keep && rows[0].is_new) {
		if (!remove_vm(s, &rows[0], r))
			return false;
		for (size_t i = 0; i < n && r->code == 0; i++)
			remove_volume(s, rows[i].volume, r);
		if (is_of_other_job(s, c->job))
			store_deleted_forget(s, rows[0].uuid);
	}
	sql_write(&s->q, "DELETE FROM restoring WHERE job=? AND vm=?", "ss", c->job, rows[0].vm);
	return true;
}

void store_apply_restore_end(struct store *s, const struct command_restore_end *c, struct store_result *r)
{
	struct store_job job;

	if (store_job(s, c->job, &job) && job.state <= JOB_RUNNING && !is_of_other_job(s, c->job))
		return;
	for (size_t i = 0; i < VOLUMES_MAX && r->code == 0 && end_one(s, c, r);)
		i++;
}

/* ---- giving up ---- */

static const struct message_field unlock_fields[] = {MESSAGE_FIELD(struct command_restore_unlock, STR, volume)};
const struct message_type command_restore_unlock_type = {COMMAND_RESTORE_UNLOCK, "command_restore_unlock",
							 sizeof(struct command_restore_unlock),
							 ARRAY_LEN(unlock_fields), unlock_fields};

void store_apply_restore_unlock(struct store *s, const struct command_restore_unlock *c, struct store_result *r)
{
	struct store_volume v;

	if (!store_volume_must_find(s, c->volume, &v, r))
		return;
	if (store_volume_is_fetching(&v)) {
		store_fetch_set(s, &v, FETCH_ABANDONED);
		store_event_add(s, "volume", v.name, "unlocked by %s; what was not restored reads as zeroes", s->actor);
		return;
	}
	if (!store_volume_is_restoring(&v) || v.fetch == FETCH_PREPARING)
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is not locked by a restore", v.name);
	else if (is_busy(s, v.id))
		store_refuse(r, PROTO_E_CONFLICT, "volume '%s' is being restored; cancel the job first (kedge job ls)",
			     v.name);
	else if (store_site_role(s, v.vm) != SITE_ACTIVE)
		store_refuse(r, PROTO_E_CONFLICT,
			     "volume '%s' belongs to a standby; delete VM '%s' first, which keeps its volumes", v.name,
			     v.vm);
	if (r->code)
		return;
	sql_write(&s->q, "UPDATE sources SET filled=1 WHERE volume=?", "s", v.id);
	store_event_add(s, "volume", v.name, "unlocked by %s; it may hold parts of two points", s->actor);
}
