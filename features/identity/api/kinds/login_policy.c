/* SPDX-License-Identifier: Apache-2.0
 * Server operations for the login policy. */
#include "features/identity/kinds/login_policy.h"

#include "agent/api/kinds.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"

const struct kind_ops login_policy_ops = {
	.kind = &login_policy_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = 1,
	.accompany = accounts_follow_policy,
};
