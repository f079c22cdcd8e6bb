/* SPDX-License-Identifier: Apache-2.0
 * Server operations for audit targets. */
#include "agent/api/kinds.h"
#include "features/audit/api/feature.h"
#include "features/audit/kinds/audit_target.h"

const struct kind_ops audit_target_ops = {
	.kind = &audit_target_kind,
	.access = {.read = NET_ROLE_AUDITOR, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN},
	.limit = AUDIT_TARGETS_MAX,
};
