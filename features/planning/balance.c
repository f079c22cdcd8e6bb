/* SPDX-License-Identifier: Apache-2.0
 * Plans the moves of balancing on a copy of the view.
 *
 * Balancing settles because every move lowers the first of these that it changes: what the failure of each node costs;
 * the VMs that are away from their home; the VMs on flapping nodes; the pairs of a soft anti-affinity group that share
 * a zone or a node; the VMs on hot nodes; the loads above the threshold, highest first; the distance of the VMs from
 * the end of the packing order. */
#include "features/planning/search.h"

#include <math.h>
#include <string.h>

#define GAIN_MIN  0.01f /* of load */
#define BUSY_CPUS 0.1f

/* ---- returning ---- */

/* The home may be as loaded as it was, but not more than the node that the VM leaves. */
static void return_home(struct search *s, size_t vm)
{
	const node_id_t home = s->in->vms[vm].home, from = s->view->vms[vm].owner;

	if (home && home != from && s->layout.nodes[home] && search_is_movable(s, vm) &&
	    search_load_with(s, home, vm, 1) <= fmaxf(s->in->threshold, search_load(s, from)) &&
	    search_may_move(s, vm, s->layout.nodes[home], false))
		(void)search_try(s, vm, home, BALANCE_RETURN);
}

/* ---- spreading ---- */

/* A VM that could go back at once would follow each daily peak. */
static bool has_lately_left(const struct search *s, size_t vm, node_id_t node)
{
	return node == s->in->vms[vm].left && node != s->in->vms[vm].home;
}

/* How urgent and useful the move is; 0: not at all. Half the tolerance remains as a margin against moving back. */
static float merit_of(const struct search *s, size_t vm, node_id_t to)
{
	const struct balance_input *in = s->in;
	node_id_t from = s->view->vms[vm].owner;
	float high = search_load(s, from), left = search_load_with(s, from, vm, -1),
	      raised = search_load_with(s, to, vm, 1);

	if (in->hot & node_set_of(from) && in->vms[vm].cpus >= BUSY_CPUS && raised <= in->threshold)
		return 1000 + in->vms[vm].cpus - raised / 100;
	if (has_lately_left(s, vm, to))
		return 0;
	if (high <= in->threshold || high - search_load(s, to) <= in->tolerance || raised > high - in->tolerance / 2 ||
	    high - left < GAIN_MIN)
		return 0;
	return 2 * high - fmaxf(left, raised) - raised / 100;
}

/* A peak would be over before a copy of the disks. Assigned memory is no peak. */
static bool is_worth_a_copy(const struct search *s, size_t vm)
{
	const node_id_t from = s->view->vms[vm].owner;
	const float high = search_lasting_load(s, from, NO_VM);

	return high > s->in->threshold && high - search_lasting_load(s, from, vm) >= GAIN_MIN && search_can_copy(s, vm);
}

static bool spread_one(struct search *s, bool may_copy)
{
	struct balance_move best = {0};
	float highest = 0;

	for (size_t vm = 0; vm < s->view->n_vms; vm++)
		for (size_t i = 0; i < s->view->n_nodes && search_is_movable(s, vm); i++) {
			float merit = merit_of(s, vm, s->view->nodes[i].node);

			if (merit > highest &&
			    search_may_move(s, vm, &s->view->nodes[i], may_copy && is_worth_a_copy(s, vm))) {
				best = (struct balance_move){.vm = vm, .to = s->view->nodes[i].node};
				highest = merit;
			}
		}
	if (!best.to || !search_spend(s, s->view->n_nodes))
		return false;
	(void)search_try(s, best.vm, best.to,
			 s->in->hot & node_set_of(s->view->vms[best.vm].owner) ? BALANCE_HEAT : BALANCE_LOAD);
	return true;
}

/* The reason of the VM that came closest to a move. */
static const char *explain_load(const struct search *s, node_id_t id)
{
	static const char *const reasons[] = {
		"its VMs have just started or moved, or are excluded from balancing",
		"no other node has a load that is low enough, or its VMs have lately left that node",
		"the less loaded nodes are unsuitable (kedge vm explain), or lack the disks for a passing peak",
		"a move would use up the reserve for a failover"};
	size_t furthest = 0;

	for (size_t vm = 0; vm < s->view->n_vms; vm++) {
		if (s->view->vms[vm].owner != id || s->in->view->vms[vm].owner != id)
			continue;
		if (s->is_done[vm])
			return reasons[3];
		for (size_t i = 0; i < s->view->n_nodes && furthest < 2 && search_is_movable(s, vm); i++)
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

	if (!vm->rules.anti_affinity.id || !search_is_movable(s, i))
		return;
	rules_choice(&s->layout, vm, FOR_MIGRATION, &c);
	for (const struct scheduler_node *to = s->view->nodes; to < s->view->nodes + s->view->n_nodes; to++)
		if (crowding_at(&c, to->node) < crowding_at(&c, best) && !has_lately_left(s, i, to->node) &&
		    search_load_with(s, to->node, i, 1) <= s->in->threshold &&
		    search_may_move(s, i, to, may_copy && search_can_copy(s, i)))
			best = to->node;
	if (best != vm->owner)
		(void)search_try(s, i, best, BALANCE_SEPARATE);
}

static void spread(struct search *s)
{
	const size_t n = s->view->n_vms;

	for (int is_awaited = 1; is_awaited >= 0; is_awaited--)
		for (size_t vm = 0; vm < n; vm++)
			if (s->in->vms[vm].is_awaited == is_awaited)
				return_home(s, vm);
	for (int may_copy = 0; may_copy <= 1; may_copy++)
		while (spread_one(s, may_copy))
			;
	for (int may_copy = 0; may_copy <= 1; may_copy++)
		for (size_t vm = 0; vm < n; vm++)
			separate(s, vm, may_copy);
}

/* Is a new VM about to be placed? A move could change its node, and the plan would not have judged that one. */
static bool awaits_first_start(const struct search *s)
{
	for (size_t i = 0; i < s->view->n_vms; i++)
		if (s->in->view->vms[i].is_new && !s->in->view->vms[i].owner && s->view->vms[i].owner)
			return true;
	return false;
}

void scheduler_balance(const struct balance_input *in, struct balance_plan *ret)
{
	struct search s;

	search_begin(&s, in, ret);
	ret->has_new_vm = awaits_first_start(&s);
	ret->is_deferred = ret->has_new_vm && !in->has_waited;
	if (!ret->is_deferred) {
		spread(&s);
		search_restore_reserve(&s);
	}
	if (!ret->is_deferred && in->packs)
		search_pack(&s);
	ret->has_reserve = true;
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		ret->has_reserve &= s.costs[id].count == 0;
		ret->after[id] = search_load(&s, id);
		if (ret->after[id] > in->threshold && !ret->is_partial && !ret->is_deferred &&
		    ret->n_moves < BALANCE_MOVES_MAX)
			ret->stays_loaded[id] = explain_load(&s, id);
	}
}
