/* SPDX-License-Identifier: Apache-2.0
 * Plans the moves that free nodes, so that they can be switched off. */
#include "features/planning/search.h"

static node_set_t nodes_up(const struct scheduler_view *view)
{
	node_set_t up = 0;

	for (size_t i = 0; i < view->n_nodes; i++)
		up |= view->nodes[i].is_up ? node_set_of(view->nodes[i].node) : 0;
	return up;
}

static bool keeps_quorum(const struct search *s, node_set_t off)
{
	return __builtin_popcountll(s->in->voters & nodes_up(s->view) & ~off) - 1 >
	       __builtin_popcountll(s->in->voters) / 2;
}

/* Assign a replica of @size to the node with the most space, except those in @taken. 0: it fits on none. */
static node_set_t find_space(uint64_t space[NODES_MAX + 1], node_set_t taken, uint64_t size)
{
	node_id_t best = 0;

	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (!(taken & node_set_of(id)) && space[id] >= size && space[id] > space[best])
			best = id;
	space[best] -= best ? size : 0;
	return node_set_of(best);
}

static bool keeps_pool(const struct balance_input *in, node_set_t off, pool_id_t pool)
{
	uint64_t space[NODES_MAX + 1] = {0};
	node_set_t up = nodes_up(in->view);

	for (const struct scheduler_node *node = in->view->nodes; node < in->view->nodes + in->view->n_nodes; node++)
		space[node->node] =
			node->is_up && node->has_engine && !node->is_away ? scheduler_pool(node, pool).unpromised : 0;
	for (const struct balance_volume *v = in->volumes; v < in->volumes + in->n_volumes; v++) {
		node_set_t left = v->holders & up & ~off, added = NODE_SET_ALL;

		if (!(v->holders & off) || v->pool != pool)
			continue;
		while (added && (uint32_t)__builtin_popcountll(left) < v->wanted) {
			added = find_space(space, left | off, v->size);
			left |= added;
		}
		if (!added || v->pinned & off || !(v->in_sync & up))
			return false;
	}
	return true;
}

/* Each pool is checked at its first volume. */
bool balance_keeps_replicas(const struct balance_input *in, node_set_t off)
{
	for (const struct balance_volume *v = in->volumes; v < in->volumes + in->n_volumes; v++) {
		const struct balance_volume *first = in->volumes;

		while (v->pool && first->pool != v->pool)
			first++;
		if (v->pool && first == v && !keeps_pool(in, off, v->pool))
			return false;
	}
	return keeps_pool(in, off, 0);
}

/* The last node of @order, after the position @at, that can take @vm. Nodes with its disks are preferred. */
static node_id_t pack_target(struct search *s, const struct vm_order *order, size_t at, size_t vm)
{
	for (int may_copy = 0; may_copy <= 1; may_copy++)
		for (size_t i = order->n - 1; i > at; i--) {
			const struct scheduler_node *to = &s->view->nodes[order_at(order, i)];

			if (search_load_with(s, to->node, vm, 1) <= s->in->threshold - s->in->tolerance / 2 &&
			    search_may_move(s, vm, to, may_copy))
				return to->node;
		}
	return 0;
}

/* Returns why the node at the position @at is needed, or NULL. */
static const char *try_to_free(struct search *s, const struct vm_order *order, size_t at)
{
	node_id_t id = s->view->nodes[order_at(order, at)].node;
	node_set_t off = s->plan->spare | node_set_of(id);

	if (!keeps_quorum(s, off))
		return "the quorum would not survive another failure";
	if (!balance_keeps_replicas(s->in, off))
		return "the other nodes cannot hold its replicas";
	for (size_t vm = 0; vm < s->view->n_vms; vm++) {
		node_id_t to;

		if (s->view->vms[vm].owner != id)
			continue;
		if (!search_is_movable(s, vm))
			return "one of its VMs has just started or moved, or is excluded from balancing";
		to = pack_target(s, order, at, vm);
		if (!to)
			return "no other node can take one of its VMs";
		search_move(s, vm, to, !scheduler_has_disks(&s->view->vms[vm], to) && search_can_copy(s, vm) ? to : 0,
			    id, BALANCE_PACK);
	}
	/* The replicas of the nodes that are off will be elsewhere by then. */
	scheduler_forecast_failure(&s->plan->state, 0, &s->plan->trial);
	for (struct scheduler_vm *vm = s->plan->trial.vms; vm < s->plan->trial.vms + s->view->n_vms; vm++)
		for (size_t i = 0; vm->n_disks > 0 && i < vm->disks[0].n_replicas; i++)
			if (off & node_set_of(vm->disks[0].replicas[i].node))
				vm->n_disks = 0;
	if (!search_keeps_tolerance(s, &s->plan->state, 0) || !search_keeps_tolerance(s, &s->plan->trial, off))
		return "its capacity is the reserve for a failover";
	return NULL;
}

/* The order does not depend on the load: first the nodes without a vote, then the small ones, then the newest. */
void search_pack(struct search *s)
{
	struct vm_order order = {0};

	for (size_t i = 0; i < s->view->n_nodes; i++) {
		const struct scheduler_node *node = &s->view->nodes[i];
		uint64_t is_voter = (s->in->voters & node_set_of(node->node)) != 0;

		if (node->can_run)
			order_add(&order, i, is_voter << 47 | node->memory_bytes >> 30 << 8 | (NODES_MAX - node->node));
	}
	order_sort(&order);
	for (size_t at = 0; at < order.n && !s->plan->is_partial; at++) {
		node_id_t id = s->view->nodes[order_at(&order, at)].node;
		size_t n_kept = s->plan->n_moves;
		const char *reason = try_to_free(s, &order, at);

		s->plan->needed_for[id] = s->plan->is_partial ? NULL : reason;
		if (reason)
			search_undo(s, n_kept);
		else
			s->plan->spare |= node_set_of(id);
	}
}
