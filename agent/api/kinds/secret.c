/* SPDX-License-Identifier: Apache-2.0
 * Server operations for secrets. */
#include "agent/api/kinds.h"
#include "features/encryption/api/vault_secrets.h"

#include <stdlib.h>
#include <string.h>

/* A provider that the same request defines is checked when the secret is fetched. */
static bool is_other_type(struct api *api, const char *provider)
{
	struct key_provider_spec *spec = xcalloc(1, sizeof *spec);
	bool is_other =
		kind_load(api, &key_provider_ops, provider, spec) && strcmp(spec->type, KEY_PROVIDER_VAULT) != 0;

	free(spec);
	return is_other;
}

/* The stored value stays until another one has been fetched. */
static int validate(struct plan *plan, struct mistake *m)
{
	struct secret_spec *spec = plan->spec;

	if (!spec->vault.provider[0])
		return spec->value[0] ? 0 : mistake_set(m, NULL, "value must not be empty");
	if (authorize(plan->api->caller, VERB_USE, KEY_PROVIDER_KIND, spec->vault.provider) &&
	    is_other_type(plan->api, spec->vault.provider))
		return mistake_set(m, NULL, "vault.provider must be a key provider of the type vault");
	keys_buf_wipe(&plan->secret);
	if (store_resource_part(plan->api->store, secret_kind.name, plan->name, RESOURCE_SECRET, &plan->secret))
		text_fit(spec->value, sizeof spec->value, VALUE_KEPT);
	return 0;
}

static void status(struct api *api, const char *name, struct pack *p)
{
	pack_map(p);
	vault_secrets_pack_status(api, name, p);
	pack_end(p);
}

/* Whoever may refer to a secret can have it sent somewhere, so that right is as restricted as writing. */
const struct kind_ops secret_ops = {
	.kind = &secret_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN, .grants = ACCESS_OWNED},
	.limit = SECRETS_MAX,
	.validate = validate,
	.status = status,
};
