/* SPDX-License-Identifier: Apache-2.0
 * A replica stays while its VM runs on it, so a node with a failing disk asks for the live migration of its VMs.
 * The scheduler moves the replicas. No VM is restarted for this. */
#include "features/disks/api/disks.h"
#include "agent/migration/migration.h"

#define ASK_EVERY   (2 * USEC_PER_SEC)
#define RETRY_EVERY (600 * USEC_PER_SEC) /* of migrations that have failed */

/* A refusal leaves the VM where it is, and the alert says what to do. */
static void asked_cb(void *ctx, const struct reply *)
{
	((struct disks *)ctx)->evacuation.is_asking = false;
}

static bool should_move(struct api *api, const struct store_vm *vm, bool may_retry)
{
	const struct store_volume *disks;
	bool is_affected = false;
	size_t n_disks = 0;

	if (vm->owner != api->self || vm->is_export || !vm->spec.run || migration_is_active(&vm->migration))
		return false;
	disks = node_guest_disks(api->node, vm, &n_disks);
	for (size_t i = 0; i < n_disks; i++) {
		const struct store_replica *own = store_volume_on(&disks[i], api->self);

		is_affected |= !own || !own->pool[0];
	}
	return is_affected && (may_retry || vm->migration.state != MIGRATION_FAILED);
}

void disks_evacuation_step(struct api *api, usec_t now)
{
	struct disks *d = disks_of(api);
	const struct store_vm *vms;
	size_t n;

	if (!d->is_failing || d->evacuation.is_asking || now < d->evacuation.next_ask)
		return;
	d->evacuation.next_ask = now + ASK_EVERY;
	vms = node_vms(api->node, &n);
	for (size_t i = 0; i < n; i++) {
		const struct store_vm *vm = &vms[++d->evacuation.vm % n];

		if (!should_move(api, vm, now >= d->evacuation.next_retry))
			continue;
		if (vm->migration.state == MIGRATION_FAILED)
			d->evacuation.next_retry = now + RETRY_EVERY;
		d->evacuation.is_asking = true;
		migration_ask_evacuation(api_caller(api), vm->spec.name, vm->gen, asked_cb, d);
		return;
	}
}
