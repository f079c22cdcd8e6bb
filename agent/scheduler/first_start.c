/* SPDX-License-Identifier: Apache-2.0
 * The replicas of a new VM are created before the rest of its group is known. Its first start therefore considers every
 * node that could store its disks, and waits while scheduler_follow_rules() brings them to the chosen one. */
#include "agent/scheduler/internal.h"

#define FIRST_START_WAIT (120 * USEC_PER_SEC)

static bool has_preference(const struct scheduler_view *view, const struct scheduler_rules *rules)
{
	bool found = rules->affinity.id || rules->anti_affinity.id || rules->avoided;

	for (size_t i = 0; i < view->n_nodes && !found; i++)
		found = view->nodes[i].can_run && scheduler_avoids(&view->nodes[i]);
	return found;
}

static bool may_wait(const struct scheduler_view *view, const struct scheduler_vm *vm)
{
	return vm->first_start_since && view->now < vm->first_start_since + FIRST_START_WAIT && !view->is_forecast &&
	       !vm->owner && vm->n_disks > 0 && !vm->is_export && has_preference(view, &vm->rules);
}

node_set_t first_start_nodes(const struct scheduler_view *view, const struct scheduler_vm *vm)
{
	node_set_t found = 0;

	if (!may_wait(view, vm))
		return 0;
	for (size_t i = 0; i < view->n_nodes; i++)
		if (rules_can_store(&view->nodes[i], vm, !vm->has_pinned_disks))
			found |= node_set_of(view->nodes[i].node);
	return found;
}

node_id_t first_start_target(const struct layout *l, const struct scheduler_vm *vm)
{
	if (!may_wait(l->view, vm))
		return 0;
	return vm->bound_for ? vm->bound_for : best_node(l, vm, 0);
}

bool scheduler_awaits_replica(const struct scheduler_view *view, const struct scheduler_vm *vm)
{
	struct layout l;
	node_id_t target;

	if (!may_wait(view, vm))
		return false;
	layout_init(view, &l);
	target = first_start_target(&l, vm);
	return target && !can_lead_disks(view, vm, target);
}
