/* SPDX-License-Identifier: Apache-2.0
 * Predicts placements by running the leader's scheduler_plan() on a copy of its view. */
#include "agent/scheduler/internal.h"

#include <string.h>

#define WAITING_MAX 16
#define ROUNDS_MAX  16 /* a preemption takes three, and its victim may preempt in turn */

static void copy(const struct scheduler_view *view, struct scheduler_forecast *ret)
{
	CHECK(view->n_nodes <= NODES_MAX && view->n_vms <= VMS_MAX);
	ret->view = *view;
	ret->view.is_forecast = true;
	ret->view.nodes = memcpy(ret->nodes, view->nodes, view->n_nodes * sizeof *view->nodes);
	ret->view.vms = memcpy(ret->vms, view->vms, view->n_vms * sizeof *view->vms);
	memset(ret->is_preempted, 0, sizeof ret->is_preempted);
}

static void end_guest(struct scheduler_vm *vm, enum scheduler_out out)
{
	vm->out = out;
	vm->excess_memory_bytes = 0;
	vm->excess_vcpus = 0;
	vm->target = 0;
}

static void place(struct scheduler_vm *vm, node_id_t to)
{
	end_guest(vm, SCHEDULER_IN);
	vm->owner = to;
	vm->bound_for = 0;
	vm->is_new = vm->ending = vm->is_immovable = vm->elsewhere = vm->may_release = false;
}

void scheduler_forget_cuts(struct scheduler_node *nodes, size_t n, node_set_t gone)
{
	for (struct scheduler_node *node = nodes; node < nodes + n; node++)
		if (!(node->cut_from & ~gone))
			node->doubts &= ~node->cuts;
}

static void fail_nodes(struct scheduler_forecast *f, node_set_t failed)
{
	for (struct scheduler_node *node = f->nodes; node < f->nodes + f->view.n_nodes; node++) {
		if (!node->is_up)
			failed |= node_set_of(node->node);
		if (failed & node_set_of(node->node))
			node->is_up = node->can_run = false;
	}
	scheduler_forget_cuts(f->nodes, f->view.n_nodes, failed);
	for (struct scheduler_vm *vm = f->vms; vm < f->vms + f->view.n_vms; vm++)
		if (failed & node_set_of(vm->owner) && vm->out == SCHEDULER_IN && !vm->is_immovable &&
		    !vm->devices.ties)
			end_guest(vm, SCHEDULER_LAPSED);
}

static void settle(struct scheduler_forecast *f)
{
	size_t n = 1;

	for (unsigned round = 0; round < ROUNDS_MAX && n > 0; round++) {
		n = scheduler_plan(&f->view, f->moves, VMS_MAX);
		for (const struct scheduler_move *move = f->moves; move < f->moves + n; move++) {
			f->is_preempted[move->vm] |= move->is_preemption;
			if (move->is_preemption)
				end_guest(&f->vms[move->vm], SCHEDULER_STOPPED);
			else
				place(&f->vms[move->vm], move->to);
		}
	}
}

void scheduler_forecast(const struct scheduler_view *view, struct scheduler_forecast *ret)
{
	copy(view, ret);
	for (struct scheduler_vm *vm = ret->vms; vm < ret->vms + view->n_vms; vm++) {
		if (vm->bound_for)
			place(vm, vm->bound_for);
		if (vm->owner && !vm->run)
			place(vm, 0);
		if (vm->owner && vm->ending && vm->out == SCHEDULER_IN)
			end_guest(vm, SCHEDULER_STOPPED);
		vm->busy = false;
		vm->not_before = vm->waiting_since = 0;
	}
	fail_nodes(ret, 0);
	settle(ret);
}

void scheduler_forecast_failure(const struct scheduler_forecast *before, node_set_t failed,
				struct scheduler_forecast *ret)
{
	copy(&before->view, ret);
	for (size_t i = 0; i < ret->view.n_nodes; i++)
		ret->nodes[i].can_run &= !ret->nodes[i].is_failing;
	fail_nodes(ret, failed);
	settle(ret);
}

void scheduler_forecast_limit(struct scheduler_forecast *f)
{
	size_t n = 0;

	for (struct scheduler_vm *vm = f->vms; vm < f->vms + f->view.n_vms; vm++)
		if (vm->run && (!vm->owner || vm->out != SCHEDULER_IN))
			vm->busy = ++n > WAITING_MAX;
}

static node_set_t nodes_up(const struct scheduler_forecast *f)
{
	node_set_t up = 0;

	for (size_t i = 0; i < f->view.n_nodes; i++)
		if (f->nodes[i].is_up)
			up |= node_set_of(f->nodes[i].node);
	return up;
}

static bool runs(const struct scheduler_vm *vm, node_set_t up)
{
	return vm->out == SCHEDULER_IN && up & node_set_of(vm->owner);
}

node_id_t scheduler_forecast_node(const struct scheduler_forecast *f, size_t vm)
{
	return runs(&f->vms[vm], nodes_up(f)) ? f->vms[vm].owner : 0;
}

static enum scheduler_fate fate_of(const struct layout *l, const struct scheduler_vm *vm)
{
	enum scheduler_fate fate = SCHEDULER_NO_PLACE;
	struct choice c;

	if (vm->devices.ties && vm->owner)
		return SCHEDULER_TIED;
	rules_choice(l, vm, FOR_START, &c);
	for (size_t i = 0; i < l->view->n_nodes; i++) {
		enum scheduler_obstacle obstacle = layout_obstacle(l, &c, vm, &l->view->nodes[i]);

		if (obstacle == OBSTACLE_NONE && vm->is_immovable)
			return SCHEDULER_UNARMED;
		if (obstacle == OBSTACLE_CAPACITY)
			return SCHEDULER_NO_ROOM;
		if (obstacle == OBSTACLE_DEVICE && can_lead_disks(l->view, vm, l->view->nodes[i].node))
			fate = SCHEDULER_NO_DEVICE;
	}
	return rules_blame(l, vm) != OBSTACLE_NONE ? SCHEDULER_FORBIDDEN : fate;
}

enum scheduler_fate scheduler_forecast_fate(const struct scheduler_forecast *f, size_t vm)
{
	struct layout l;

	if (!f->vms[vm].run || scheduler_forecast_node(f, vm))
		return SCHEDULER_ALL_GO_ON;
	layout_init(&f->view, &l);
	return fate_of(&l, &f->vms[vm]);
}

enum scheduler_fate scheduler_takeover_fate(const struct scheduler_view *view, const struct scheduler_vm *vm,
					    node_id_t to)
{
	bool is_unverified = vm->unverified & node_set_of(to);

	if (vm->cannot_start & node_set_of(to))
		return SCHEDULER_CANNOT_START;
	for (const struct scheduler_node *node = view->nodes; node < view->nodes + view->n_nodes; node++) {
		if (node->node == to && vm->networks & (node->doubts | node->unplugged))
			return SCHEDULER_UNHEARD;
		is_unverified |= node->node == to && vm->networks & node->untried;
	}
	return is_unverified ? SCHEDULER_UNVERIFIED : SCHEDULER_ALL_GO_ON;
}

const char *scheduler_fate_text(enum scheduler_fate fate)
{
	static const char *const texts[] = {
		[SCHEDULER_NO_ROOM] = "no other node has enough capacity",
		[SCHEDULER_NO_PLACE] = "no other available node has its disks and networks",
		[SCHEDULER_NO_DEVICE] = "no other available node with its disks has its passthrough devices",
		[SCHEDULER_TIED] = "a PCI device prevents automatic failover",
		[SCHEDULER_FORBIDDEN] = "its placement rules exclude the other nodes that could run it",
		[SCHEDULER_UNARMED] = "its failover is still being set up",
		[SCHEDULER_CANNOT_START] = "its rehearsal has failed on the node that would take it over",
		[SCHEDULER_UNHEARD] = "one of its networks does not work on the node that would take it over",
		[SCHEDULER_UNVERIFIED] = "the node that would take it over has not rehearsed it yet",
	};

	return texts[fate];
}

/* A failover exceeds a budget rather than leave a VM down (P6), but then raises memory-overcommitted. */
static void add_overcommitment(const struct scheduler_forecast *before, const struct layout *after,
			       struct scheduler_loss *loss)
{
	node_set_t targets = 0;

	for (size_t i = 0; i < after->view->n_vms; i++)
		if (after->view->vms[i].owner != before->vms[i].owner)
			targets |= node_set_of(after->view->vms[i].owner);
	for (size_t i = 0; i < after->view->n_nodes; i++) {
		const struct scheduler_node *node = &after->view->nodes[i];
		const struct use *u = &after->uses[node->node];
		uint64_t excess = scheduler_node_excess(node, u->memory_bytes, u->guests);

		if (excess > 0 && targets & node_set_of(node->node)) {
			loss->overcommitted = node->node;
			loss->shortfall_bytes += excess;
		}
	}
}

/* Count the VM with the index @i, which the failure has moved, if its new node would lose it. */
static void add_takeover(const struct scheduler_forecast *after, size_t i, struct scheduler_loss *loss)
{
	node_id_t to = after->vms[i].owner;
	enum scheduler_fate fate = scheduler_takeover_fate(&after->view, &after->vms[i], to);

	if (fate == SCHEDULER_UNVERIFIED) {
		loss->unverified = i;
		loss->unverified_on = to;
	} else if (fate != SCHEDULER_ALL_GO_ON) {
		loss->vms++;
		loss->first = i;
		loss->fate = fate;
		loss->target = to;
	}
}

struct scheduler_loss scheduler_loss(const struct scheduler_forecast *before, const struct scheduler_forecast *after)
{
	node_set_t up_before = before ? nodes_up(before) : 0, up = nodes_up(after);
	struct scheduler_loss loss = {0};
	struct layout l;

	layout_init(&after->view, &l);
	for (size_t i = after->view.n_vms; i-- > 0;) {
		const struct scheduler_vm *vm = &after->vms[i];

		if (!vm->run || vm->is_export || vm->rules.is_preemptible ||
		    (before && !runs(&before->vms[i], up_before)))
			continue;
		if (runs(vm, up)) {
			if (before && vm->owner != before->vms[i].owner)
				add_takeover(after, i, &loss);
			continue;
		}
		loss.target = 0;
		loss.vms++;
		loss.first = i;
		loss.fate = fate_of(&l, vm);
		if (loss.fate == SCHEDULER_NO_ROOM)
			loss.shortfall_bytes += vm->memory_bytes;
	}
	if (before)
		add_overcommitment(before, &l, &loss);
	return loss;
}
