/* SPDX-License-Identifier: Apache-2.0
 * Server operations for role grants, which only administrators can see. */
#include "api/kinds.h"
#include "api/role_grants.h"

static int validate(struct plan *plan, struct mistake *m)
{
	const struct role_grant_spec *grant = plan->spec;
	usec_t now = role_grants_now(plan->api);
	char text[32];

	if (role_grant_expiry(grant) > now)
		return 0;
	clock_format(now, text, sizeof text);
	return mistake_set(m, NULL,
			   "the grant expired at %s, and the cluster's time is %.19sZ: remove it, or set a later time",
			   grant->expires, text);
}

const struct kind_ops role_grant_ops = {
	.kind = &role_grant_kind, .limit = ROLE_GRANTS_MAX, .deleted_with = KIND_ANY, .validate = validate};
