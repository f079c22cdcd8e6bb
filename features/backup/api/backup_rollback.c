/* SPDX-License-Identifier: Apache-2.0
 * The method that starts the rollback of a VM's disks to a restore point, and its checks. */
#include "features/backup/api/backups.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"
#include "features/backup/subject.h"

#include <string.h>

const struct param params_backup_rollback[] = {
	POINT_PARAMS,
	{"disk", PARAM_STRING, .help = "roll back only the disk with this name", .level = FEATURE_DISK_RESTORE},
	{"accept_data_loss", PARAM_BOOLEAN, .help = "do not save the current content as a snapshot first"},
	{"dry_run", PARAM_BOOLEAN, .help = "only check that the point fits the VM, which may still be running"},
	{"instant", PARAM_BOOLEAN, .help = "start the VM at once on new disks, and keep the former ones as volumes"},
	{0},
};

/* Reads the parameter `instant`, which requires a backup target and excludes `accept_data_loss`. */
static int read_instant(const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	if (!backup_wants_instant(params))
		return 0;
	if (store_target_is_builtin(ret->source.key.target))
		return err_set(
			e, PROTO_E_INVALID,
			"--instant cannot use a built-in snapshot; omit it, or choose a backup with --target NAME");
	if (ret->accept_loss)
		return err_set(e, PROTO_E_INVALID, "--instant excludes --accept-data-loss; omit one of them");
	ret->instant = BACKUP_INSTANT_START;
	return 0;
}

/* Fills in the spec of a rollback, and checks that its restore point is of an existing VM. The VM may be running. */
static int read_rollback(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	const char *name = ret->source.vm;
	const struct store_vm *vm;

	if (backup_read_point(api, params, ret, e) < 0 ||
	    backup_read_name(params, "disk", ret->disk, sizeof ret->disk, e) < 0)
		return e->code;
	(void)unpack_bool(unpack_key(params, "accept_data_loss"), &ret->accept_loss);
	if (subject_kind(ret->source.key.uuid) == SUBJECT_VOLUME)
		return err_set(e, PROTO_E_NOT_FOUND,
			       "%s is not a VM; restore a copy next to it with `kedge restore %s@%.12s --as NAME`",
			       name, name, ret->point);
	vm = node_find_vm(api->node, name);
	if (!vm)
		return err_set(
			e, PROTO_E_NOT_FOUND,
			"VM '%s' not found; use `kedge vm undelete` if its disks remain, or else `kedge restore %s`",
			name, name);
	if (backup_check_condition(api, vm, "roll it back", e) < 0)
		return e->code;
	if (strcmp(vm->spec.uuid, ret->source.key.uuid) != 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "the point is of an earlier VM named '%s'; restore it with `kedge restore --as NAME`",
			       name);
	return read_instant(params, ret, e);
}

static bool is_dry_run(const struct msgpack_object *params)
{
	bool dry_run = false;

	(void)unpack_bool(unpack_key(params, "dry_run"), &dry_run);
	return dry_run;
}

void method_backup_check_rollback(struct api *api, struct request *r)
{
	const struct principal *caller = api->caller;
	struct backup_job job = {0};
	struct consensus_view raft;
	char id[NAME_BYTES_MAX];
	int rc;

	api->caller = &r->who;
	rc = read_rollback(api, r->params, &job, &(struct err){0});
	api->caller = caller;
	jobs_derive_id(r->params, id);
	consensus_view(api->consensus, &raft);
	if (rc < 0 || store_job(api->store, id, &(struct store_job){0}))
		ctl_answer(r, 0, "", NULL);
	else
		backups_check_rollback(backup_state(api)->backups, r, &job, raft.leader ? raft.last_index : 0,
				       is_dry_run(r->params));
}

static int check_stopped(const struct store_vm *vm, struct err *e)
{
	const char *name = vm->spec.name;

	if (vm->owner && !vm->spec.run)
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is still shutting down; repeat the command in a moment",
			       name);
	if (vm->spec.run)
		return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "VM '%s' must be stopped for a rollback", name),
				   "vm.stop", name, ": kedge vm stop %s", name);
	return 0;
}

/* Fills in the spec of a real rollback, whose VM must be stopped. A request with `dry_run` gets here only if the
 * contacted node could not answer it, and is refused. */
static int plan_rollback(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	if (read_rollback(api, params, ret, e) < 0)
		return e->code;
	if (is_dry_run(params))
		return err_set(e, PROTO_E_CONFLICT, "VM '%s': the node was not ready to check the point; try again",
			       ret->source.vm);
	return check_stopped(node_find_vm(api->node, ret->source.vm), e);
}

int method_backup_rollback(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	int rc = backup_create_job(api, params, BACKUP_JOB_ROLLBACK, c->effects ? read_rollback : plan_rollback, c, e);
	struct backup_job job = {0};
	struct store_repository row;

	if (rc < 0 || !c->effects || read_rollback(api, params, &job, e) < 0)
		return rc;
	if (check_stopped(node_find_vm(api->node, job.source.vm), NULL) < 0)
		effect_add(c->effects, EFFECT_BLOCKED, "vm", job.source.vm, "must be stopped first");
	if (job.instant)
		rc = backup_preview_replacements(api, &job, c, e);
	else if (job.disk[0])
		effect_add(c->effects, EFFECT_REPLACE, "vm", job.source.vm,
			   "has its disk %s overwritten; the content is saved first", job.disk);
	else
		effect_add(c->effects, job.accept_loss ? EFFECT_ERASE : EFFECT_REPLACE, "vm", job.source.vm,
			   "has its disks overwritten; their content %s",
			   job.accept_loss ? "may be lost, and sectors that the point lacks become zeroes"
					   : "is saved first");
	if (strcmp(job.source.cluster, api->cluster) == 0 && store_repository(api->store, &job.source.key, &row) &&
	    row.damage[0])
		effect_add(c->effects, EFFECT_WARNING, "vm", job.source.vm,
			   "has damaged backups on %s, so the rollback may fail: %s", row.key.target, row.damage);
	return rc;
}
