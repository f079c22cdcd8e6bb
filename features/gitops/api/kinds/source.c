/* SPDX-License-Identifier: Apache-2.0
 * Server operations and alerts for sources. */
#include "features/gitops/api/source_inventory.h"
#include "agent/api/objects/readiness.h"
#include "features/gitops/api/feature.h"
#include "features/gitops/api/sources.h"
#include "agent/api/alerts/troubles.h"

#include <stdlib.h>

static void judge_objects(struct api *api, const char *name, struct readiness *r)
{
	struct inventory *inventory = inventory_load(api, name);
	struct store_resource row;

	for (const struct resource_key *key = inventory->objects; key < inventory->objects + inventory->n; key++) {
		const struct kind_ops *ops = kind_ops_named(key->kind);

		if (ops && ops->readiness && store_resource(api->store, key->kind, key->name, &row))
			readiness_include(r, api, ops, key->name);
	}
	free(inventory);
}

static void judge(struct api *api, const char *name, struct readiness *r)
{
	struct gitops_status status;

	gitops_status_load(api->store, name, &status);
	if (status.state == GITOPS_PENDING || sources_is_syncing(api, name))
		readiness_wait(r, NEEDS_NOTHING, "%s",
			       status.state == GITOPS_PENDING && status.error.text[0] ? status.error.text
										      : "checking its repository");
	else if (status.state == GITOPS_PAUSED)
		readiness_wait(r, NEEDS_RESUME, "paused");
	else if (status.state == GITOPS_DRIFTED)
		readiness_fail(r, NEEDS_OTHERS, "the cluster differs from the applied commit");
	else if (status.state != GITOPS_SYNCED)
		readiness_fail(r, NEEDS_OTHERS, "%s: %s", gitops_state_name(status.state), status.error.text);
	else
		judge_objects(api, name, r);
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
	.rebuild_stage = STAGE_CONTROLLERS,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = SOURCES_MAX,
	.outlasts_grant = true,
	.gives_access = true,
	.readiness = judge,
	.status = sources_pack_status,
	.status_result = &source_status_result,
	.release = inventory_delete,
};
