/* SPDX-License-Identifier: Apache-2.0
 * Server operations for the placement policy. */
#include "agent/api/kinds.h"

const struct kind_ops placement_policy_ops = {
	.kind = &placement_policy_kind,
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN},
	.limit = 1,
};
