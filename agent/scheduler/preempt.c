/* SPDX-License-Identifier: Apache-2.0
 * Chooses the preemptible VMs that yield to a waiting VM of their project with a higher priority.
 *
 * Claims are not stored. Every plan derives them again, and arrives at the same victims because a VM that is already
 * stopping costs nothing. */
#include "agent/scheduler/internal.h"

/* A node with free capacity may only be late, or not have reported to a new leader yet. */
#define PREEMPT_AFTER (3 * USEC_PER_SEC)

/* One node, with victims removed until the claimant fits. */
struct trial {
	bool is_eligible, fits;
	struct use use;
	uint64_t cost; /* the highest priority among the victims, then their number */
	size_t end;    /* of its victims among the candidates */
};

static bool is_stopping(const struct scheduler_vm *vm)
{
	return vm->ending || !vm->run || vm->out != SCHEDULER_IN;
}

void claims_init(const struct scheduler_view *view, struct claims *ret)
{
	*ret = (struct claims){0};
	for (size_t i = 0; i < view->n_vms; i++)
		if (view->vms[i].rules.is_preemptible)
			order_add(&ret->candidates, i, is_stopping(&view->vms[i]) ? 0 : 1ULL + view->vms[i].priority);
	order_sort(&ret->candidates);
}

bool claims_are_due(const struct scheduler_view *view, const struct scheduler_vm *vm)
{
	return view->is_forecast || vm->out == SCHEDULER_LAPSED || view->now >= vm->waiting_since + PREEMPT_AFTER;
}

static bool yields(const struct scheduler_view *view, size_t candidate, const struct scheduler_vm *vm)
{
	const struct scheduler_vm *other = &view->vms[candidate];

	for (size_t i = 0; i < vm->rules.n_after; i++)
		if (vm->rules.after[i] == candidate)
			return false;
	return other->rules.project == vm->rules.project && other->priority < vm->priority &&
	       (!vm->rules.affinity.id || other->rules.affinity.id != vm->rules.affinity.id);
}

/* The candidate at @position, if stopping it would free capacity for @vm. */
static const struct scheduler_vm *victim_at(const struct claims *claims, const struct layout *l, size_t position,
					    const struct scheduler_vm *vm)
{
	size_t i = order_at(&claims->candidates, position);

	return !claims->claimants[i] && !l->bound_for[i] && yields(l->view, i, vm) ? &l->view->vms[i] : NULL;
}

static void run_trials(const struct claims *claims, const struct layout *l, const struct scheduler_vm *vm,
		       struct trial *trials)
{
	struct choice c;

	rules_choice(l, vm, FOR_START, &c);
	for (size_t i = 0; i < l->view->n_nodes; i++) {
		const struct scheduler_node *node = &l->view->nodes[i];
		const struct use *now = &l->uses[node->node], *change = &claims->changes[node->node];
		struct trial *t = &trials[node->node];

		t->is_eligible = layout_obstacle(l, &c, vm, node) == OBSTACLE_CAPACITY;
		t->use = (struct use){now->memory_bytes + change->memory_bytes, now->vcpus + change->vcpus,
				      now->guests + change->guests};
		t->fits = t->is_eligible && use_fits(l->view, node, &t->use, vm);
	}
	for (size_t i = 0; i < claims->candidates.n; i++) {
		const struct scheduler_vm *victim = victim_at(claims, l, i, vm);
		struct trial *t = victim ? &trials[victim->owner] : NULL;

		if (!t || !t->is_eligible || t->fits)
			continue;
		use_remove(&t->use, victim);
		if (!is_stopping(victim))
			t->cost = (uint64_t)victim->priority << 16 | ((t->cost & UINT16_MAX) + 1);
		t->end = i + 1;
		t->fits = use_fits(l->view, l->nodes[victim->owner], &t->use, vm);
	}
}

/* In reverse, to spare a small victim that a later, larger one has made unnecessary. */
static void mark_victims(struct claims *claims, const struct layout *l, const struct scheduler_vm *vm, node_id_t node,
			 struct trial *t)
{
	for (size_t i = t->end; i-- > 0;) {
		const struct scheduler_vm *victim = victim_at(claims, l, i, vm);

		if (!victim || victim->owner != node)
			continue;
		use_add(&t->use, victim);
		if (use_fits(l->view, l->nodes[node], &t->use, vm))
			continue;
		use_remove(&t->use, victim);
		use_remove(&claims->changes[node], victim);
		claims->claimants[victim - l->view->vms] = vm;
	}
}

bool claims_add(struct claims *claims, const struct layout *l, const struct scheduler_vm *vm)
{
	struct trial trials[NODES_MAX + 1] = {0};
	node_id_t best = 0;

	if (claims->candidates.n == 0 || vm->is_export)
		return false;
	run_trials(claims, l, vm, trials);
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (trials[node].fits && (!best || trials[node].cost < trials[best].cost))
			best = node;
	if (!best)
		return false;
	mark_victims(claims, l, vm, best, &trials[best]);
	use_add(&claims->changes[best], vm);
	for (size_t i = 0; i < claims->candidates.n; i++)
		if (yields(l->view, order_at(&claims->candidates, i), vm))
			claims->barred[order_at(&claims->candidates, i)] |= node_set_of(best);
	return true;
}
