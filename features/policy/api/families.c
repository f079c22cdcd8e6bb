/* SPDX-License-Identifier: Apache-2.0
 * The metrics of policies. */
#include "features/policy/api/feature.h"
#include "features/policy/api/policies.h"

enum { M_policy_violations };

const struct metric policy_metrics[] = {
	[M_policy_violations] = {"kedge_policy_violations", "gauge",
				 "Objects that violate the policy without an exemption. Only the leader exports it.",
				 .labels = {"policy"}, .after = "kedge_project_quota"},
	{0},
};

void policy_collect(struct api *api, struct buf *out)
{
	const struct policies *all = policies_of(api);

	for (size_t i = 0; i < all->n && node_leads(api->node); i++)
		if (all->v[i]->is_counted)
			metric_put(out, &policy_metrics[M_policy_violations], all->v[i]->spec.name, "",
				   all->v[i]->counts[COMPLIANCE_VIOLATED]);
}
