/* SPDX-License-Identifier: Apache-2.0
 * The two entries of an import whose job writes straight into volumes. The first creates the VMs, with their disks
 * locked as for a restore, so that the store deletes them if the job fails. The second unlocks them, and completes both
 * the job and the import. */
#include "features/builds/api/feature.h"

#include "agent/api/apply/apply.h"
#include "agent/api/apply/apply_place.h"
#include "store/backups/restore.h"

#include <string.h>

static int find_attempt(struct api *api, const struct msgpack_object *params, struct store_job *ret,
			struct import_spec *ret_import, struct err *e)
{
	char id[NAME_BYTES_MAX] = "";
	uint64_t attempt = 0;

	(void)unpack_str(unpack_key(params, "name"), id, sizeof id);
	(void)unpack_u64(unpack_key(params, "attempt"), &attempt);
	if (!store_job(api->store, id, ret) || ret->state != JOB_RUNNING || ret->attempt != attempt ||
	    !imports_load(api, ret, ret_import))
		return err_set(e, PROTO_E_CONFLICT, "the import was changed or cancelled");
	return 0;
}

/* A lock lets the job overwrite a volume, and the plan comes from untrusted input. */
static int check_new(struct api *api, const struct change *c, struct err *e)
{
	struct command_disk disk;

	for (size_t at = 0; apply_next_body(c, &command_disk_type, &at, &disk);)
		if (store_volume(api->store, disk.volume, &(struct store_volume){0}))
			return err_set(e, PROTO_E_EXISTS, "volume '%s' already exists; give the import another name",
				       disk.volume);
	return 0;
}

static bool is_primary_of_all(const struct change *c, node_id_t node)
{
	struct command_volume_create volume;

	for (size_t at = 0; apply_next_body(c, &command_volume_create_type, &at, &volume);)
		if (volume.nodes[0] != node)
			return false;
	return true;
}

struct placement_row {
	bool is_elsewhere, is_encrypted;
};

#define S struct placement_row
static const struct result_key placement_keys[] = {
	{"elsewhere", RESULT_BOOLEAN | OR_ABSENT, FROM(is_elsewhere), .help = "the job's node cannot be the primary"},
	{"encrypted", RESULT_BOOLEAN, FROM(is_encrypted), WHEN(is_elsewhere)},
	{0},
};
#undef S
const struct result import_placement_result = {"ImportPlacement", placement_keys};

/* Creates nothing. */
static void answer_elsewhere(struct change *c)
{
	bool is_encrypted =
		apply_next_body(c, &command_volume_encrypt_type, &(size_t){0}, &(struct command_volume_encrypt){0});

	change_free(c);
	result_encode(&import_placement_result, &(struct placement_row){true, is_encrypted}, &c->result);
}

static void lock_disks(const struct store_job *job, const struct msgpack_object *documents, bool starts,
		       struct change *c)
{
	for (size_t i = 0; i < unpack_count(documents); i++) {
		struct command_restore_begin begin = {.attempt = job->attempt, .is_new = true, .start = starts};

		memcpy(begin.job, job->id, sizeof begin.job);
		(void)unpack_str(unpack_key(unpack_at(documents, i), "name"), begin.vm, sizeof begin.vm);
		change_add(c, &command_restore_begin_type, &begin);
	}
}

int method_import_begin(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	static usec_t report_deadline;
	const struct msgpack_object *plan = unpack_key(params, "plan");
	struct store_restoring rows[VM_DISKS_MAX];
	struct import_spec import = {0};
	struct store_job job = {0};

	if (find_attempt(api, params, &job, &import, e) < 0)
		return e->code;
	if (!plan) {
		(void)imports_discard(api, job.id, c);
		return 0;
	}
	if (store_restoring(api->store, job.id, rows) > 0) /* the request was repeated */
		return 0;
	if (place_awaits_node(api, &report_deadline)) /* else placement passes over a node that has just started */
		return err_set(e, PROTO_E_UNREACHABLE, "a node has not reported its storage yet");
	c->preferred_nodes = node_set_of(job.node);
	if (imports_apply(api, &import, plan, c, e) < 0 || check_new(api, c, e) < 0)
		return e->code;
	buf_free(&c->result); /* that of the apply */
	if (is_primary_of_all(c, job.node))
		lock_disks(&job, unpack_key(plan, "documents"), import.run, c);
	else
		answer_elsewhere(c);
	return 0;
}

int import_find_volume(struct store *store, const struct store_restoring *row, struct store_volume *ret, struct err *e)
{
	if (store_volume_by_id(store, row->volume, ret) && !ret->deleting && strcmp(ret->vm, row->vm) == 0)
		return 0;
	return err_set(e, -EINVAL, "VM '%s' was deleted during the import, or a disk was detached", row->vm);
}

static int unlock_disks(struct api *api, const struct store_job *job, struct change *c, struct err *e)
{
	struct command_restore_filled filled = {.attempt = job->attempt, .primary_since = IMPORT_FIRST_EPOCH};
	struct store_restoring rows[VM_DISKS_MAX];
	char vm[NAME_BYTES_MAX] = "";
	struct store_volume v;

	memcpy(filled.job, job->id, sizeof filled.job);
	for (size_t n; (n = store_restoring_after(api->store, job->id, vm, rows)) > 0;) {
		memcpy(vm, rows[0].vm, sizeof vm);
		for (size_t i = 0; i < n; i++) {
			if (import_find_volume(api->store, &rows[i], &v, e) < 0)
				return err_wrap(e, PROTO_E_CONFLICT, "complete the import");
			memcpy(filled.volume, v.id, sizeof filled.volume);
			change_add(c, &command_restore_filled_type, &filled);
		}
	}
	return 0;
}

int method_import_end(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_put put = {.key.kind = BUILD_PLAN_KIND, .project = PROJECT_DEFAULT};
	struct command_job_update update = {.action = JOB_SUCCEED};
	struct command_restore_end end = {.keep = true};
	struct import_spec import = {0};
	struct store_job job = {0};

	if (find_attempt(api, params, &job, &import, e) < 0 || unlock_disks(api, &job, c, e) < 0)
		return e->code;
	memcpy(update.id, job.id, sizeof update.id);
	update.attempt = job.attempt;
	(void)unpack_str(unpack_key(params, "warning"), update.error, sizeof update.error);
	change_add(c, &command_job_update_type, &update);
	memcpy(end.job, job.id, sizeof end.job);
	change_add(c, &command_restore_end_type, &end);
	memcpy(put.key.name, job.object, sizeof put.key.name);
	if (unpack_bin(unpack_key(params, "plan"), &put.spec.p, &put.spec.n))
		change_add(c, &command_resource_put_type, &put);
	imports_add_done(api, job.object, c);
	return 0;
}
