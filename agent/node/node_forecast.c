/* SPDX-License-Identifier: Apache-2.0
 * Forecasts the failure of each node from the leader's view. */
#include "agent/node/node_internal.h"

#include <stdlib.h>

/* For each pair of a node and a VM, in proportion to the cost: at most 1% of the event loop's time. */
#define LOSSES_VALID (USEC_PER_MS / 10)
#define QUIET_BEFORE (500 * USEC_PER_MS) /* longer than any forecast */
#define QUIET_AFTER  USEC_PER_SEC

void node_forecast_losses(const struct scheduler_view *view, struct node_losses *ret)
{
	struct scheduler_forecast *before = xrealloc(NULL, 2 * sizeof *before), *after = before + 1;

	scheduler_forecast(view, before);
	scheduler_forecast_limit(before);
	*ret = (struct node_losses){.of[0] = scheduler_loss(NULL, before)};
	for (size_t i = 0; i < view->n_nodes; i++) {
		scheduler_forecast_failure(before, node_set_of(view->nodes[i].node), after);
		ret->of[view->nodes[i].node] = scheduler_loss(before, after);
	}
	free(before);
}

bool node_failover_is_near(const struct node *n)
{
	usec_t now = n->env.now(n->env.ctx);

	for (size_t i = 0; i < n->n_nodes; i++) {
		usec_t expiry = n->leader.holders[n->nodes[i].node].wait_from + n->config.timing->takeover;

		if (now + QUIET_BEFORE >= expiry && now < expiry + QUIET_AFTER)
			return true;
	}
	return false;
}

const struct node_losses *node_losses(struct node *n)
{
	usec_t now = n->env.now(n->env.ctx);

	if (n->rules.losses_until == 0 || (now >= n->rules.losses_until && !node_failover_is_near(n))) {
		node_forecast_losses(node_view_to_explain(n), &n->rules.losses);
		n->rules.losses_until = now + LOSSES_VALID * n->n_nodes * n->n_vms;
	}
	return &n->rules.losses;
}
