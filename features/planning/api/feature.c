/* SPDX-License-Identifier: Apache-2.0
 * Registers planning with kedged. */
#include "features/planning/api/feature.h"

#include "agent/api/vms/migration.h"
#include "features/metrics/api/feature.h"
#include "features/metrics/internal.h"
#include "features/planning/api/planning.h"
#include "features/planning/planning.h"

static const struct kind_ops *const kinds[] = {&price_list_ops, &budget_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"capacity.forecast", METHOD_LOCAL, VERB_READ, "node", .is_strict = true, .local = method_capacity_forecast,
	 .after = "capacity.simulate", .route = "GET /v1/capacity/forecast",
	 .summary = "Forecast the use of CPUs, memory and disks", .result = &capacity_forecast_result},
	{"advice.list", METHOD_LOCAL, VERB_READ, "cluster", .is_strict = true, .local = method_advice_list,
	 .scope = SCOPE_FILTERED, .route = "GET /v1/advice", .summary = "List wrongly sized VMs and unused storage",
	 .result = &advice_list_result},
	{"usage.report", METHOD_LOCAL, VERB_READ, "cluster", params_usage, .is_strict = true,
	 .local = method_usage_report, .scope = SCOPE_FILTERED, .route = "GET /v1/usage",
	 .summary = "Report resource hours, cost and availability", .result = &usage_report_result},
	{"vm.balance", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = method_vm_balance,
	 .result = &migration_result},
	{"balance.show", METHOD_READ, VERB_READ, "node", .is_strict = true, .local = method_balance_show,
	 .route = "GET /v1/balance", .summary = "List the migrations that would balance the load",
	 .result = &balance_plan_result},
	{"balance.apply", METHOD_READ, VERB_OPERATE, "vm", params_balance_apply, .is_strict = true,
	 .read = method_balance_apply, .route = "POST /v1/balance", .summary = "Make those moves, one at a time"},
	{0},
};
/* clang-format on */

static void open_feature(struct api *api)
{
	planning_state(api)->planning = metrics_state(api)->metrics->planning = planning_new();
}

static bool step(struct api *api)
{
	planning_step(metrics_state(api)->metrics, clock_boottime());
	return false;
}

static void close_feature(struct api *api)
{
	planning_close(metrics_state(api)->metrics);
}

static void release(struct api *api)
{
	planning_free(planning_state(api)->planning);
}

static void on_frame(struct api *api, node_id_t from, const uint8_t *p, size_t n)
{
	uint32_t id;

	if (message_id(p, n, &id) == 0 && (id == PEER_USAGE_REQUEST || id == PEER_USAGE_DAY))
		planning_receive(metrics_state(api)->metrics, from, p, n);
}

const struct feature planning_feature[] = {{
	.state_bytes = sizeof(struct planning_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = planning_alerts,
	.find_alerts = planning_find_alerts,
	.metrics = planning_metrics,
	.collect = planning_collect,
	.open = open_feature,
	.step = step,
	.close = close_feature,
	.free = release,
	.on.frame = on_frame,
}};
