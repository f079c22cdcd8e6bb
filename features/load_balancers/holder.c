/* SPDX-License-Identifier: Apache-2.0
 * A service moves only if it must, because a move ends its connections. */
#include "features/load_balancers/holder.h"

/* Each flaw outweighs all lesser ones together. */
static uint32_t cost(const struct holder_node *node)
{
	return (4u * node->has_failed_check + 2u * node->is_draining + node->is_unverified) * (HELD_MAX + 1) +
	       node->held;
}

node_id_t holder_choose(const struct holder_view *view, const char **ret_reason)
{
	const struct holder_node *nodes = view->nodes, *holder = &nodes[view->holder];
	node_id_t best = 0;

	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (nodes[id].is_up && !nodes[id].has_error && (!best || cost(&nodes[id]) < cost(&nodes[best])))
			best = id;
	if (view->is_free) {
		*ret_reason =
			view->holder ? "the holder's lease has expired" : "the usable node with the fewest services";
		return best;
	}
	*ret_reason = holder->has_error ? "the node cannot serve it" : "the node is draining";
	return best && (holder->has_error || (holder->is_draining && !nodes[best].is_draining)) ? 0 : view->holder;
}
