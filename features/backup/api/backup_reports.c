/* SPDX-License-Identifier: Apache-2.0
 * The internal methods with which nodes ask the leader to log the results of their backups and restores. A node sends
 * encoded commands, and the leader accepts only the types that type_of() lists. */
#include "features/backup/api/backups.h"

#include "agent/api/apply/apply.h"
#include "agent/api/kinds.h"
#include "features/backup/internal.h"
#include "store/backups/backup_watch.h"
#include "store/backups/restore.h"
#include "store/backups/verified.h"
#include "store/volumes/fetch.h"
#include "store/vms/rename.h"
#include "store/backups/site_notes.h"
#include "store/backups/site_report.h"

#include <stdlib.h>
#include <string.h>

/* Returns the type of the first command in @encoded, or NULL if a node may not report such a command. */
static const struct message_type *type_of(const struct message_bin *encoded)
{
	static const struct message_type *const types[] = {
		&command_backup_claim_type,    &command_backup_commit_type, &command_backup_note_type,
		&command_backup_handoff_type,  &command_restore_begin_type, &command_restore_filled_type,
		&command_restore_source_type,  &command_restore_end_type,   &command_job_create_type,
		&command_job_update_type,      &command_image_held_type,    &command_vm_want_type,
		&command_site_put_type,        &command_site_ask_type,      &command_site_drop_type,
		&command_snapshot_copies_type, &command_resource_put_type,  &command_resource_expect_type,
		&command_resource_own_type,    &command_project_enter_type, &command_image_add_type,
		&command_image_uefi_type,      &command_backup_watch_type,  &command_site_report_type,
		&command_resource_delete_type, &command_resource_edit_type, &command_project_move_type,
		&command_volume_delete_type,   &command_volume_rename_type, &command_spec_type,
		&command_restore_fetched_type, &command_backup_slices_type, &command_vm_delete_type};
	uint32_t id;

	for (size_t i = 0; i < ARRAY_LEN(types) && message_id(encoded->p, encoded->n, &id) == 0; i++)
		if (types[i]->id == id)
			return types[i];
	return NULL;
}

/* Sets the limit of the object's kind in @put, and returns whether a node may store that object. Only rebuilds and
 * recovery plans store objects in this way. */
static bool complete_put(struct command_resource_put *put)
{
	const struct kind_ops *ops = kind_ops_named(put->key.kind);

	put->limit = ops ? ops->limit : 0;
	if (strcmp(put->key.kind, SITE_NOTE_KIND) == 0 || strcmp(put->key.kind, ISOLATION_KIND) == 0)
		return true;
	return ops && !ops->plan;
}

/* Validates a node's encoded @commands, and adds them to @c. Each is decoded and encoded again, because a logged
 * command that the nodes cannot decode would stop them. */
static int add_commands(const struct msgpack_object *commands, struct change *c, struct err *e)
{
	struct message_bin rest;
	bool is_valid = unpack_bin(commands, &rest.p, &rest.n);

	while (is_valid && rest.n > 0) {
		const struct message_type *type = type_of(&rest);
		void *body = xcalloc(1, type ? type->size : 1);
		size_t used = 0;

		is_valid = type && message_decode_whole(type, rest.p, rest.n, body, &used) == 0;
		if (is_valid && type == &command_resource_put_type)
			is_valid = complete_put(body);
		if (is_valid)
			change_add(c, type, body);
		rest = (struct message_bin){rest.p + used, rest.n - used};
		free(body);
	}
	return is_valid ? 0 : err_set(e, PROTO_E_INVALID, "the leader does not support this report of a backup");
}

int method_backup_report(struct api *, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return add_commands(unpack_key(params, "commands"), c, e);
}

struct backup_applied {
	uint64_t index;
};

#define S struct backup_applied
static const struct result_key backup_applied_keys[] = {
	{"index", RESULT_INTEGER, FROM(index), .help = "of the applied state"},
	{0},
};
#undef S
const struct result backup_applied_result = {"BackupApplied", backup_applied_keys};

int method_backup_applied(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &backup_applied_result, &(struct backup_applied){store_applied(api->store)});
	return 0;
}

int method_backup_apply(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	(void)unpack_str(unpack_key(params, "into"), c->project, sizeof c->project);
	c->skips_policies = true;
	if (!c->applying && add_commands(unpack_key(params, "commands"), c, e) < 0)
		return e->code;
	return apply_documents(api, params, c, e);
}

/* Returns whether the restored VM may use the existing volume @v as its @disk. A standby (a request with `put`) may
 * reuse a volume that a standby has detached. A rebuild may attach a volume that it has just restored. */
static bool may_adopt(struct store *store, const struct msgpack_object *params, const struct msgpack_object *disk,
		      const struct store_volume *v)
{
	if (unpack_key(params, "put"))
		return store_site_note(store, NOTE_LEFTOVER, v->id, &(struct site_note){0});
	return unpack_key(disk, "is_restored") && strcmp(v->format, BACKUP_SOURCE_FORMAT) == 0 && !v->filling;
}

/* Fails if the volume for @disk exists but @vm must not take it over, or if it should have been restored already but is
 * missing. @remedy ends the error message for an existing volume. */
static int check_disk(struct api *api, const struct msgpack_object *params, const char *vm,
		      const struct msgpack_object *disk, const char *remedy, struct err *e)
{
	char name[NAME_BYTES_MAX];
	struct store_volume volume;

	apply_disk_volume(vm, disk, name);
	if (!store_volume(api->store, name, &volume))
		return unpack_key(disk, "is_restored")
			       ? err_set(e, PROTO_E_NOT_FOUND, "its volume '%s' was not restored", name)
			       : 0;
	if (volume.deleting)
		return err_set(e, PROTO_E_EXISTS, "volume '%s' is still being deleted; try again when that is complete",
			       name);
	if (strcmp(volume.vm, vm) == 0 || may_adopt(api->store, params, disk, &volume))
		return 0;
	if (skipped_volume(api->store, &volume))
		return err_set(e, PROTO_E_EXISTS,
			       "volume '%s' already exists, and backups leave it out; to keep its content, restore a "
			       "copy with --as NAME and attach it",
			       name);
	return err_set(e, PROTO_E_EXISTS, "volume '%s' already exists, and may have newer data; %s", name, remedy);
}

int backup_begin_definition(struct api *api, const struct msgpack_object *params, const char *name, bool is_new,
			    struct change *c, struct err *e)
{
	const struct msgpack_object *disks = unpack_key(unpack_at(unpack_key(params, "documents"), 0), "disks");
	const char *remedy =
		unpack_key(params, "put") ? "back it up before you free its name" : "restore a copy with --as NAME";
	struct store_vm vm;

	if (is_new && store_vm(api->store, name, &vm))
		return err_set(e, PROTO_E_EXISTS, "VM '%s' already exists; %s", name,
			       unpack_key(params, "put") ? "rename it with `kedge vm rename`" : remedy);
	for (size_t i = 0; i < unpack_count(disks); i++)
		if (check_disk(api, params, name, unpack_at(disks, i), remedy, e) < 0)
			return e->code;
	return add_commands(unpack_key(params, "commands"), c, e);
}

/* Returns whether the job @id may define a VM that a policy denies: a drill, or a restore that ignores policies. */
static bool skips_policies(struct store *store, const char *id)
{
	struct backup_job spec;
	struct store_job job;

	return store_job(store, id, &job) && (strcmp(job.kind, BACKUP_JOB_DRILL) == 0 ||
					      (backup_job_load(store, id, &spec) && spec.ignores_policies));
}

/* Adds the commands that isolate @vm, if the request has a saved `isolation`. The saved status loses its snapshot, job
 * and confirmation, which belonged to the lost site. */
static void add_isolation(const struct msgpack_object *params, const char *vm, struct change *c)
{
	struct command_resource_put put = {resource_key(ISOLATION_KIND, vm), .project = PROJECT_DEFAULT};
	struct message_bin saved;
	struct buf status = {0};
	struct pack p = {.out = &status};
	struct unpack u = {0};

	if (!unpack_bin(unpack_key(params, "isolation"), &saved.p, &saved.n))
		return;
	pack_map(&p);
	if (saved.n <= RESOURCE_STATUS_BYTES_MAX && unpack_open(&u, saved.p, saved.n) == 0)
		definition_copy(u.root, " snapshot job confirmed ", &p);
	pack_end(&p);
	change_add(c, &command_resource_put_type, &put);
	change_add(c, &command_resource_own_type,
		   &(struct command_resource_own){put.key, .status = {status.data, status.len}});
	unpack_free(&u);
	buf_free(&status);
}

int method_backup_define(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct store_restoring rows[VM_DISKS_MAX];
	struct command_restore_begin begin;
	struct message_bin encoded;
	int rc = 0;

	if (unpack_key(params, "replace"))
		return backup_add_replacements(api, params, c, e);
	if (!unpack_bin(unpack_key(params, "begin"), &encoded.p, &encoded.n) ||
	    message_decode(&command_restore_begin_type, encoded.p, encoded.n, &begin, NULL) < 0)
		return err_set(e, PROTO_E_INVALID, "malformed restore request");
	if (store_restoring(api->store, begin.job, rows) > 0) /* the request was repeated */
		return method_backup_applied(api, params, &(struct pack){.out = &c->result}, e);
	(void)store_project_of(api->store, "job", begin.job, c->project);
	c->skips_policies = skips_policies(api->store, begin.job);
	(void)unpack_u64(unpack_key(params, "preferred_nodes"), &c->preferred_nodes);
	if (!c->applying)
		rc = backup_begin_definition(api, params, begin.vm, true, c, e);
	if (rc == 0)
		rc = apply_documents(api, params, c, e);
	if (rc != 0)
		return rc;
	add_isolation(params, begin.vm, c);
	change_add(c, &command_restore_begin_type, &begin);
	if (unpack_key(params, "source") && add_commands(unpack_key(params, "source"), c, e) < 0)
		return e->code;
	if (backup_wants_instant(params)) {
		struct command_restore_fetch fetch = {0};

		memcpy(fetch.job, begin.job, sizeof fetch.job);
		change_add(c, &command_restore_fetch_type, &fetch);
	}
	return 0;
}
