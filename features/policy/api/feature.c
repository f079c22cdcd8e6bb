/* SPDX-License-Identifier: Apache-2.0
 * Registers policies with kedged. */
#include "features/policy/api/feature.h"
#include "features/policy/api/policies.h"

static const struct kind_ops *const kinds[] = {&policy_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"compliance.summary", METHOD_READ, VERB_READ, "policy", .is_strict = true,
	 .read = method_compliance_summary,
	 .after = "balance.show", .route = "GET /v1/compliance", .summary = "Count the violations of policies",
	 .result = &compliance_summary_result},
	{"compliance.results", METHOD_READ, VERB_READ, "policy", params_compliance, .is_strict = true,
	 .read = method_compliance_results,
	 .scope = SCOPE_FILTERED, .route = "GET /v1/compliance/results", .summary = "Check objects against a policy",
	 .result = &compliance_results_result},
	{"compliance.fixes", METHOD_READ, VERB_READ, "policy", params_fixes, .is_strict = true,
	 .read = method_compliance_fixes,
	 .scope = SCOPE_FILTERED, .route = "GET /v1/compliance/fixes",
	 .summary = "List the documents that apply defaults", .result = &fix_list_result},
	{"node.packages", METHOD_NODE, VERB_READ, "node", params_node, .is_strict = true,
	 .local = method_node_packages, .summary = "List the node's installed packages",
	 .result = &node_packages_result},
	{0},
};
/* clang-format on */

static bool step(struct api *api)
{
	compliance_step(api, clock_boottime());
	fixes_step(api, clock_boottime());
	return false;
}

static void find_alerts(struct trouble_list *l)
{
	compliance_find_alerts(l);
	fixes_find_alerts(l);
}

const struct feature policy_feature[] = {{
	.state_bytes = sizeof(struct policy_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = policy_alerts,
	.find_alerts = find_alerts,
	.metrics = policy_metrics,
	.collect = policy_collect,
	.step = step,
	.free = policies_free,
	.objects.judges = policies_judge,
	.objects.admit = policies_admit,
	.objects.fill_defaults = policies_fill_defaults,
}};
