/* SPDX-License-Identifier: Apache-2.0
 * Connects the metrics to the other modules. */
#include "agent/agent.h"

void agent_metrics_open(struct agent *agent)
{
	const struct metrics_config config = {.loop = &agent->loop,
					      .dir = agent->config.dir,
					      .self = agent->config.id,
					      .records_history = !agent->config.has_no_history,
					      .timing = node_timing(agent->node),
					      .settings = &agent->config.jobs,
					      .store = agent->store,
					      .consensus = agent->consensus,
					      .node = agent->node,
					      .net = agent->net,
					      .page = agent->page,
					      .audit = audit_status(agent->api.audit),
					      .fleet = &agent->api.fleet_metrics,
					      .policies = &agent->api.policy_metrics,
					      .answer = ctl_answer,
					      .alert_code = alert_code_name,
					      .ctl = &agent->ctl,
					      .move_vm = planning_move_vm};

	agent->api.metrics = metrics_open(&config);
}

void agent_committed_cb(void *ctx, usec_t latency)
{
	struct agent *agent = ctx;

	if (agent->api.metrics)
		metrics_committed(agent->api.metrics, latency);
}

void agent_vm_fails_over_cb(void *ctx, const struct store_vm *vm, node_id_t to, usec_t wall, usec_t waited)
{
	metrics_vm_fails_over(((struct agent *)ctx)->api.metrics, vm, to, wall, waited);
}
