/* SPDX-License-Identifier: Apache-2.0
 * Chooses the next live migration away from an unreliable node (L74).
 *
 * Each such node sends one guest at a time, the highest priority first. A target must be better in every known respect,
 * and have the disks in sync: a copy would load the very link or disk that is in doubt. Since no unreliable node is a
 * target, the migrations end. A VM without a target stays where it is. */
#include "agent/scheduler/internal.h"

#include <string.h>

static bool is_healthy(const struct layout *l, const struct scheduler_node *node, const struct scheduler_vm *vm)
{
	return !scheduler_avoids(node) && !(vm->cannot_start & node_set_of(node->node)) &&
	       !(vm->networks & (node->doubts | node->unplugged)) &&
	       use_is_within_budget(node, &l->uses[node->node], vm);
}

static node_id_t find_target(const struct layout *l, const struct scheduler_migration *m)
{
	struct scheduler_node nodes[NODES_MAX];
	struct scheduler_view narrowed = *l->view;

	narrowed.nodes = memcpy(nodes, l->view->nodes, narrowed.n_nodes * sizeof *nodes);
	for (size_t i = 0; i < narrowed.n_nodes; i++)
		nodes[i].can_run &= is_healthy(l, &nodes[i], &narrowed.vms[m->vm]);
	return scheduler_migration_target(&narrowed, m);
}

static bool can_leave(const struct scheduler_vm *vm)
{
	return vm->run && !vm->busy && !vm->ending && !vm->is_export && !vm->devices.all && vm->out == SCHEDULER_IN;
}

/* The nodes that are unreliable, are up, and send no guest yet. A drain moves its own. */
static node_set_t find_sources(const struct scheduler_view *view)
{
	node_set_t sources = 0;

	for (const struct scheduler_node *node = view->nodes; node < view->nodes + view->n_nodes; node++)
		if (node->is_unreliable && node->is_up && !node->is_draining)
			sources |= node_set_of(node->node);
	for (const struct scheduler_vm *vm = view->vms; vm < view->vms + view->n_vms; vm++)
		if (vm->target || vm->busy)
			sources &= ~node_set_of(vm->owner);
	return sources;
}

bool scheduler_evacuate(const struct scheduler_view *view, const struct scheduler_migration *candidates, size_t n,
			struct scheduler_move *ret)
{
	const node_set_t sources = find_sources(view);
	const struct scheduler_vm *first = NULL;
	struct layout l;

	layout_init(view, &l);
	for (const struct scheduler_migration *m = candidates; m < candidates + n; m++) {
		const struct scheduler_vm *vm = &view->vms[m->vm];
		node_id_t to;

		CHECK(m->vm < view->n_vms && m->needs_replicas);
		if (!(sources & node_set_of(vm->owner)) || !can_leave(vm) || (first && vm->priority <= first->priority))
			continue;
		to = find_target(&l, m);
		if (to == 0)
			continue;
		CHECK(!l.nodes[to]->is_unreliable);
		first = vm;
		*ret = (struct scheduler_move){.vm = m->vm, .to = to};
	}
	return first != NULL;
}

const char *scheduler_avoids(const struct scheduler_node *node)
{
	if (node->is_draining)
		return "is drained";
	if (node->is_in_maintenance)
		return "is in maintenance";
	if (node->is_unreliable || node->is_flapping)
		return "is flapping or unreliable";
	if (node->is_failing || node->disk_fails || node->unsound)
		return "has a fault";
	return node->is_away ? "is away" : NULL;
}
