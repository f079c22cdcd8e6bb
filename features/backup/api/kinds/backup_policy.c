/* SPDX-License-Identifier: Apache-2.0
 * Server operations for backup policies. */
#include "agent/api/kinds.h"
#include "features/backup/api/feature.h"
#include "features/backup/kinds/backup_policy.h"

static int validate(struct plan *plan, struct mistake *m KEDGE_UNUSED)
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

/* Retention deletes backups, so only administrators may define it. */
const struct kind_ops backup_policy_ops = {
	.kind = &backup_policy_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = BACKUP_POLICIES_MAX,
	.validate = validate,
};
