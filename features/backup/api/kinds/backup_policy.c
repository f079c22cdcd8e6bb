/* SPDX-License-Identifier: Apache-2.0
 * Server operations for backup policies. */
#include "agent/api/apply/apply.h"
#include "agent/api/kinds.h"
#include "agent/api/objects/effects.h"
#include "features/backup/api/pause.h"
#include "features/backup/duties.h"
#include "features/backup/kinds/backup_policy.h"
#include "store/backups/snapshots.h"
#include "store/volumes/rewinds.h"

#include <string.h>

/* Stores a policy for snapshots without the default of hold-unusual. It has no effect there, but release 0.12 would put
 * snapshots on hold, and refuse changes of the policy. */
static void omit_hold(struct plan *plan)
{
	const struct backup_policy_spec *spec = plan->spec;
	const struct msgpack_object *stored, *key, *value;
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	char name[NAME_BYTES_MAX];
	struct unpack u;

	if (!spec->hold_unusual || !store_target_is_builtin(spec->target))
		return;
	stored = kind_open(&u, &plan->packed);
	pack_map(&p);
	for (size_t i = 0; unpack_pair(stored, i, &key, &value); i++) {
		if (unpack_str(key, name, sizeof name) && strcmp(name, "hold-unusual") == 0)
			continue;
		pack_copy(&p, key);
		pack_copy(&p, value);
	}
	pack_end(&p);
	unpack_free(&u);
	buf_free(&plan->packed);
	plan->packed = packed;
}

/* Warns of each restored copy that a new policy selects, but does not back up at once like the other VMs. */
static void warn_of_copies(const struct plan *plan)
{
	const struct backup_plan alone = {.policies = plan->spec, .n_policies = 1};
	struct api *api = plan->api;
	const usec_t wall = clock_cluster();
	size_t n, n_disks;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (size_t i = 0; i < n; i++) {
		const struct store_volume *disks = node_disks(api->node, &vms[i], &n_disks);
		const usec_t copied = n_disks > 0 ? store_volume_copied_at(api->store, disks->id) : 0;

		if (copied && backup_first_run(plan->spec, copied, wall) > wall &&
		    duties_selecting(&alone, api->store, &vms[i]))
			effect_add(plan->places->effects, EFFECT_WARNING, "vm", vms[i].spec.name,
				   "is a restored copy, so its first backup waits for the next regular run of %s",
				   plan->name);
	}
}

static int validate(struct plan *plan, struct mistake *)
{
	if (backup_policy_includes(plan->spec, "none") && plan->level < FEATURE_BACKUP_COVERAGE) {
		plan->level = FEATURE_BACKUP_COVERAGE;
		plan->feature = "include: [none]";
	}
	omit_hold(plan);
	if (!plan->old)
		warn_of_copies(plan);
	return 0;
}

/* The operations of backup policies. Only administrators may write a policy, because its retention deletes backups. */
const struct kind_ops backup_policy_ops = {
	.kind = &backup_policy_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = BACKUP_POLICIES_MAX,
	.validate = validate,
	.status = backup_policy_pack_status,
	.status_result = &backup_policy_status_result,
};
