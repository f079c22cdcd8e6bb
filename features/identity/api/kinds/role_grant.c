/* SPDX-License-Identifier: Apache-2.0
 * Server operations for role grants, which only administrators and auditors can see. */
#include "features/identity/api/identity.h"
#include "agent/api/kinds.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/role_grants.h"
#include "features/identity/kinds/role_grant.h"

#include <string.h>

static int validate(struct plan *plan, struct mistake *m)
{
	const struct role_grant_spec *grant = plan->spec;
	const struct identity_provider *provider = providers_find(plan->api, grant->provider);
	usec_t now = role_grants_now(plan->api);
	char text[32];

	if (provider && !identity_provider_is_oidc(provider) && strpbrk(grant->provider_user, "@\\"))
		return mistake_in(m, NULL, "provider-user",
				  "name a user of %s by the sAMAccountName without a domain, as in %s/otto",
				  grant->provider, grant->provider);
	if (role_grant_expiry(grant) > now)
		return 0;
	clock_format(now, text, sizeof text);
	return mistake_in(m, NULL, "expires",
			  "the grant expired at %s, and the cluster's time is %.19sZ: remove it, or set a later time",
			  grant->expires, text);
}

const struct kind_ops role_grant_ops = {.kind = &role_grant_kind,
					.access.read = NET_ROLE_AUDITOR,
					.limit = ROLE_GRANTS_MAX,
					.outlasts_grant = true,
					.gives_access = true,
					.deleted_with = KIND_ANY,
					.validate = validate};
