/* SPDX-License-Identifier: Apache-2.0
 * Server operations for key providers. */
#include "agent/api/kinds.h"
#include "features/encryption/api/encryption.h"
#include "features/encryption/api/feature.h"

#include <stdlib.h>

struct status_row {
	bool exists, is_on_node;
};

#define S struct status_row
static const struct result_key status_keys[] = {
	{"on_node", RESULT_BOOLEAN, FROM(is_on_node), WHEN(exists), .help = "a thief would take it with the node"},
	{0},
};
#undef S
static const struct result status_result = {"KeyProviderStatus", status_keys};

static void status(struct api *api, const char *name, struct pack *p)
{
	struct key_provider_spec *spec = xcalloc(1, sizeof *spec);
	const bool exists = kind_load(api, &key_provider_ops, name, spec);

	result_pack(p, &status_result, &(struct status_row){exists, exists && key_provider_is_on_node(spec)});
	free(spec);
}

/* Referring to a provider uses its credential, so that is for administrators too. */
const struct kind_ops key_provider_ops = {
	.kind = &key_provider_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN},
	.limit = KEY_PROVIDERS_MAX,
	.status = status,
	.status_result = &status_result,
	.check_delete = encryption_check_delete,
};
