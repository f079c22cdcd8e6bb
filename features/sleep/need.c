/* SPDX-License-Identifier: Apache-2.0
 * Determines whether the cluster can do without some nodes, by running the scheduler without them. */
#include "features/sleep/decide.h"

#include <stdlib.h>

/* The nodes that might run a VM that is down in @f. A node without data is no help to one that lacks its disks. */
static node_set_t find_helpers(const struct scheduler_forecast *f, node_set_t candidates, bool has_failure)
{
	node_set_t helpers = 0;

	for (size_t i = 0; i < f->view.n_vms; i++) {
		const struct scheduler_vm *vm = &f->vms[i];
		node_set_t allowed = candidates & ~helpers & ~vm->rules.excluded &
				     (vm->devices.all ? vm->devices.nodes : NODE_SET_ALL);
		enum scheduler_fate fate;

		if (!allowed || vm->is_export || (has_failure && vm->rules.is_preemptible))
			continue;
		fate = scheduler_forecast_fate(f, i);
		if (fate != SCHEDULER_ALL_GO_ON && fate != SCHEDULER_TIED &&
		    (fate != SCHEDULER_NO_PLACE || vm->n_disks == 0))
			helpers |= allowed;
	}
	return helpers;
}

/* It is not known yet where the replicas of @off will go. The last check before a power-off sees their real places. */
static void release_disks(struct scheduler_forecast *f, node_set_t off)
{
	for (struct scheduler_vm *vm = f->vms; vm < f->vms + f->view.n_vms; vm++) {
		for (size_t i = 0; vm->n_disks > 0 && i < vm->disks[0].n_replicas; i++)
			if (off & node_set_of(vm->disks[0].replicas[i].node))
				vm->n_disks = 0;
		if (vm->n_disks == 0)
			vm->is_immovable = false;
	}
}

static struct sleep_need need_of_vms(const struct scheduler_view *view, node_set_t off, node_set_t candidates)
{
	struct scheduler_forecast *without = xrealloc(NULL, 2 * sizeof *without), *scratch = without + 1;
	struct sleep_need need = {.why = "a VM has no other node to run on", .is_urgent = true};

	scheduler_forecast(view, scratch);
	release_disks(scratch, off);
	scheduler_forecast_failure(scratch, off, without);
	scheduler_forecast_limit(without);
	need.nodes = find_helpers(without, candidates, false);
	for (size_t i = 0; i < view->n_nodes && !need.nodes; i++) {
		scheduler_forecast_failure(without, node_set_of(view->nodes[i].node), scratch);
		need = (struct sleep_need){find_helpers(scratch, candidates, true),
					   .why = "its capacity is the reserve for a failover"};
	}
	free(without);
	return need.nodes ? need : (struct sleep_need){0};
}

struct sleep_need sleep_need(const struct sleep_input *in, node_set_t off, node_set_t candidates)
{
	const struct balance_input *c = &in->cluster;
	struct sleep_need need = need_of_vms(c->view, off, candidates);
	unsigned members = 0, stores = 0;

	if (need.why)
		return need;
	for (const struct scheduler_node *n = c->view->nodes; n < c->view->nodes + c->view->n_nodes; n++) {
		bool is_on = in->nodes[n->node].boot && !(off & node_set_of(n->node));

		members += is_on;
		stores += is_on && n->has_engine && !n->is_away;
	}
	if (members < in->voters_wanted)
		return (struct sleep_need){candidates, .why = "too few other nodes can vote"};
	for (const struct balance_volume *v = c->volumes; v < c->volumes + c->n_volumes; v++) {
		if (v->pinned & candidates)
			return (struct sleep_need){v->pinned & candidates, .why = "a volume is pinned to it"};
		if (v->wanted > stores)
			return (struct sleep_need){candidates, .why = "too few other nodes can hold replicas"};
	}
	return need;
}
