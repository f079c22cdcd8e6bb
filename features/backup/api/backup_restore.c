/* SPDX-License-Identifier: Apache-2.0
 * The methods that create a VM or a volume from a restore point, and that clone a VM. */
#include "features/backup/api/backups.h"

#include "agent/api/requests/freeze_params.h"
#include "agent/api/requests/scope.h"
#include "base/derive.h"
#include "features/backup/backup.h"
#include "store/vms/deleted.h"

#include <stdio.h>
#include <string.h>

/* clang-format off */
#define ENCRYPTED_PARAM \
	{"encrypted", PARAM_BOOLEAN, .help = "whether the new volumes are encrypted; if omitted, each is if its source is, or all new volumes are"}
/* clang-format on */

const struct param params_backup_restore[] = {
	POINT_PARAMS,
	{"as", PARAM_STRING, .help = "create a stopped copy with this name and a new identity"},
	{"disk", PARAM_STRING, .help = "restore only the disk with this name, as the volume `as`",
	 .level = FEATURE_DISK_RESTORE},
	{"network", PARAM_STRING, .help = "connect every NIC to this network; none removes the NICs"},
	ENCRYPTED_PARAM,
	{"vm", PARAM_STRING,
	 .help = "the VM's name from backup.points, if another cluster's repository has a former one"},
	{"ignore_policies", PARAM_BOOLEAN, .help = "restore even if a policy denies it; requires an admin"},
	{"instant", PARAM_BOOLEAN, .help = "use the VM or volume at once, while its data is being restored"},
	{0},
};

const struct param params_backup_clone[] = {
	{"name", PARAM_STRING, "the VM", .required = true},
	{"as", PARAM_STRING, "the name of the copy, which is stopped and has a new identity", .required = true},
	{"network", PARAM_STRING, .help = "connect every NIC to this network; none removes the NICs"},
	FREEZE_PARAMS,
	ENCRYPTED_PARAM,
	{0},
};

static int read_encryption(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	bool encrypts;

	if (!unpack_bool(unpack_key(params, "encrypted"), &encrypts))
		return 0;
	if (encrypts && !store_encryption_is_active(api->store))
		return err_set(
			e, PROTO_E_CONFLICT,
			"encrypted volumes require an active encryption-policy (kedge encryption enable --help)");
	ret->encryption = encrypts ? BACKUP_ENCRYPT : BACKUP_DECRYPT;
	return 0;
}

static int plan_volume(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	const char *name = ret->name[0] ? ret->name : subject_bare_name(ret->source.vm);
	struct store_volume v;

	if (subject_kind(ret->source.key.uuid) > SUBJECT_VOLUME)
		return err_set(e, PROTO_E_INVALID, "only kedge site rebuild restores %s", ret->source.vm);
	if (store_volume(api->store, name, &v) ||
	    (!ret->name[0] && subject_named(api->store, api->node, ret->source.vm, &(struct backup_source){0})))
		return err_set(e, PROTO_E_EXISTS, "volume '%s' already exists; choose another name with --as", name);
	return read_encryption(api, params, ret, e);
}

/* Fails if the name of a copy is taken, or is too long to derive its volumes' names from. An attached volume may get
 * the shorter name BACKUP_ATTACHED_DISK. If the original VM is gone, only the job can find out its disks' names. */
static int check_copy_name(struct api *api, const struct backup_job *job, struct err *e)
{
	const struct store_vm *vm = node_find_vm(api->node, job->source.vm);
	char volume[NAME_BYTES_MAX];
	struct store_volume taken;
	size_t n = 0, longest = 1;
	const struct store_volume *disks =
		vm && strcmp(vm->spec.uuid, job->source.key.uuid) == 0 ? node_disks(api->node, vm, &n) : NULL;

	if (node_find_vm(api->node, job->name))
		return err_set(e, PROTO_E_EXISTS, "VM '%s' already exists; choose another name", job->name);
	for (size_t i = 0; i < n; i++) {
		const char *dot = strrchr(disks[i].name, '.'), *disk = dot ? dot + 1 : disks[i].name;
		bool is_own = name_of_disk(job->source.vm, disk, volume) && strcmp(volume, disks[i].name) == 0;
		size_t length =
			strnlen(disk, is_own ? NAME_BYTES_MAX : (size_t)snprintf(NULL, 0, BACKUP_ATTACHED_DISK, i));

		longest = length > longest ? length : longest;
		if (is_own && name_of_disk(job->name, disk, volume) && store_volume(api->store, volume, &taken))
			return err_set(e, PROTO_E_EXISTS, "volume '%s' already exists; choose another name", volume);
	}
	if (strlen(job->name) + longest + sizeof "." <= NAME_BYTES_MAX)
		return 0;
	return err_set(e, PROTO_E_INVALID, "VM '%s': the name is too long for its volumes; use at most %zu characters",
		       job->name, NAME_BYTES_MAX - sizeof "." - longest);
}

/* Fails if `kedge vm undelete` can still bring back the VM of @source. Its disks have newer data than any backup. */
static int check_cannot_undelete(struct api *api, const struct backup_source *source, struct err *e)
{
	struct deleted_vm vm;

	if (!store_deleted_vm(api->store, source->key.uuid, &vm) || store_deleted_check(api->store, &vm, NULL) < 0)
		return 0;
	(void)err_set(e, PROTO_E_EXISTS, "the disks of the deleted VM still exist, with its newest data");
	return err_suggest(e, PROTO_E_EXISTS, "vm.undelete", vm.spec.name,
			   "; run `kedge vm undelete %s`, or restore a copy with --as NAME", vm.spec.name);
}

bool backup_wants_instant(const struct msgpack_object *params)
{
	bool wants = false;

	(void)unpack_bool(unpack_key(params, "instant"), &wants);
	return wants;
}

static bool creates_vm(const struct backup_job *job)
{
	return subject_kind(job->source.key.uuid) == SUBJECT_VM && !job->disk[0];
}

/* Reads the parameters `as`, `network` and `disk`. The last turns the restore of a VM into that of a volume. */
static int read_choices(const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	if (backup_read_name(params, "as", ret->name, sizeof ret->name, e) < 0 ||
	    backup_read_name(params, "network", ret->network, sizeof ret->network, e) < 0 ||
	    backup_read_name(params, "disk", ret->disk, sizeof ret->disk, e) < 0)
		return e->code;
	if (!ret->disk[0])
		return 0;
	if (subject_kind(ret->source.key.uuid) != SUBJECT_VM)
		return err_set(e, PROTO_E_INVALID, "%s is not a VM; omit --disk", ret->source.vm);
	if (ret->network[0])
		return err_set(e, PROTO_E_INVALID, "--disk creates a volume, which has no NICs; omit --network");
	if (ret->name[0])
		return 0;
	return err_set(
		e, PROTO_E_INVALID,
		"name the new volume with --as NAME, or overwrite the disk with `kedge snapshot rollback %s %.12s "
		"--disk %s`",
		ret->source.vm, ret->point, ret->disk);
}

static int plan_instant(struct api *api, struct backup_job *ret, struct err *e)
{
	if (store_target_is_builtin(ret->source.key.target))
		return err_set(
			e, PROTO_E_INVALID,
			"--instant cannot use a built-in snapshot; omit it, or choose a backup with --target NAME");
	if (!creates_vm(ret) && store_level(api->store) < FEATURE_DISK_RESTORE)
		return err_set(e, PROTO_E_INVALID,
			       "--instant restores only VMs until the upgrade is complete; omit it");
	if (creates_vm(ret) && ret->name[0] && strcmp(ret->network, BACKUP_NO_NETWORK) != 0 &&
	    store_has_isolated(api->store, ret->source.vm, ret->source.key.uuid))
		return err_set(
			e, PROTO_E_CONFLICT,
			"the original is isolated, but --instant would start a copy that is not; add --network none");
	ret->instant = BACKUP_INSTANT_START;
	return 0;
}

static int plan_restore(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	if (backup_read_point(api, params, ret, e) < 0 || read_choices(params, ret, e) < 0)
		return e->code;
	ret->is_restricted = !authorize(api->caller, VERB_ADMINISTER, "node", NULL);
	(void)unpack_bool(unpack_key(params, "ignore_policies"), &ret->ignores_policies);
	if (ret->ignores_policies && ret->is_restricted)
		return err_set(e, PROTO_E_DENIED, "only an admin of the whole cluster can ignore policies");
	if (backup_wants_instant(params) && plan_instant(api, ret, e) < 0)
		return e->code;
	if (!creates_vm(ret))
		return plan_volume(api, params, ret, e);
	if (ret->name[0] && check_copy_name(api, ret, e) < 0)
		return e->code;
	if (!ret->name[0] && node_find_vm(api->node, ret->source.vm))
		return err_set(e, PROTO_E_EXISTS,
			       "VM '%s' already exists; restore a copy with --as NAME, or overwrite its disks with "
			       "`kedge snapshot rollback`",
			       ret->source.vm);
	if (!ret->name[0] && check_cannot_undelete(api, &ret->source, e) < 0)
		return e->code;
	return read_encryption(api, params, ret, e);
}

int method_backup_restore(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, BACKUP_JOB_RESTORE, plan_restore, c, e);
}

static int plan_clone(struct api *api, const struct msgpack_object *params, struct backup_job *ret, struct err *e)
{
	if (backup_read_vm(api, params, ret, e) < 0 ||
	    backup_read_name(params, "as", ret->name, sizeof ret->name, e) < 0 ||
	    backup_read_name(params, "network", ret->network, sizeof ret->network, e) < 0 ||
	    freeze_params_read(params, &ret->freeze, &ret->is_crash_consistent, e) < 0)
		return e->code;
	if (!ret->name[0])
		return err_set(e, PROTO_E_INVALID, "the name of the copy is missing");
	if (check_copy_name(api, ret, e) < 0)
		return e->code;
	text_fit(ret->source.key.target, sizeof ret->source.key.target, BUILTIN_TARGET);
	return read_encryption(api, params, ret, e);
}

int method_backup_clone(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	return backup_create_job(api, params, BACKUP_JOB_CLONE, plan_clone, c, e);
}
