/* SPDX-License-Identifier: Apache-2.0
 * Plans the moves that restore N+1.
 *
 * A VM can fail over only to a node that has its disks, so free memory elsewhere is no reserve. For each node whose
 * failure costs something, the search takes the first move that lowers that cost. It tries the least disruptive kind
 * first: a replica of one of the node's VMs, then a migration of one, and then a migration of another VM, which frees a
 * standby. Every kept move lowers a cost and raises none, so the search ends. */
#include "features/planning/search.h"

#include <math.h>
#include <string.h>

/* Try @added in place of each holder in @droppable. */
static bool exchange(struct search *s, size_t vm, node_id_t to, node_id_t added, node_set_t droppable, node_id_t helped)
{
	for (; droppable && !s->plan->is_partial; droppable &= droppable - 1) {
		search_move(s, vm, to, added, (node_id_t)__builtin_ctzll(droppable) + 1, BALANCE_RESERVE);
		if (search_accept(s, helped))
			return true;
	}
	return false;
}

static bool move_replica(struct search *s, size_t vm, const struct scheduler_node *to, node_id_t helped)
{
	const node_id_t owner = s->view->vms[vm].owner;
	const node_set_t holders = search_can_copy(s, vm);

	return owner == helped && holders && !(holders & node_set_of(to->node)) && search_may_store(s, vm, to) &&
	       exchange(s, vm, owner, to->node, holders & ~node_set_of(owner), helped);
}

static bool migrate(struct search *s, size_t i, const struct scheduler_node *to, node_id_t helped)
{
	const struct scheduler_vm *vm = &s->view->vms[i];
	const node_set_t holders = search_can_copy(s, i);

	if (s->in->vms[i].is_cooling ||
	    search_load_with(s, to->node, i, 1) > fmaxf(s->in->threshold, search_load(s, vm->owner)) ||
	    !search_may_move(s, i, to, holders != 0))
		return false;
	if (scheduler_has_disks(vm, to->node))
		return exchange(s, i, to->node, 0, node_set_of(vm->owner), helped);
	return exchange(s, i, to->node, to->node, holders, helped);
}

enum kind_of_move { REPLICA, OWN_VM, OTHER_VM };

static bool help(struct search *s, node_id_t helped, enum kind_of_move last)
{
	for (enum kind_of_move kind = REPLICA; kind <= last; kind++)
		for (size_t vm = 0; vm < s->view->n_vms && !s->plan->is_partial; vm++) {
			if (!search_is_open(s, vm) || (s->view->vms[vm].owner == helped) == (kind == OTHER_VM))
				continue;
			for (const struct scheduler_node *to = s->view->nodes; to < s->view->nodes + s->view->n_nodes;
			     to++)
				if (to->node != helped && (kind == REPLICA ? move_replica : migrate)(s, vm, to, helped))
					return true;
		}
	return false;
}

/* Migrations must remove the whole shortage. Otherwise they would follow every peak of a site that is too small. */
static void help_fully(struct search *s, node_id_t helped)
{
	const size_t n_kept = s->plan->n_moves;
	const bool adds_reserve = s->plan->adds_reserve;
	struct failure_cost costs[NODES_MAX + 1];

	memcpy(costs, s->costs, sizeof costs);
	while (s->costs[helped].bytes > 0 && help(s, helped, OTHER_VM))
		;
	if (s->costs[helped].bytes == 0)
		return;
	search_undo(s, n_kept);
	memcpy(s->costs, costs, sizeof costs);
	s->plan->adds_reserve = adds_reserve;
}

void search_restore_reserve(struct search *s)
{
	for (size_t n = SIZE_MAX; s->is_complete && n != s->plan->n_moves;) {
		n = s->plan->n_moves;
		for (node_id_t id = 1; id <= NODES_MAX; id++) {
			while (s->costs[id].bytes > 0 && help(s, id, REPLICA))
				;
			help_fully(s, id);
		}
	}
}
