/* SPDX-License-Identifier: Apache-2.0
 * Server operations for policies. */
#include "features/policy/api/policies.h"
#include "features/policy/api/feature.h"

const struct kind_ops policy_ops = {
	.kind = &policy_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = POLICIES_MAX,
	.status = compliance_pack_status,
};
