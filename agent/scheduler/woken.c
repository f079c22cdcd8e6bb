/* SPDX-License-Identifier: Apache-2.0
 * A node loses its replicas to sleep, so it can help a VM that lacks capacity only if it gets them back. Each choice
 * here stays the same during the copy, and after it. */
#include "agent/scheduler/internal.h"

node_id_t woken_target(const struct layout *l, const struct scheduler_vm *vm)
{
	bool lacks_capacity = false;
	node_id_t target = 0;
	struct choice c;

	if (!vm->run || vm->owner || vm->n_disks == 0)
		return 0;
	rules_choice(l, vm, FOR_START, &c);
	c.awaitable = NODE_SET_ALL;
	for (const struct scheduler_node *n = l->view->nodes; n < l->view->nodes + l->view->n_nodes; n++) {
		enum scheduler_obstacle obstacle = layout_obstacle(l, &c, vm, n);
		bool has_disks = rules_can_store(n, vm, false);

		lacks_capacity |= has_disks && obstacle == OBSTACLE_CAPACITY;
		if (obstacle != OBSTACLE_NONE)
			continue;
		if (has_disks && !n->has_slept)
			return 0;
		if (has_disks || (!target && n->has_slept && rules_can_store(n, vm, true)))
			target = n->node;
	}
	return lacks_capacity ? target : 0;
}

/* ---- the reserve for a failover ---- */

/* The other disks follow the one with the fewest replicas. NULL: the replicas of @vm must stay where they are. */
static const struct scheduler_disk *leading_disk(const struct scheduler_vm *vm)
{
	const struct scheduler_disk *found = NULL;

	for (const struct scheduler_disk *d = vm->disks; d < vm->disks + vm->n_disks; d++) {
		if (d->nodes[0] || d->wanted < 2)
			return NULL;
		if (!found || d->wanted < found->wanted)
			found = d;
	}
	return found;
}

/* Where @vm should fail over to: a node that the rules choose for @disk anyway, or else a woken one. */
static node_id_t choose_reserve(const struct layout *l, const struct scheduler_vm *vm, struct scheduler_disk disk)
{
	node_set_t shunned = layout_domain(l, vm->owner, vm->rules.spreads_replicas);
	node_id_t holder = 0, woken = 0;
	bool lacks_capacity = false;
	struct choice c;

	rules_name_holders(l, vm, 0, &disk);
	rules_choice(l, vm, FOR_START, &c);
	c.awaitable = NODE_SET_ALL;
	for (const struct scheduler_node *n = l->view->nodes; n < l->view->nodes + l->view->n_nodes; n++) {
		enum scheduler_obstacle obstacle = layout_obstacle(l, &c, vm, n);
		bool is_holder = n->node != vm->owner && scheduler_is_named(&disk, n->node);

		lacks_capacity |= is_holder && obstacle == OBSTACLE_CAPACITY;
		if (obstacle != OBSTACLE_NONE)
			continue;
		if (is_holder && (!holder || !n->has_slept))
			holder = n->node;
		if (n->has_slept && !(shunned & node_set_of(n->node)) && rules_can_store(n, vm, !woken))
			woken = n->node;
	}
	return holder ? holder : lacks_capacity ? woken : 0;
}

static void plan_failover(struct layout *l, const struct scheduler_vm *vm, struct scheduler_disk *disks)
{
	const struct scheduler_disk *d = leading_disk(vm);
	node_id_t to = d ? choose_reserve(l, vm, *d) : best_node(l, vm, node_set_of(vm->owner));

	if (!to)
		return;
	if (d && l->nodes[to]->has_slept)
		rules_name_holders(l, vm, to, &disks[d - disks]);
	layout_move(l, vm, to);
}

static bool needs_reserve(const struct scheduler_vm *vm)
{
	return vm->run && vm->owner && vm->out == SCHEDULER_IN && !vm->target && !vm->bound_for && !vm->is_export &&
	       !vm->devices.ties && !vm->rules.is_preemptible;
}

static bool has_woken_node(const struct scheduler_view *view)
{
	for (size_t i = 0; i < view->n_nodes; i++)
		if (view->nodes[i].has_slept && view->nodes[i].can_run)
			return true;
	return false;
}

void woken_name_reserves(const struct layout *l, struct scheduler_disk *disks)
{
	const struct scheduler_vm *vms = l->view->vms;
	struct layout after = *l;
	struct vm_order order;

	if (!has_woken_node(l->view))
		return;
	order.n = 0;
	for (size_t i = 0; i < l->view->n_vms; i++)
		if (needs_reserve(&vms[i]))
			order_add(&order, i, (uint64_t)vms[i].owner << 32 | (UINT32_MAX - vms[i].priority));
	order_sort(&order);
	for (size_t i = 0; i < order.n; i++) {
		const struct scheduler_vm *vm = &vms[order_at(&order, i)];

		if (i > 0 && vm->owner != vms[order_at(&order, i - 1)].owner)
			after = *l;
		plan_failover(&after, vm, disks);
	}
}

static bool awaits_replica(const struct scheduler_vm *vm, const struct scheduler_node *n)
{
	for (const struct scheduler_disk *d = vm->disks; d < vm->disks + vm->n_disks; d++)
		if (scheduler_is_named(d, n->node) && scheduler_lead(d, n->node) == MEMBER_NEVER)
			return rules_can_store(n, vm, true);
	return false;
}

bool scheduler_awaits_reserve(const struct scheduler_view *view)
{
	for (const struct scheduler_node *n = view->nodes; n < view->nodes + view->n_nodes; n++)
		for (size_t i = 0; n->has_slept && n->can_run && i < view->n_vms; i++)
			if (awaits_replica(&view->vms[i], n))
				return true;
	return false;
}
