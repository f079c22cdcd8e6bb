/* SPDX-License-Identifier: Apache-2.0
 * Server operations for backup policies. */
#include "agent/api/kinds.h"
#include "features/backup/api/feature.h"
#include "features/backup/kinds/backup_policy.h"

/* Sets the cluster feature level that the policy's window or built-in target requires. It refuses nothing itself. */
static int validate(struct plan *plan, struct mistake *)
{
	if (calendar_window_needs_feature(((const struct backup_policy_spec *)plan->spec)->window)) {
		plan->level = FEATURE_CALENDAR;
		plan->feature = "a window with days, a time zone or 24:00";
	}
	if (store_target_is_builtin(((const struct backup_policy_spec *)plan->spec)->target)) {
		plan->level = FEATURE_REFLINKS;
		plan->feature = "a policy for snapshots";
	}
	return 0;
}

/* The operations of backup policies. Only administrators may write a policy, because its retention deletes backups. */
const struct kind_ops backup_policy_ops = {
	.kind = &backup_policy_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = BACKUP_POLICIES_MAX,
	.validate = validate,
};
