/* SPDX-License-Identifier: Apache-2.0
 * The metrics of planning. */
#include "features/planning/api/feature.h"
#include "features/metrics/api/feature.h"
#include "features/planning/planning.h"

enum { M_budget_amount, M_budget_spent };

const struct metric planning_metrics[] = {
	[M_budget_amount] = {"kedge_budget_amount", "gauge", "The budget's monthly amount.", .labels = {"budget"},
			     .after = "kedge_policy_violations"},
	[M_budget_spent] = {"kedge_budget_spent", "gauge", "The cost that counts against the budget this month.",
			    .labels = {"budget"}},
	{0},
};

void planning_collect(struct api *api, struct buf *out)
{
	const struct budget_status *b;

	for (size_t i = 0; (b = planning_budget(metrics_state(api)->metrics, i)); i++) {
		metric_put(out, &planning_metrics[M_budget_amount], b->name, "", b->amount);
		metric_put(out, &planning_metrics[M_budget_spent], b->name, "", b->spent);
	}
}
