/* SPDX-License-Identifier: Apache-2.0
 * Server operations and alerts for sources. */
#include "features/gitops/api/source_inventory.h"
#include "features/gitops/api/feature.h"
#include "features/gitops/api/sources.h"
#include "agent/api/troubles.h"

#include <stdlib.h>

static void pack_status(struct api *api, const char *name, struct pack *p)
{
	struct inventory *inventory = inventory_load(api, name);
	struct gitops_status status;

	gitops_status_load(api->store, name, &status);
	pack_map(p);
	pack_kv_str(p, "state", gitops_state_name(status.state));
	pack_kv_str(p, "commit", inventory->commit[0] ? inventory->commit : NULL);
	pack_kv_u64(p, "objects", inventory->n);
	pack_kv_u64(p, "drifted", status.drifted);
	sources_pack_live(api, name, status.error.text, p);
	pack_end(p);
	free(inventory);
}

void sources_find_alerts(struct trouble_list *l)
{
	char names[SOURCES_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(l->api->store, SOURCE_KIND, "", names, SOURCES_MAX);

	for (size_t i = 0; i < n; i++) {
		struct gitops_status status;

		gitops_status_load(l->api->store, names[i], &status);
		if (status.state >= GITOPS_UNREACHABLE)
			(void)trouble_add(l, &gitops_alerts[ALERT_SOURCE_FAILING], names[i],
					  "source %s: the branch is not applied (%s)", names[i],
					  gitops_state_name(status.state));
		if (status.drifted > 0)
			(void)trouble_add(l, &gitops_alerts[ALERT_SOURCE_DRIFT], names[i],
					  "source %s: the cluster differs from the applied commit", names[i]);
	}
}

/* A source makes the leader contact any URL, and gives its signers a role. */
const struct kind_ops source_ops = {
	.kind = &source_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = SOURCES_MAX,
	.status = pack_status,
	.release = inventory_delete,
};
