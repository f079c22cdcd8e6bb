/* SPDX-License-Identifier: Apache-2.0
 * Server operations for key providers. */
#include "agent/api/kinds.h"
#include "features/encryption/api/encryption.h"
#include "features/encryption/api/feature.h"

#include <stdlib.h>

static void status(struct api *api, const char *name, struct pack *p)
{
	struct key_provider_spec *spec = xcalloc(1, sizeof *spec);

	pack_map(p);
	if (kind_load(api, &key_provider_ops, name, spec))
		pack_kv_bool(p, "on_node", key_provider_is_on_node(spec));
	pack_end(p);
	free(spec);
}

/* Referring to a provider uses its credential, so that is for administrators too. */
const struct kind_ops key_provider_ops = {
	.kind = &key_provider_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN},
	.limit = KEY_PROVIDERS_MAX,
	.status = status,
	.check_delete = encryption_check_delete,
};
