/* SPDX-License-Identifier: Apache-2.0
 * Exchanges the disks of a stopped VM for volumes that are being restored. The disks are neither locked nor changed, so
 * a failure loses nothing. As with a successor, the two volumes exchange their names, and so all that is stored by
 * name. They also exchange their origins, so that backups and other sites see the same disk as before. */
#include "store/volumes/replacement.h"

#include "store/internal.h"
#include "store/vms/condition.h"
#include "store/volumes/fetch.h"
#include "store/volumes/rewinds.h"
#include "store/volumes/successor.h"

#include <errno.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(struct command_restore_replace, kind, field)
static const struct message_field fields[] = {F(STR, job), F(U32, attempt), F(STR, name), F(STR, original),
					      F(U32, disk)};
const struct message_type command_restore_replace_type = {COMMAND_RESTORE_REPLACE, "command_restore_replace",
							  sizeof(struct command_restore_replace), ARRAY_LEN(fields),
							  fields};

void store_apply_restore_replace(struct store *s, const struct command_restore_replace *c, struct store_result *r)
{
	struct store_volume v, original;
	struct store_resource row;
	struct store_job job;

	if (s->level < FEATURE_REPLACED_DISKS || !store_volume(s, c->name, &v) ||
	    !store_resource(s, "volume", v.name, &row) || row.uid != s->entry.index || c->disk >= VM_DISKS_MAX ||
	    !store_volume_by_id(s, c->original, &original))
		store_refuse(r, PROTO_E_INVALID, "only a new volume can replace a disk");
	else if (!store_job(s, c->job, &job) || job.state != JOB_RUNNING || job.attempt != c->attempt)
		store_refuse(r, PROTO_E_CONFLICT, "job '%s': attempt %u was superseded", c->job, c->attempt);
	else
		store_lock_volume(s, v.id, NULL, r);
	if (r->code)
		return;
	sql_write(&s->q, "UPDATE sources SET image=? WHERE volume=?", "ss", original.image, v.id);
	sql_write(&s->q, "INSERT INTO restoring VALUES(?,?,?,'',?,1,0)", "ssus", v.id, c->job, (uint64_t)c->disk,
		  original.id);
}

struct pair {
	struct store_volume disk, replacement;
	struct store_vm vm;
};

static bool is_busy(struct store *s, const struct store_volume *disk)
{
	return store_volume_has_restore(s, disk->id) || (disk->filling && !store_volume_is_restoring(disk));
}

static int find_pair(struct store *s, const struct store_restoring *row, struct pair *ret, struct err *e)
{
	const struct store_volume *disk = &ret->disk, *replacement = &ret->replacement;

	if (!store_volume_by_id(s, row->volume, &ret->replacement) || replacement->deleting || replacement->vm[0])
		return err_set(e, -EINVAL, "a new volume was deleted or attached");
	if (!store_volume_by_id(s, row->uuid, &ret->disk) || store_volume_condition(s, disk) != VOLUME_IS_DISK ||
	    !store_vm(s, disk->vm, &ret->vm) || ret->vm.deleting || store_site_role(s, disk->vm) != SITE_ACTIVE)
		return err_set(e, -EINVAL, "the VM was deleted, or a disk was detached");
	if (ret->vm.owner || ret->vm.spec.run)
		return err_set(e, -EINVAL, "the VM was started; stop it and repeat the command");
	if (disk->size > replacement->size || disk->grow_to > replacement->size || is_busy(s, disk))
		return err_set(e, -EINVAL, "volume '%s' is being initialized, restored or enlarged; try again later",
			       disk->name);
	return 0;
}

int store_check_replacements(struct store *s, const char *job, struct err *e)
{
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(s, job, rows);
	char vm[NAME_BYTES_MAX] = "";
	struct pair p;

	for (size_t i = 0; i < n && store_is_replacement(&rows[i]); i++) {
		if (find_pair(s, &rows[i], &p, e) < 0)
			return -EINVAL;
		if (i > 0 && strcmp(vm, p.disk.vm) != 0)
			return err_set(e, -EINVAL, "volume '%s' was attached to another VM", p.disk.name);
		memcpy(vm, p.disk.vm, sizeof vm);
	}
	return 0;
}

static void exchange_origins(struct store *s, const struct pair *p)
{
	char origin[VOLUME_NAME_ID];

	store_volume_origin(s, p->disk.id, origin);
	sql_write(&s->q, "REPLACE INTO origins VALUES(?,?,0)", "ss", p->disk.id, p->replacement.id);
	sql_write(&s->q, "REPLACE INTO origins VALUES(?,?,0)", "ss", p->replacement.id, origin);
}

static void exchange(struct store *s, struct pair *p)
{
	exchange_origins(s, p);
	sql_write(&s->q, "UPDATE restored_copies SET volume=? WHERE volume=?", "ss", p->replacement.id, p->disk.id);
	/* Postpone the former disk's first backup as a volume, which would compete with the restore for the link. */
	store_copy_note(s, p->disk.id);
	sql_write(&s->q, "REPLACE INTO idle VALUES(?,?)", "su", p->disk.id, p->vm.since);
	sql_write(&s->q, "UPDATE restoring SET vm=?, uuid=?, start=1 WHERE volume=?", "sss", p->vm.spec.name,
		  p->vm.spec.uuid, p->replacement.id);
	store_event_add(s, "volume", p->disk.name, "replaced from a backup; volume %s has its former content",
			p->replacement.name);
	store_volume_exchange(s, &p->disk, &p->replacement);
}

void store_exchange_replacements(struct store *s, const char *job, struct store_result *r)
{
	struct store_restoring rows[VM_DISKS_MAX];
	size_t n = store_restoring(s, job, rows);
	struct err e = {0};
	int rc = store_check_replacements(s, job, &e);

	for (size_t i = 0; rc == 0 && i < n && store_is_replacement(&rows[i]); i++) {
		struct pair p;

		rc = find_pair(s, &rows[i], &p, &e);
		if (rc == 0)
			exchange(s, &p);
	}
	if (rc < 0)
		store_refuse(r, PROTO_E_INVALID, "%s", e.text);
}
