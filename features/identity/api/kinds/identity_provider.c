/* SPDX-License-Identifier: Apache-2.0
 * Server operations for identity providers, which only administrators and auditors can see. */
#include "features/identity/api/directory.h"
#include "agent/api/kinds.h"
#include "features/identity/api/feature.h"

#define STATES "ready|checking|failing"

#define S struct controller_view
static const struct result_key controller_keys[] = {
	{"url", RESULT_STRING, FROM(url)},
	{"state", RESULT_STRING, FROM(state), .values = STATES},
	{"error", RESULT_STRING | OR_NULL, FROM(error)},
	{0},
};
#undef S
static const struct result controller_result = {"DomainController", controller_keys};

#define S struct provider_view
static const struct result_key status_keys[] = {
	{"type", RESULT_STRING, FROM(type), WHEN(type), .values = "oidc|ldap"},
	{"state", RESULT_STRING, FROM(state), WHEN(type), .values = STATES "|disabled"},
	{"node", RESULT_STRING, FROM(node), WHEN(type), .help = "whose checks these are"},
	{"error", RESULT_STRING | OR_NULL, FROM(error), WHEN(is_oidc)},
	{"keys", RESULT_INTEGER, FROM(n_keys), WHEN(is_oidc), .help = "the number of signing keys"},
	{"keys_fetched", RESULT_TIME | OR_NULL, FROM(keys_fetched), WHEN(is_oidc)},
	{"device_flow", RESULT_BOOLEAN, FROM(has_device_flow), WHEN(is_oidc)},
	{"controllers", RESULT_OBJECT | AS_LIST | OR_ABSENT, EACH(controllers, n_controllers),
	 .of = &controller_result},
	{0},
};
#undef S
static const struct result status_result = {"IdentityProviderStatus", status_keys};

static void status(struct api *api, const char *name, struct pack *p)
{
	const struct identity_provider *provider = providers_find(api, name);
	struct provider_view v = {.node = api->name, .is_oidc = provider && identity_provider_is_oidc(provider)};

	if (provider)
		v.type = v.is_oidc ? "oidc" : "ldap";
	if (v.is_oidc)
		providers_view_oidc(api, name, &v);
	else if (provider)
		directory_view(api, provider, &v);
	result_pack(p, &status_result, &v);
}

const struct kind_ops identity_provider_ops = {.kind = &identity_provider_kind,
					       .access.read = NET_ROLE_AUDITOR,
					       .limit = IDENTITY_PROVIDERS_MAX,
					       .outlasts_grant = true,
					       .gives_access = true,
					       .status = status,
					       .status_result = &status_result};
