/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/identity/kinds/directory_user.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/kinds/login_policy.h"
#include "features/identity/kinds/role_grant.h"
#include "features/identity/kinds/user.h"
#include "proto/resource/kinds.h"

const struct kind_row identity_kinds[] = {
	{&user_kind, "web-server"},
	{&identity_provider_kind, NULL},
	{&user_token_kind, NULL},
	{&role_grant_kind, NULL},
	{&login_policy_kind, NULL},
	{&directory_user_kind, NULL},
	{0},
};
