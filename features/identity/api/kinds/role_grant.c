/* SPDX-License-Identifier: Apache-2.0
 * Server operations for role grants, which only administrators and auditors can see. */
#include "features/identity/api/identity.h"
#include "agent/api/kinds.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/role_grants.h"
#include "features/identity/kinds/role_grant.h"

#include <string.h>

/* A grant that exists keeps its VM, whichever has that name by now. */
static int bind_vm(struct plan *plan, struct mistake *m)
{
	struct role_grant_spec *grant = plan->spec;
	struct store_vm vm;

	if (!grant->vm[0] || plan->old)
		return 0;
	if (!store_vm(plan->api->store, grant->vm, &vm) || vm.is_export || vm.deleting)
		return mistake_in(m, NULL, "vm", "VM '%s' not found (kedge vm ls)", grant->vm);
	if (grant->vm_id[0] && strcmp(grant->vm_id, vm.spec.uuid) != 0)
		return mistake_in(m, NULL, "vm-id", "the grant was for another VM named '%s': omit vm-id for this one",
				  grant->vm);
	if (grant->user[0] && role_grants_count(plan->api, grant->user, plan->name) >= CONSOLES_MAX)
		return mistake_in(m, NULL, "user", "user '%s' already has %d grants: grant a role in a project instead",
				  grant->user, CONSOLES_MAX);
	text_fit(grant->vm_id, sizeof grant->vm_id, vm.spec.uuid);
	plan_set(plan, "vm-id");
	return 0;
}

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
		return bind_vm(plan, m);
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
					.rebuild_stage = STAGE_CONTROLLERS,
					.release = role_grants_release,
					.validate = validate};
