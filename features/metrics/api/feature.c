/* SPDX-License-Identifier: Apache-2.0
 * Registers metrics with kedged. */
#include "features/metrics/api/feature.h"
#include "features/metrics/api/metrics.h"
#include "features/metrics/metrics.h"

static const struct kind_ops *const kinds[] = {&metrics_target_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"metrics", METHOD_LOCAL, VERB_READ, "cluster", .is_strict = true,
	 .local = method_metrics, .scope = SCOPE_FILTERED,
	 .after = "recovery.run", .summary = "Read the metrics", .result = &metrics_text_result},
	{"metrics.top", METHOD_LOCAL, VERB_READ, "cluster", params_top, .is_strict = true,
	 .local = method_metrics_top, .scope = SCOPE_FILTERED,
	 .summary = "Read the current load of VMs, nodes or volumes", .result = &metrics_top_result},
	{"metrics.history", METHOD_LOCAL, VERB_READ, "cluster", params_history, .is_strict = true,
	 .local = method_metrics_history, .scope = SCOPE_FILTERED, .summary = "Read the past load of an object",
	 .result = &metrics_history_result},
	{"failover.list", METHOD_LOCAL, VERB_READ, "event", params_failovers, .is_strict = true,
	 .local = method_failover_list, .scope = SCOPE_FILTERED, .summary = "List the recent failovers",
	 .result = &failover_list_result},
	{"task.list", METHOD_READ, VERB_READ, "job", params_tasks, .is_strict = true,
	 .read = method_task_list, .scope = SCOPE_FILTERED, .route = "GET /v1/tasks",
	 .summary = "List running and recent jobs, scheduled backups and migrations",
	 .result = &task_list_result},
	{"node.hardware", METHOD_NODE, VERB_READ, "node", params_node, .is_strict = true,
	 .local = method_node_hardware, .summary = "Read the node's CPU model, uptime and network interfaces",
	 .result = &node_hardware_result},
	{0},
};
/* clang-format on */

static void open_feature(struct api *api)
{
	const struct metrics_config config = {.loop = api->loop,
					      .dir = api->config->dir,
					      .self = api->self,
					      .records_history = !api->config->has_no_history,
					      .timing = node_timing(api->node),
					      .settings = &api->config->jobs,
					      .store = api->store,
					      .consensus = api->consensus,
					      .node = api->node,
					      .net = api->net,

					      .answer = ctl_answer,
					      .api = api};

	metrics_state(api)->metrics = metrics_open(&config);
}

static bool step(struct api *api)
{
	metrics_step(metrics_state(api)->metrics);
	return false;
}

static void close_feature(struct api *api)
{
	metrics_close(metrics_state(api)->metrics);
}

static void release(struct api *api)
{
	(void)metrics_free(metrics_state(api)->metrics);
}

static void on_frame(struct api *api, node_id_t from, const uint8_t *p, size_t n)
{
	(void)metrics_frame(metrics_state(api)->metrics, from, p, n);
}

static void on_link_down(struct api *api, node_id_t node)
{
	metrics_link_down(metrics_state(api)->metrics, node);
}

static void on_event(struct api *api, const struct feature_event *event)
{
	struct metrics *m = metrics_state(api)->metrics;

	if (event->type == EVENT_COMMITTED)
		metrics_committed(m, event->duration);
	else if (event->type == EVENT_VM_RESUMES)
		metrics_vm_resumes(m);
}

const struct feature metrics_feature[] = {{
	.state_bytes = sizeof(struct metrics_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = metrics_alerts,
	.find_alerts = metrics_find_alerts,
	.open = open_feature,
	.step = step,
	.close = close_feature,
	.free = release,
	.on.frame = on_frame,
	.on.link_down = on_link_down,
	.on.event = on_event,
}};
