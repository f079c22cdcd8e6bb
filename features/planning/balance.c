/* SPDX-License-Identifier: Apache-2.0
 * Plans the moves of balancing on a copy of the view.
 *
 * Balancing settles because every move lowers the first of these that it changes: the VMs on flapping nodes; the pairs
 * of a soft anti-affinity group that share a zone or a node; the VMs on hot nodes; the loads above the threshold,
 * highest first; the distance of the VMs from the end of the packing order. */
#include "agent/scheduler/internal.h"
#include "features/planning/balance.h"

#include <math.h>
#include <string.h>

#define GAIN_MIN       0.01f /* of load */
#define BUSY_CPUS      0.1f
#define PASSES_MAX     40000 /* over all VMs; less than a second in the largest cluster */
#define FAILURE_PASSES 20    /* the cost of forecasting one failure */

struct search {
	const struct balance_input *in;
	struct balance_plan *plan;
	const struct scheduler_view *view; /* with the moves so far */
	struct layout layout;
	float cpus[NODES_MAX + 1];
	bool is_done[VMS_MAX];
	size_t lost[NODES_MAX + 1]; /* the VMs that each node's failure stops */
	size_t passes;
};

static bool spend(struct search *s, size_t passes)
{
	s->passes += passes;
	s->plan->is_partial |= s->passes > PASSES_MAX;
	return !s->plan->is_partial;
}

static void recount(struct search *s)
{
	layout_init(s->view, &s->layout);
	memset(s->cpus, 0, sizeof s->cpus);
	for (size_t i = 0; i < s->view->n_vms; i++)
		s->cpus[s->view->vms[i].owner] += s->in->vms[i].cpus;
}

/* @change: 1 with @vm added, -1 with it removed, or 0. */
static float load_with(const struct search *s, node_id_t id, size_t vm, int change)
{
	const struct scheduler_node *node = s->layout.nodes[id];
	struct use use = s->layout.uses[id];

	if (!node || !node->cpus || !node->memory_bytes)
		return 0;
	if (change)
		(change > 0 ? use_add : use_remove)(&use, &s->view->vms[vm]);
	return fmaxf((s->cpus[id] + (change ? (float)change * s->in->vms[vm].cpus : 0)) / (float)node->cpus,
		     (float)scheduler_memory_needed(use.memory_bytes, use.guests) /
			     (float)scheduler_memory_budget(node->memory_bytes));
}

static float load_of(const struct search *s, node_id_t id)
{
	return load_with(s, id, 0, 0);
}

static bool is_movable(const struct search *s, size_t i)
{
	const struct scheduler_vm *vm = &s->view->vms[i];

	return !s->in->vms[i].is_fixed && !s->is_done[i] && !vm->is_export && !vm->devices.all && !vm->target &&
	       vm->owner && vm->owner == s->in->view->vms[i].owner && s->layout.nodes[vm->owner]->can_run;
}

/* Spreading copies no disks: a load peak would be over before the copy. */
static bool may_move(struct search *s, size_t i, const struct scheduler_node *to, bool may_copy)
{
	const struct scheduler_vm *vm = &s->view->vms[i];
	const struct scheduler_migration m = {
		.vm = i, .is_baseline = s->in->vms[i].is_baseline, .needs_replicas = !may_copy || vm->has_pinned_disks};
	struct choice c;

	if ((s->in->hot | s->in->shunned) & node_set_of(to->node) || to->is_flapping || to->is_failing || to->is_away ||
	    to->is_unreliable || to->disk_fails || to->unsound || vm->networks & (to->doubts | to->unplugged) ||
	    !use_is_within_budget(to, &s->layout.uses[to->node], vm) ||
	    (m.needs_replicas && !scheduler_has_disks(vm, to->node)))
		return false;
	if (!spend(s, 1) || scheduler_migration_refusal(s->view, &m, to->node))
		return false;
	rules_choice(&s->layout, vm, FOR_MIGRATION, &c);
	return rules_penalty(&c, vm, to) <= rules_penalty(&c, vm, s->layout.nodes[vm->owner]);
}

static void make_move(struct search *s, size_t vm, node_id_t to, enum balance_cause cause)
{
	node_id_t from = s->view->vms[vm].owner;

	s->plan->moves[s->plan->n_moves++] =
		(struct balance_move){vm, from, to, cause, load_of(s, from), load_of(s, to)};
	s->plan->state.vms[vm].owner = to;
	recount(s);
}

static void undo_moves(struct search *s, size_t n_kept)
{
	while (s->plan->n_moves > n_kept) {
		const struct balance_move *move = &s->plan->moves[--s->plan->n_moves];

		s->plan->state.vms[move->vm].owner = move->from;
	}
	recount(s);
}

/* An overcommitted node counts for less than a VM that stops. */
static size_t count_lost(struct search *s, const struct scheduler_forecast *before, node_set_t failed)
{
	struct scheduler_loss loss;

	scheduler_forecast_failure(before, failed, &s->plan->failed);
	loss = scheduler_loss(before, &s->plan->failed);
	return loss.vms ? loss.vms + 1 : loss.overcommitted != 0;
}

/* N+1: with the nodes @off switched off, no further failure may stop more VMs than it does today. */
static bool keeps_tolerance(struct search *s, const struct scheduler_forecast *state, node_set_t off)
{
	for (const struct scheduler_node *node = s->view->nodes; node < s->view->nodes + s->view->n_nodes; node++)
		if (s->layout.uses[node->node].guests > 0 &&
		    (!spend(s, FAILURE_PASSES) ||
		     count_lost(s, state, off | node_set_of(node->node)) > s->lost[node->node]))
			return false;
	return true;
}

static void try_move(struct search *s, size_t vm, node_id_t to, enum balance_cause cause)
{
	s->is_done[vm] = true;
	make_move(s, vm, to, cause);
	if (!keeps_tolerance(s, &s->plan->state, 0))
		undo_moves(s, s->plan->n_moves - 1);
}

/* ---- spreading ---- */

/* How urgent and useful the move is; 0: not at all. Half the tolerance remains as a margin against moving back. */
static float merit_of(const struct search *s, size_t vm, node_id_t to)
{
	const struct balance_input *in = s->in;
	node_id_t from = s->view->vms[vm].owner;
	float high = load_of(s, from), left = load_with(s, from, vm, -1), raised = load_with(s, to, vm, 1);

	if (in->hot & node_set_of(from) && in->vms[vm].cpus >= BUSY_CPUS && raised <= in->threshold)
		return 1000 + in->vms[vm].cpus - raised / 100;
	if (high <= in->threshold || high - load_of(s, to) <= in->tolerance || raised > high - in->tolerance / 2 ||
	    high - left < GAIN_MIN)
		return 0;
	return 2 * high - fmaxf(left, raised) - raised / 100;
}

static bool spread_one(struct search *s)
{
	struct balance_move best = {0};
	float highest = 0;

	for (size_t vm = 0; vm < s->view->n_vms; vm++)
		for (size_t i = 0; i < s->view->n_nodes && is_movable(s, vm); i++) {
			float merit = merit_of(s, vm, s->view->nodes[i].node);

			if (merit > highest && may_move(s, vm, &s->view->nodes[i], false)) {
				best = (struct balance_move){.vm = vm, .to = s->view->nodes[i].node};
				highest = merit;
			}
		}
	if (!best.to || !spend(s, s->view->n_nodes))
		return false;
	try_move(s, best.vm, best.to,
		 s->in->hot & node_set_of(s->view->vms[best.vm].owner) ? BALANCE_HEAT : BALANCE_LOAD);
	return true;
}

/* The reason of the VM that came closest to a move. */
static const char *explain_load(const struct search *s, node_id_t id)
{
	static const char *const reasons[] = {
		"its VMs have just started or moved, or are excluded from balancing",
		"no other node has a load that is low enough",
		"the less loaded nodes lack the VMs' disks, or are unsuitable (kedge vm explain)",
		"a move would use up the reserve for a failover"};
	size_t furthest = 0;

	for (size_t vm = 0; vm < s->view->n_vms; vm++) {
		if (s->view->vms[vm].owner != id || s->in->view->vms[vm].owner != id)
			continue;
		if (s->is_done[vm])
			return reasons[3];
		for (size_t i = 0; i < s->view->n_nodes && furthest < 2 && is_movable(s, vm); i++)
			furthest = merit_of(s, vm, s->view->nodes[i].node) > 0 ? 2 : 1;
	}
	return reasons[furthest];
}

/* ---- separating ---- */

static int crowding_at(const struct choice *c, node_id_t id)
{
	return c->zone_rivals[id] << 8 | c->rivals[id];
}

/* Failovers and replacements can leave the members of a soft anti-affinity group together. */
static void separate(struct search *s, size_t i, bool may_copy)
{
	const struct scheduler_vm *vm = &s->view->vms[i];
	node_id_t best = vm->owner;
	struct choice c;

	if (!vm->rules.anti_affinity.id || !is_movable(s, i))
		return;
	rules_choice(&s->layout, vm, FOR_MIGRATION, &c);
	for (const struct scheduler_node *to = s->view->nodes; to < s->view->nodes + s->view->n_nodes; to++)
		if (crowding_at(&c, to->node) < crowding_at(&c, best) &&
		    load_with(s, to->node, i, 1) <= s->in->threshold && may_move(s, i, to, may_copy))
			best = to->node;
	if (best != vm->owner)
		try_move(s, i, best, BALANCE_SEPARATE);
}

/* ---- packing ---- */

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

			if (load_with(s, to->node, vm, 1) <= s->in->threshold - s->in->tolerance / 2 &&
			    may_move(s, vm, to, may_copy))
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
		if (!is_movable(s, vm) || s->plan->n_moves == BALANCE_MOVES_MAX)
			return "one of its VMs has just started or moved, or is excluded from balancing";
		to = pack_target(s, order, at, vm);
		if (!to)
			return "no other node can take one of its VMs";
		make_move(s, vm, to, BALANCE_PACK);
	}
	/* The replicas of the nodes that are off will be elsewhere by then. */
	scheduler_forecast_failure(&s->plan->state, 0, &s->plan->trial);
	for (struct scheduler_vm *vm = s->plan->trial.vms; vm < s->plan->trial.vms + s->view->n_vms; vm++)
		for (size_t i = 0; vm->n_disks > 0 && i < vm->disks[0].n_replicas; i++)
			if (off & node_set_of(vm->disks[0].replicas[i].node))
				vm->n_disks = 0;
	if (!keeps_tolerance(s, &s->plan->state, 0) || !keeps_tolerance(s, &s->plan->trial, off))
		return "its capacity is the reserve for a failover";
	return NULL;
}

/* The order does not depend on the load: first the nodes without a vote, then the small ones, then the newest. */
static void pack(struct search *s)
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
			undo_moves(s, n_kept);
		else
			s->plan->spare |= node_set_of(id);
	}
}

void scheduler_balance(const struct balance_input *in, struct balance_plan *ret)
{
	struct search s = {.in = in, .plan = ret, .view = &ret->state.view};

	memset(ret, 0, offsetof(struct balance_plan, state));
	scheduler_forecast(in->view, &ret->state);
	scheduler_forecast_limit(&ret->state);
	recount(&s);
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		ret->before[id] = load_of(&s, id);
		s.lost[id] = s.layout.uses[id].guests ? count_lost(&s, &ret->state, node_set_of(id)) : 0;
	}
	while (ret->n_moves < BALANCE_MOVES_MAX && spread_one(&s))
		;
	for (int may_copy = 0; may_copy <= 1; may_copy++)
		for (size_t vm = 0; vm < in->view->n_vms && ret->n_moves < BALANCE_MOVES_MAX; vm++)
			separate(&s, vm, may_copy);
	if (in->packs)
		pack(&s);
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		ret->after[id] = load_of(&s, id);
		if (ret->after[id] > in->threshold && !ret->is_partial && ret->n_moves < BALANCE_MOVES_MAX)
			ret->stays_loaded[id] = explain_load(&s, id);
	}
}
