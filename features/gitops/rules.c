/* SPDX-License-Identifier: Apache-2.0
 * The kinds that sources must leave alone, whatever their role, and the names of repositories. */
#include "features/gitops/gitops.h"
#include "features/encryption/kinds/encryption_policy.h"
#include "features/encryption/kinds/key_provider.h"
#include "features/fleet/kinds/fleet.h"
#include "features/identity/kinds/directory_user.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/kinds/role_grant.h"
#include "features/identity/kinds/user.h"

#include <stdio.h>
#include <string.h>

#define SUFFIX ".git"

void gitops_repository_name(const char *url, char ret[PATH_BYTES_MAX])
{
	size_t end = strcspn(url, "?#"), start;

	while (end > 0 && url[end - 1] == '/')
		end--;
	if (end >= strlen(SUFFIX) && memcmp(url + end - strlen(SUFFIX), SUFFIX, strlen(SUFFIX)) == 0)
		end -= strlen(SUFFIX);
	start = end;
	while (start > 0 && !strchr("/:@", url[start - 1]))
		start--;
	(void)snprintf(ret, PATH_BYTES_MAX, "%.*s", (int)(end - start), url + start);
}

/* These give lasting access, or control the keys of the nodes. Identity providers depend on the source. */
bool gitops_may_define(const char *kind)
{
	const struct kind *k = kind_named(kind);

	return k && k != &source_kind && k != &user_kind && k != &user_token_kind && k != &role_grant_kind &&
	       k != &directory_user_kind && k != &key_provider_kind && k != &encryption_policy_kind &&
	       k != &fleet_link_kind;
}

static bool has_write_only_field(const struct kind *k)
{
	for (size_t i = 0; i < k->n; i++)
		if (k->fields[i].is_secret)
			return true;
	return false;
}

/* A revert would not restore a volume's data, a project's grants, a site's enrolment, the role grants of a provider's
 * users or a write-only value. */
bool gitops_may_prune(const char *kind)
{
	const struct kind *k = kind_named(kind);

	return gitops_may_define(kind) && k != &volume_kind && k != &project_kind && k != &fleet_site_kind &&
	       k != &identity_provider_kind && !has_write_only_field(k);
}
