/* SPDX-License-Identifier: Apache-2.0
 * The metrics of sources. */
#include "features/gitops/api/feature.h"
#include "features/gitops/gitops.h"

enum { M_source_failing, M_source_drifted_objects };

const struct metric gitops_metrics[] = {
	[M_source_failing] = {"kedge_source_failing", "gauge",
			      "1 if the branch of the source could not be fetched or applied.", .labels = {"source"},
			      .after = "kedge_vpn_peers_down"},
	[M_source_drifted_objects] = {"kedge_source_drifted_objects", "gauge",
				      "Objects that differ from the applied commit.", .labels = {"source"}},
	{0},
};

void gitops_collect(struct api *api, struct buf *out)
{
	char names[SOURCES_MAX][NAME_BYTES_MAX];
	struct gitops_status s;

	for (size_t i = 0, n = store_resource_names(api->store, SOURCE_KIND, "", names, ARRAY_LEN(names)); i < n; i++) {
		gitops_status_load(api->store, names[i], &s);
		metric_put(out, &gitops_metrics[M_source_failing], names[i], "", s.state >= GITOPS_UNREACHABLE);
		metric_put(out, &gitops_metrics[M_source_drifted_objects], names[i], "", (double)s.drifted);
	}
}
