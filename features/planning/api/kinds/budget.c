/* SPDX-License-Identifier: Apache-2.0
 * Server operations for budgets. */
#include "agent/api/kinds.h"
#include "features/metrics/api/feature.h"
#include "features/planning/api/feature.h"
#include "features/planning/kinds/price_list.h"
#include "features/planning/planning.h"

#include <string.h>

#define S struct budget_status
static const struct result_key status_keys[] = {
	{"spent", RESULT_NUMBER, FROM(spent), KNOWN(has_prices), .help = "in this month"},
	{0},
};
#undef S
static const struct result status_result = {"BudgetStatus", status_keys};

static void status(struct api *api, const char *name, struct pack *p)
{
	const struct budget_status *b;

	for (size_t i = 0; (b = planning_budget(metrics_state(api)->metrics, i)) && strcmp(b->name, name) != 0; i++)
		;
	result_pack(p, &status_result, b ? b : &(struct budget_status){0});
}

const struct kind_ops budget_ops = {
	.kind = &budget_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = BUDGETS_MAX,
	.status = status,
	.status_result = &status_result,
};
