/* SPDX-License-Identifier: Apache-2.0
 * The leader erases the disks and snapshots of deleted VMs when that is due. */
#include "features/undelete/api/undelete.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/controller.h"
#include "agent/api/requests/scope.h"
#include "features/backup/spec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY          USEC_PER_SEC
#define CLOCK_TRUSTED_AFTER (6 * (3600 * USEC_PER_SEC)) /* since it was last set, or kedged started */

/* A volume whose deletion the store refuses has found another use. Returns whether it is deleted. */
static bool add_volume(struct api *api, const struct store_volume *v, struct change *c)
{
	const struct resource_key key = resource_key("volume", v->name);
	struct change trial = {0};
	struct err refusal = {0};
	bool is_deleted;

	volume_ops.remove(v->name, &trial);
	is_deleted = apply_try(api, &trial, &refusal) == 0;
	if (is_deleted)
		volume_ops.remove(v->name, c);
	else
		controller_add_event(c, &key, "not erased with its VM: %s", refusal.text);
	change_free(&trial);
	return is_deleted;
}

/* The firmware volume comes last, and has the TPM that a remaining disk may be encrypted with. */
static void add_volumes(struct api *api, const struct deleted_vm *vm, struct change *c)
{
	bool has_remainder = false;
	struct store_volume v;

	for (const struct deleted_disk *disk = vm->disks; disk < vm->disks + vm->n_disks; disk++) {
		struct resource_key key;

		if (!disk->is_to_be_erased || !deleted_has_volume(api, vm, disk, &v)) {
			has_remainder |= store_deleted_volume(api->store, disk, &v);
		} else if (!disk->name[0] && has_remainder) {
			key = resource_key("volume", v.name);
			controller_add_event(c, &key, "not erased with its VM: a disk that remains may need its TPM");
		} else {
			has_remainder |= !add_volume(api, &v, c);
		}
	}
}

static void add_snapshots(struct api *api, const struct deleted_vm *vm, struct change *c)
{
	const struct repository_key key = repository_key(BUILTIN_TARGET, vm->spec.uuid);
	struct backup_job job = {.is_restricted = vm->snapshots == ERASES_NAMED_SNAPSHOTS};
	struct store_repository row;
	char id[NAME_BYTES_MAX];

	if (vm->snapshots == ERASES_NO_SNAPSHOTS || !store_repository(api->store, &key, &row))
		return;
	job.source = backup_source_of(api->store, api->cluster, &row);
	(void)snprintf(id, sizeof id, "%010llx", (unsigned long long)(random_u64() >> 24));
	scope_enter(row.project, c);
	backup_job_create(id, job.is_restricted ? BACKUP_JOB_FORGET : BACKUP_JOB_DESTROY, &job, &c->bodies);
	c->n_bodies++;
}

static void proposed_cb(void *ctx, int status, const struct store_result *result)
{
	if (status == 0 && result->code == 0)
		((struct eraser *)ctx)->next_look = 0;
}

/* False: its job cannot be created yet. */
static bool erase(struct api *api, const struct deleted_vm *vm, struct eraser *eraser)
{
	const struct resource_key key = resource_key("deleted-vm", vm->spec.name);
	struct change c = {0};
	struct command_vm_erasure done = {0};

	add_volumes(api, vm, &c);
	add_snapshots(api, vm, &c);
	memcpy(done.uuid, vm->spec.uuid, sizeof done.uuid);
	change_add(&c, &command_vm_erasure_type, &done);
	if (apply_try(api, &c, &(struct err){0}) < 0) {
		change_free(&c);
		return false;
	}
	(void)controller_propose(api, &key, &c, proposed_cb, eraser);
	return true;
}

/* A clock that jumps ahead must not end the time for undeleting. */
static usec_t clock_steady_for(struct eraser *eraser, usec_t now)
{
	int64_t offset = (int64_t)(clock_cluster() - now);

	if (llabs(offset - eraser->clock_offset) > (int64_t)CLOCK_DIFFERS)
		eraser->clock_set = now;
	eraser->clock_offset = offset;
	return now - eraser->clock_set;
}

static void erase_next(struct api *api, struct eraser *eraser, usec_t steady)
{
	struct deleted_vm vm = {0};

	while (store_deleted_next_due(api->store, clock_cluster(), &vm))
		if ((steady >= vm.erase_delay || steady >= CLOCK_TRUSTED_AFTER) && erase(api, &vm, eraser))
			return;
}

bool eraser_step(struct api *api)
{
	struct eraser *eraser = feature_state(api, undelete_feature);
	usec_t now = clock_boottime(), steady;

	if (eraser->is_closed || now < eraser->next_look)
		return false;
	eraser->next_look = now + LOOK_EVERY;
	steady = clock_steady_for(eraser, now);
	if (controller_is_informed(api))
		erase_next(api, eraser, steady);
	return false;
}
