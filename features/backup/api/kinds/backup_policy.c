/* SPDX-License-Identifier: Apache-2.0
 * Server operations for backup policies. */
#include "agent/api/kinds.h"
#include "features/backup/api/feature.h"
#include "features/backup/kinds/backup_policy.h"

/* The operations of backup policies. Only administrators may write a policy, because its retention deletes backups. */
const struct kind_ops backup_policy_ops = {
	.kind = &backup_policy_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = BACKUP_POLICIES_MAX,
};
