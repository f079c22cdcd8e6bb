/* SPDX-License-Identifier: Apache-2.0
 * This node's view of the identity providers. */
#include "api/identity.h"

#include "api/kinds.h"

#include <stdlib.h>
#include <string.h>

struct provider {
	struct provider *next;
	struct identity_provider applied;
};

struct providers {
	struct provider *first;
};

static struct provider *load(struct api *api, const char *name)
{
	struct store_resource row;
	struct provider *p;

	if (!store_resource(api->store, identity_provider_kind.name, name, &row))
		return NULL;
	if (!api->providers)
		api->providers = xcalloc(1, sizeof *api->providers);
	for (p = api->providers->first; p && strcmp(p->applied.spec.name, name) != 0;)
		p = p->next;
	if (!p) {
		p = xcalloc(1, sizeof *p);
		p->next = api->providers->first;
		api->providers->first = p;
	}
	if (p->applied.revision != row.revision) {
		CHECK(kind_load(api, &identity_provider_ops, name, &p->applied.spec));
		p->applied.uid = row.uid;
		p->applied.revision = row.revision;
		identity_provider_bind(&p->applied);
	}
	return p;
}

const struct identity_provider *providers_find(struct api *api, const char *name)
{
	const struct provider *p = load(api, name);

	return p ? &p->applied : NULL;
}

const struct identity_provider *providers_at(struct api *api, size_t i)
{
	char names[IDENTITY_PROVIDERS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, identity_provider_kind.name, "", names, ARRAY_LEN(names));

	return i < n ? providers_find(api, names[i]) : NULL;
}

void providers_step(struct api *api KEDGE_UNUSED)
{
}

void providers_close(struct api *api KEDGE_UNUSED)
{
}

void providers_free(struct api *api)
{
	while (api->providers && api->providers->first) {
		struct provider *p = api->providers->first;

		api->providers->first = p->next;
		free(p);
	}
	free(api->providers);
	api->providers = NULL;
}
