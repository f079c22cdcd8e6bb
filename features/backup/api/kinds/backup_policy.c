/* SPDX-License-Identifier: Apache-2.0
 * Server operations for backup policies. */
#include "agent/api/kinds.h"
#include "features/backup/api/feature.h"
#include "features/backup/kinds/backup_policy.h"

/* Retention deletes backups, so only administrators may define it. */
const struct kind_ops backup_policy_ops = {
	.kind = &backup_policy_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = BACKUP_POLICIES_MAX,
};
