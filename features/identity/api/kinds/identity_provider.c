/* SPDX-License-Identifier: Apache-2.0
 * Server operations for identity providers, which only administrators and auditors can see. */
#include "features/identity/api/directory.h"
#include "agent/api/kinds.h"
#include "features/identity/api/feature.h"

static void status(struct api *api, const char *name, struct pack *p)
{
	const struct identity_provider *provider = providers_find(api, name);

	pack_map(p);
	if (provider)
		pack_kv_str(p, "type", identity_provider_is_oidc(provider) ? "oidc" : "ldap");
	if (provider && identity_provider_is_oidc(provider))
		providers_pack_oidc_status(api, name, p);
	else if (provider)
		directory_pack_status(api, provider, p);
	pack_end(p);
}

const struct kind_ops identity_provider_ops = {.kind = &identity_provider_kind,
					       .access.read = NET_ROLE_AUDITOR,
					       .limit = IDENTITY_PROVIDERS_MAX,
					       .outlasts_grant = true,
					       .gives_access = true,
					       .status = status};
