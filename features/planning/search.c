/* SPDX-License-Identifier: Apache-2.0
 * Makes and judges single moves of balancing.
 *
 * A move changes the owner of a VM in a forecast, and may exchange one node of its replicas. The leader's own scheduler
 * then fails each node in turn. A move stays only if no failure costs more than before it, so no sequence of moves
 * takes N+1 away, and a gain is never given up by a later move. */
#include "features/planning/search.h"

#include <math.h>
#include <string.h>

#define PASSES_MAX     40000 /* over all VMs; less than a second in the largest cluster */
#define FAILURE_PASSES 20    /* the cost of forecasting one failure */

bool search_spend(struct search *s, size_t passes)
{
	s->passes += passes;
	s->plan->is_partial |= s->passes > PASSES_MAX;
	return !s->plan->is_partial;
}

static void recount(struct search *s)
{
	layout_init(s->view, &s->layout);
	memset(s->cpus, 0, sizeof s->cpus);
	memset(s->lasting_cpus, 0, sizeof s->lasting_cpus);
	for (size_t i = 0; i < s->view->n_vms; i++) {
		s->cpus[s->view->vms[i].owner] += s->in->vms[i].cpus;
		s->lasting_cpus[s->view->vms[i].owner] += s->in->vms[i].lasting_cpus;
	}
}

/* ---- loads ---- */

static float load_of(const struct search *s, node_id_t id, float cpus, size_t vm, int change)
{
	const struct scheduler_node *node = s->layout.nodes[id];
	struct use use = s->layout.uses[id];

	if (!node || !node->cpus || !node->memory_bytes)
		return 0;
	if (change)
		(change > 0 ? use_add : use_remove)(&use, &s->view->vms[vm]);
	return fmaxf(cpus / (float)node->cpus, (float)scheduler_memory_needed(use.memory_bytes, use.guests) /
						       (float)scheduler_memory_budget(node->memory_bytes));
}

float search_load_with(const struct search *s, node_id_t id, size_t vm, int change)
{
	return load_of(s, id, s->cpus[id] + (change ? (float)change * s->in->vms[vm].cpus : 0), vm, change);
}

float search_load(const struct search *s, node_id_t id)
{
	return search_load_with(s, id, NO_VM, 0);
}

float search_lasting_load(const struct search *s, node_id_t id, size_t but)
{
	return but == NO_VM ? load_of(s, id, s->lasting_cpus[id], but, 0)
			    : load_of(s, id, s->lasting_cpus[id] - s->in->vms[but].lasting_cpus, but, -1);
}

/* ---- what may move where ---- */

bool search_is_open(const struct search *s, size_t i)
{
	const struct scheduler_vm *vm = &s->view->vms[i], *was = &s->in->view->vms[i];

	return s->plan->n_moves < BALANCE_MOVES_MAX && !s->in->vms[i].is_fixed && !vm->is_export && !vm->devices.all &&
	       !vm->target && vm->owner && vm->owner == was->owner && vm->disks == was->disks &&
	       s->layout.nodes[vm->owner]->can_run;
}

bool search_is_movable(const struct search *s, size_t vm)
{
	return !s->is_done[vm] && !s->in->vms[vm].is_cooling && search_is_open(s, vm);
}

/* Empty unless it has as many replicas as it wants, and all are in sync. */
static node_set_t holders_of(const struct scheduler_disk *d)
{
	node_set_t holders = 0;

	for (const struct scheduler_replica *r = d->replicas; r < d->replicas + d->n_replicas; r++) {
		if (!r->good || r->leaving || r->kept || r->broken)
			return 0;
		holders |= node_set_of(r->node);
	}
	return d->n_replicas == d->wanted && !d->filling && !d->disputed && !d->damaged ? holders : 0;
}

/* The replicas of an affinity group follow each other. */
node_set_t search_can_copy(const struct search *s, size_t i)
{
	const struct scheduler_vm *vm = &s->view->vms[i];
	const node_set_t holders = vm->n_disks > 0 ? holders_of(vm->disks) : 0;

	for (size_t k = 1; k < vm->n_disks; k++)
		if (holders_of(&vm->disks[k]) != holders)
			return 0;
	return s->is_complete && !vm->has_pinned_disks && !vm->rules.affinity.id && holders & node_set_of(vm->owner)
		       ? holders
		       : 0;
}

static bool is_suitable(const struct search *s, const struct scheduler_vm *vm, const struct scheduler_node *to)
{
	return !((s->in->hot | s->in->shunned | vm->cannot_start) & node_set_of(to->node)) && !scheduler_avoids(to) &&
	       !(vm->networks & (to->doubts | to->unplugged));
}

bool search_may_store(const struct search *s, size_t i, const struct scheduler_node *to)
{
	const struct scheduler_vm *vm = &s->view->vms[i];

	return to->can_run && is_suitable(s, vm, to) && rules_can_store(to, vm, true) &&
	       scheduler_pools_fit(to, vm, true, s->copied_bytes[to->node]);
}

bool search_may_move(struct search *s, size_t i, const struct scheduler_node *to, bool may_copy)
{
	const struct scheduler_vm *vm = &s->view->vms[i];
	const struct scheduler_migration m = {
		.vm = i, .is_baseline = s->in->vms[i].is_baseline, .needs_replicas = !may_copy || vm->has_pinned_disks};
	struct choice c;

	if (!is_suitable(s, vm, to) || !use_is_within_budget(to, &s->layout.uses[to->node], vm) ||
	    (!scheduler_has_disks(vm, to->node) && (m.needs_replicas || !search_may_store(s, i, to))))
		return false;
	if (!search_spend(s, 1) || scheduler_migration_refusal(s->view, &m, to->node))
		return false;
	rules_choice(&s->layout, vm, FOR_MIGRATION, &c);
	return rules_penalty(&c, vm, to) <= rules_penalty(&c, vm, s->layout.nodes[vm->owner]);
}

/* ---- moves ---- */

static uint64_t disk_bytes(const struct scheduler_vm *vm)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < vm->n_disks; i++)
		bytes += vm->disks[i].size;
	return bytes;
}

void search_move(struct search *s, size_t i, node_id_t to, node_id_t added, node_id_t dropped, enum balance_cause cause)
{
	struct scheduler_vm *vm = &s->plan->state.vms[i];
	struct scheduler_disk *d = &s->plan->disks[s->plan->n_moves];
	struct balance_move *move = &s->plan->moves[s->plan->n_moves];

	CHECK(search_is_open(s, i));
	s->plan->n_moves++;
	*move = (struct balance_move){
		i, vm->owner, to, cause, .from_load = search_load(s, vm->owner), .to_load = search_load(s, to)};
	if (added) {
		move->added = added;
		move->dropped = dropped;
		move->holders = search_can_copy(s, i) ^ node_set_of(added) ^ node_set_of(dropped);
		CHECK(move->holders & node_set_of(to) &&
		      (uint32_t)__builtin_popcountll(move->holders) == vm->disks->wanted);
		s->copied_bytes[added] += disk_bytes(vm);
		*d = vm->disks[0];
		d->primary = to;
		memset(d->nodes, 0, sizeof d->nodes);
		for (size_t k = 0; k < d->n_replicas; k++)
			d->replicas[k].node = d->replicas[k].node == dropped ? added : d->replicas[k].node;
		vm->disks = d;
		vm->n_disks = 1;
	}
	vm->owner = to;
	recount(s);
}

void search_undo(struct search *s, size_t n_kept)
{
	while (s->plan->n_moves > n_kept) {
		const struct balance_move *move = &s->plan->moves[--s->plan->n_moves];
		struct scheduler_vm *vm = &s->plan->state.vms[move->vm];

		vm->owner = move->from;
		vm->disks = s->in->view->vms[move->vm].disks;
		vm->n_disks = s->in->view->vms[move->vm].n_disks;
		s->copied_bytes[move->added] -= move->added ? disk_bytes(vm) : 0;
	}
	recount(s);
}

/* ---- failures ---- */

static struct failure_cost cost_of(struct search *s, const struct scheduler_forecast *before, node_set_t failed)
{
	struct scheduler_loss loss;

	scheduler_forecast_failure(before, failed, &s->plan->failed);
	loss = scheduler_loss(before, &s->plan->failed);
	return (struct failure_cost){loss.vms ? loss.vms + 1 : loss.overcommitted != 0, loss.shortfall_bytes};
}

static bool is_less(struct failure_cost a, struct failure_cost b)
{
	return a.count != b.count ? a.count < b.count : a.bytes < b.bytes;
}

static bool find_costs(struct search *s, const struct scheduler_forecast *state, node_set_t off,
		       struct failure_cost ret[NODES_MAX + 1])
{
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		ret[id] = (struct failure_cost){0};
		if (s->layout.uses[id].guests == 0)
			continue;
		ret[id] = cost_of(s, state, off | node_set_of(id));
		if (!search_spend(s, FAILURE_PASSES) || is_less(s->costs[id], ret[id]))
			return false;
	}
	return true;
}

bool search_keeps_tolerance(struct search *s, const struct scheduler_forecast *state, node_set_t off)
{
	return find_costs(s, state, off, (struct failure_cost[NODES_MAX + 1]){0});
}

/* Otherwise the VM's placement rules would copy the replica back. */
static bool rules_keep_holders(const struct search *s, const struct balance_move *move)
{
	const struct scheduler_vm *vm = &s->view->vms[move->vm];
	struct scheduler_disk d = vm->disks[0];
	node_set_t named = 0;

	rules_name_holders(&s->layout, vm, 0, true, &d);
	for (size_t i = 0; i < d.wanted; i++)
		named |= node_set_of(d.nodes[i]);
	return named == move->holders;
}

bool search_accept(struct search *s, node_id_t helped)
{
	const struct balance_move *move = &s->plan->moves[s->plan->n_moves - 1];
	struct failure_cost costs[NODES_MAX + 1];

	if ((move->added && !rules_keep_holders(s, move)) ||
	    (helped && (!search_spend(s, FAILURE_PASSES) ||
			!is_less(cost_of(s, &s->plan->state, node_set_of(helped)), s->costs[helped]))) ||
	    !find_costs(s, &s->plan->state, 0, costs)) {
		search_undo(s, s->plan->n_moves - 1);
		return false;
	}
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		s->plan->adds_reserve |= is_less(costs[id], s->costs[id]);
		s->costs[id] = costs[id];
	}
	return true;
}

/* The replica that the VM leaves behind is given up first, because its node has the load. */
bool search_try(struct search *s, size_t vm, node_id_t to, enum balance_cause cause)
{
	const node_id_t from = s->view->vms[vm].owner;
	node_set_t others = search_can_copy(s, vm) & ~node_set_of(from);
	const node_id_t added = scheduler_has_disks(&s->view->vms[vm], to) ? 0 : to;

	s->is_done[vm] = true;
	for (node_id_t dropped = from;; others &= others - 1) {
		search_move(s, vm, to, added, dropped, cause);
		if (search_accept(s, 0))
			return true;
		if (!added || !others)
			return false;
		dropped = (node_id_t)__builtin_ctzll(others) + 1;
	}
}

/* A node that has not reported to this leader looks like one that only votes, so its replicas decide. */
static bool is_missing(const struct scheduler_node *node)
{
	if (node->is_away || (node->host == SCHEDULER_VOTE_ONLY && (node->is_up || node->replicas == 0)))
		return false;
	return !node->can_run || node->is_in_maintenance;
}

void search_begin(struct search *s, const struct balance_input *in, struct balance_plan *plan)
{
	*s = (struct search){.in = in, .plan = plan, .view = &plan->state.view, .is_complete = true};
	memset(plan, 0, offsetof(struct balance_plan, state));
	scheduler_forecast(in->view, &plan->state);
	scheduler_forecast_limit(&plan->state);
	recount(s);
	for (const struct scheduler_node *node = in->view->nodes; node < in->view->nodes + in->view->n_nodes; node++)
		s->is_complete &= !is_missing(node);
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		plan->before[id] = search_load(s, id);
		if (s->layout.uses[id].guests > 0)
			s->costs[id] = cost_of(s, &plan->state, node_set_of(id));
	}
}
