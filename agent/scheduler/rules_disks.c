/* SPDX-License-Identifier: Apache-2.0
 * Places replicas where the rules allow their VM to run, because a VM can only fail over to a node with its disks.
 *
 * Rules never reduce the number of replicas: if they allow too few nodes, other nodes store the rest. */
#include "agent/scheduler/internal.h"

#define RANK_VOTE_ONLY 1U
#define RANK_HAS_DATA  4U

/* Where the replicas of one VM should be, most important first. */
struct wishes {
	node_set_t selected;  /* by its selector and its devices */
	node_set_t permitted; /* by its hard group rules */
	node_set_t owner;
	node_set_t shared; /* with its affinity group */
	node_set_t new_zones;
	node_set_t preferred;
};

/* 0: the node cannot store @d. Among equal nodes, those that have the data win, so that the result is stable. */
static unsigned rank_as_holder(const struct scheduler_node *node, const struct scheduler_disk *d)
{
	const struct scheduler_pool pool = scheduler_pool(node, d->pool);

	for (size_t i = 0; i < d->n_replicas; i++) {
		const struct scheduler_replica *r = &d->replicas[i];

		if (r->node == node->node)
			return r->leaving || r->kept ? 0 : RANK_HAS_DATA + r->in_sync + (r->node == d->primary);
	}
	if (!node->is_up || !node->has_engine || node->unsound || pool.free < d->size || pool.unpromised < d->size ||
	    (d->unfit & node_set_of(node->node)))
		return 0;
	return RANK_VOTE_ONLY + SCHEDULER_VOTE_ONLY - node->host;
}

bool rules_can_store(const struct scheduler_node *node, const struct scheduler_vm *vm, bool may_copy)
{
	for (size_t i = 0; i < vm->n_disks; i++)
		if (rank_as_holder(node, &vm->disks[i]) < (may_copy ? RANK_VOTE_ONLY : RANK_HAS_DATA))
			return false;
	return vm->n_disks ? !scheduler_is_away(node, vm->disks) : !node->is_away;
}

static node_id_t best_holder(const struct scheduler_view *view, const struct scheduler_disk *d, const struct wishes *w)
{
	const node_set_t sets[] = {w->selected, w->permitted, w->owner, w->shared, w->new_zones, w->preferred};
	uint64_t highest = 0;
	node_id_t best = 0;

	for (size_t i = 0; i < view->n_nodes; i++) {
		const struct scheduler_node *node = &view->nodes[i];
		unsigned as_holder = scheduler_is_away(node, d) ? 0 : rank_as_holder(node, d);
		uint64_t rank = as_holder > RANK_VOTE_ONLY; /* no rule is worth a copy to a node that runs no VMs */

		for (size_t k = 0; k < ARRAY_LEN(sets); k++)
			rank = rank << 1 | ((sets[k] & node_set_of(node->node)) != 0);
		rank = rank << 1 |
		       (as_holder >= RANK_HAS_DATA || !scheduler_avoids(node)); /* no data leaves for that */
		rank = (rank << 3 | as_holder) << 32 | (as_holder < RANK_HAS_DATA ? UINT32_MAX - node->replicas : 0);
		if (as_holder && rank > highest && !scheduler_is_named(d, node->node)) {
			highest = rank;
			best = node->node;
		}
	}
	return best;
}

/* The first member with disks chooses nodes that suit all members, and the others follow it. */
static node_set_t shared_nodes(const struct layout *l, const struct scheduler_vm *vm)
{
	node_set_t selected = NODE_SET_ALL, followed = 0;
	const struct scheduler_vm *first = vm;

	for (const struct scheduler_vm *m = vm; (m = rules_next_partner(l->view, vm, m));) {
		selected &= ~m->rules.excluded;
		if (m->n_disks > 0 && m < first)
			first = m;
	}
	for (size_t i = 0; i < SCHEDULER_REPLICAS_MAX; i++)
		followed |= layout_domain(l, first->disks->nodes[i], vm->rules.affinity.by_zone);
	return followed ? followed : selected;
}

void rules_name_holders(const struct layout *l, const struct scheduler_vm *vm, node_id_t target, bool has_preferences,
			struct scheduler_disk *d)
{
	struct wishes w = {.selected = ~vm->rules.excluded & (vm->devices.all ? vm->devices.nodes : NODE_SET_ALL),
			   .owner = node_set_of(vm->owner),
			   .shared = has_preferences ? shared_nodes(l, vm) : NODE_SET_ALL,
			   .new_zones = NODE_SET_ALL,
			   .preferred = has_preferences ? ~vm->rules.avoided : NODE_SET_ALL};
	struct choice c;

	rules_choice(l, vm, FOR_START, &c);
	for (size_t i = 0; i < d->wanted; i++) {
		w.permitted = ~c.repelled;
		if (i == 0 && c.anchored && vm->rules.affinity.is_hard) /* the others serve the group's failover */
			w.permitted &= c.anchored;
		d->nodes[i] = i == 0 && target ? target : best_holder(l->view, d, &w);
		if (vm->rules.spreads_replicas)
			w.new_zones &= ~layout_domain(l, d->nodes[i], true);
	}
}

static bool should_follow(const struct scheduler_vm *vm, node_id_t target)
{
	const struct scheduler_rules *r = &vm->rules;

	for (size_t i = 0; i < vm->n_disks; i++)
		if (vm->disks[i].nodes[0])
			return false;
	return vm->n_disks > 0 && !vm->is_export &&
	       (target || r->excluded || r->avoided || r->affinity.id || r->anti_affinity.is_hard ||
		r->spreads_replicas);
}

void scheduler_follow_rules(const struct scheduler_view *view, struct scheduler_disk *disks)
{
	struct layout l;

	layout_init(view, &l);
	woken_name_reserves(&l, disks);
	for (size_t i = 0; i < view->n_vms; i++) {
		const struct scheduler_vm *vm = &view->vms[i];
		node_id_t target = first_start_target(&l, vm);

		if (!target)
			target = woken_target(&l, vm);
		if (should_follow(vm, target))
			rules_name_holders(&l, vm, target, true, &disks[vm->disks - disks]);
	}
}
