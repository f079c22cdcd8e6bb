/* SPDX-License-Identifier: Apache-2.0
 * The kinds that sources must leave alone, whatever their role. */
#include "features/gitops/gitops.h"
#include "features/backup/kinds/backup_target.h"
#include "features/encryption/kinds/encryption_policy.h"
#include "features/encryption/kinds/key_provider.h"
#include "features/fleet/kinds/fleet.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/kinds/role_grant.h"
#include "features/identity/kinds/user.h"

/* These give lasting access, or control the keys of the nodes. */
bool gitops_may_define(const char *kind)
{
	const struct kind *k = kind_named(kind);

	return k && k != &source_kind && k != &user_kind && k != &user_token_kind && k != &role_grant_kind &&
	       k != &identity_provider_kind && k != &key_provider_kind && k != &encryption_policy_kind &&
	       k != &fleet_link_kind;
}

/* Reverting the commit would not bring back the data of a volume, the key of a target or the grants of a project. */
bool gitops_may_prune(const char *kind)
{
	const struct kind *k = kind_named(kind);

	return gitops_may_define(kind) && k != &volume_kind && k != &backup_target_kind && k != &project_kind;
}
