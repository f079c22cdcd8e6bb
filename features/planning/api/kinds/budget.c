/* SPDX-License-Identifier: Apache-2.0
 * Server operations for budgets. */
#include "agent/api/kinds.h"
#include "features/metrics/api/feature.h"
#include "features/planning/api/feature.h"
#include "features/planning/kinds/price_list.h"
#include "features/planning/planning.h"

#include <string.h>

static void status(struct api *api, const char *name, struct pack *p)
{
	const struct budget_status *b;

	for (size_t i = 0; (b = planning_budget(metrics_state(api)->metrics, i)) && strcmp(b->name, name) != 0; i++)
		;
	pack_map(p);
	pack_key(p, "spent");
	if (b && b->has_prices)
		pack_double(p, b->spent);
	else
		pack_nil(p);
	pack_end(p);
}

const struct kind_ops budget_ops = {
	.kind = &budget_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = BUDGETS_MAX,
	.status = status,
};
