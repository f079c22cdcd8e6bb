/* SPDX-License-Identifier: Apache-2.0
 * A service moves only if it must, because a move ends its connections. It leaves an unreliable node only for
 * one that is not avoided, and never returns by itself, so it cannot move back and forth. */
#include "features/load_balancers/holder.h"

/* Each flaw outweighs all lesser ones together. */
static uint32_t cost(const struct holder_node *node)
{
	return (8u * node->has_failed_check + 4u * node->is_draining + 2u * node->is_avoided + node->is_unverified) *
		       (HELD_MAX + 1) +
	       node->held;
}

static const char *reason_to_leave(const struct holder_node *holder, const struct holder_node *best)
{
	if (holder->has_error)
		return "the node cannot serve it";
	if (holder->is_draining && !best->is_draining)
		return "the node is draining";
	if (holder->is_unreliable && !best->is_avoided && !best->is_draining && !best->has_failed_check)
		return "the node is unreliable or set aside";
	return NULL;
}

node_id_t holder_choose(const struct holder_view *view, const char **ret_reason)
{
	const struct holder_node *nodes = view->nodes, *holder = &nodes[view->holder];
	const char *reason;
	node_id_t best = 0;

	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (nodes[id].is_up && !nodes[id].has_error && (!best || cost(&nodes[id]) < cost(&nodes[best])))
			best = id;
	if (view->is_free) {
		*ret_reason =
			view->holder ? "the holder's lease has expired" : "the usable node with the fewest services";
		return best;
	}
	reason = best ? reason_to_leave(holder, &nodes[best]) : NULL;
	*ret_reason = reason ? reason : "";
	return reason ? 0 : view->holder;
}
