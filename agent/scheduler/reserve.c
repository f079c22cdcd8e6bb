/* SPDX-License-Identifier: Apache-2.0
 * Judges automatic growth by forecasting the failure of each node, without the growth and with it.
 *
 * Each view is first settled as it is, which places the VMs that still wait. Then every absent node returns, with its
 * replicas in sync: a site keeps scaling while a node is away, but only as far as it has N+1 afterwards. Growth is
 * refused if it makes a failure worse: from tolerated to overcommitted, or to a VM without capacity. Where a failure
 * leaves VMs without capacity anyway, there is no reserve to keep, and only VMs with a higher priority than the growing
 * ones are protected. A VM that cannot fail over for another reason, as on a single node, needs no reserve.
 * While VMs or replicas are moving, the growth must pass whether those moves end before the waiting VMs are placed,
 * after that, or never. */
#include "agent/scheduler/reserve.h"

#include "agent/scheduler/disks.h"
#include "agent/scheduler/internal.h"

#include <string.h>

enum shortage { SHORTAGE_NONE, SHORTAGE_OVERCOMMITTED, SHORTAGE_VMS_DOWN };

/* When the moves in progress end, relative to the placement of the VMs that wait. */
enum moves { MOVES_GO_ON, MOVES_END_FIRST, MOVES_END_LAST };

/* ---- the complete site ---- */

/* An additional replica that is still being copied is no standby yet, and replaces another once it is. */
static bool has_replica(const struct scheduler_disk *d, const struct scheduler_node *node)
{
	for (const struct scheduler_replica *r = d->replicas; r < d->replicas + d->n_replicas; r++)
		if (r->node == node->node && !r->leaving)
			return r->good || !node->can_run || d->n_replicas <= d->wanted;
	return false;
}

/* An absent node gets the replicas that are missing, and a woken one those that a failover needs (woken.c). */
static bool will_store(const struct scheduler_node *node, const struct scheduler_vm *vm)
{
	for (const struct scheduler_disk *d = vm->disks; d < vm->disks + vm->n_disks; d++)
		if (!d->is_claim && !has_replica(d, node) && !(!node->can_run && d->n_replicas < d->wanted) &&
		    !(node->has_slept && d->wanted > 1 && !vm->has_pinned_disks))
			return false;
	return true;
}

/* One disk that stands for all those of @vm, once they are in sync. Existing replicas take precedence. */
static void merge_disks(const struct scheduler_view *view, const struct scheduler_vm *vm, struct scheduler_disk *ret)
{
	*ret = vm->disks[0];
	ret->n_replicas = 0;
	for (int pass = 0; pass < 2; pass++)
		for (const struct scheduler_node *n = view->nodes; n < view->nodes + view->n_nodes; n++)
			if (ret->n_replicas < SCHEDULER_REPLICAS_MAX && has_replica(vm->disks, n) == (pass == 0) &&
			    (n->memory_bytes || n->has_slept) && will_store(n, vm))
				ret->replicas[ret->n_replicas++] =
					(struct scheduler_replica){.node = n->node, .good = true, .in_sync = true};
}

static bool is_moving(const struct scheduler_vm *vm)
{
	for (size_t i = 0; vm->n_disks > 0 && i < vm->disks->n_replicas; i++)
		if (scheduler_is_displaced(vm->disks, vm->disks->replicas[i].node))
			return true;
	return vm->target != 0;
}

/* @d is the merged disk of @vm. Its replicas end up on the nodes that are named, if there are enough of those. */
static void finish_move(struct scheduler_vm *vm, struct scheduler_disk *d)
{
	vm->owner = vm->target ? vm->target : vm->owner;
	vm->target = 0;
	if (vm->n_disks == 0 || d->wanted == 0 || !d->nodes[d->wanted - 1])
		return;
	for (d->n_replicas = 0; d->n_replicas < d->wanted; d->n_replicas++)
		d->replicas[d->n_replicas] =
			(struct scheduler_replica){.node = d->nodes[d->n_replicas], .good = true, .in_sync = true};
}

static void finish_moves(const struct scheduler_view *view, struct scheduler_vm *vms, struct scheduler_disk *disks)
{
	for (size_t i = 0; i < view->n_vms; i++)
		if (is_moving(&view->vms[i]))
			finish_move(&vms[i], &disks[i]);
}

static void settle(const struct scheduler_view *view, enum moves moves, struct reserve_side *s)
{
	struct scheduler_view healed = *view;

	for (size_t i = 0; i < view->n_vms; i++) {
		s->vms[i] = view->vms[i];
		s->vms[i].unverified = 0;
		if (view->vms[i].n_disks > 0) {
			merge_disks(view, &view->vms[i], &s->disks[i]);
			s->vms[i].disks = &s->disks[i];
			s->vms[i].n_disks = 1;
		}
	}
	healed.vms = s->vms;
	if (moves == MOVES_END_FIRST)
		finish_moves(view, s->vms, s->disks);
	scheduler_forecast(&healed, &s->state);
	if (moves == MOVES_END_LAST)
		finish_moves(view, s->state.vms, s->disks);
}

static const struct scheduler_node *smallest_host(const struct scheduler_view *view)
{
	const struct scheduler_node *found = NULL;

	for (const struct scheduler_node *n = view->nodes; n < view->nodes + view->n_nodes; n++)
		if (n->memory_bytes && (!found || n->memory_bytes < found->memory_bytes))
			found = n;
	return found;
}

/* A node that has slept since before the last election has not reported its size. */
static void return_nodes(struct reserve_side *s)
{
	struct scheduler_view view = s->state.view;
	const struct scheduler_node *smallest = smallest_host(&view);

	view.nodes = memcpy(s->nodes, s->state.nodes, view.n_nodes * sizeof *s->nodes);
	view.vms = memcpy(s->vms, s->state.vms, view.n_vms * sizeof *s->vms);
	for (struct scheduler_node *n = s->nodes; n < s->nodes + view.n_nodes; n++) {
		if (!n->memory_bytes && n->has_slept && smallest) {
			n->memory_bytes = smallest->memory_bytes;
			n->cpus = smallest->cpus;
		}
		n->is_up = true;
		n->can_run = n->memory_bytes > 0;
		n->is_draining = n->is_failing = false;
	}
	for (size_t i = 0; i < view.n_vms; i++)
		s->vms[i].is_immovable = false;
	scheduler_forecast(&view, &s->state);
}

/* ---- comparing ---- */

static bool lacks_capacity(const struct scheduler_forecast *f, size_t vm)
{
	return scheduler_forecast_fate(f, vm) == SCHEDULER_NO_ROOM;
}

/* Does a VM with at least @priority run in @without, but find no capacity in @with? */
static bool displaces(const struct scheduler_forecast *without, const struct scheduler_forecast *with,
		      uint64_t priority)
{
	CHECK(without->view.n_vms <= with->view.n_vms);
	for (size_t i = 0; i < without->view.n_vms; i++) {
		const struct scheduler_vm *vm = &with->vms[i];

		if (vm->priority >= priority && !vm->rules.is_preemptible && !vm->is_export &&
		    scheduler_forecast_node(without, i) && lacks_capacity(with, i))
			return true;
	}
	return false;
}

static enum shortage shortage_after(struct reserve_side *s, node_id_t failed)
{
	scheduler_forecast_failure(&s->state, node_set_of(failed), &s->failure);
	if (scheduler_loss(&s->state, &s->failure).shortfall_bytes == 0)
		return SHORTAGE_NONE;
	return displaces(&s->state, &s->failure, 0) ? SHORTAGE_VMS_DOWN : SHORTAGE_OVERCOMMITTED;
}

static bool worsens_failure(struct reserve_scratch *s, node_id_t failed, uint32_t priority)
{
	enum shortage after = shortage_after(&s->after, failed);

	return after != SHORTAGE_NONE && (after > shortage_after(&s->before, failed) ||
					  displaces(&s->before.failure, &s->after.failure, priority + 1ULL));
}

/* The lowest among the VMs that grow or are new. */
static uint32_t growing_priority(const struct scheduler_view *before, const struct scheduler_view *after)
{
	uint32_t priority = UINT32_MAX;

	for (size_t i = 0; i < after->n_vms; i++) {
		const struct scheduler_vm *vm = &after->vms[i];

		if (vm->priority < priority && (i >= before->n_vms || vm->memory_bytes > before->vms[i].memory_bytes ||
						vm->vcpus > before->vms[i].vcpus))
			priority = vm->priority;
	}
	return priority;
}

static struct reserve_verdict judge(const struct scheduler_view *before, const struct scheduler_view *after,
				    enum moves moves, struct reserve_scratch *s)
{
	const struct reserve_verdict full = {.obstacle = RESERVE_NO_CAPACITY};
	uint32_t priority;

	CHECK(before->n_nodes == after->n_nodes && before->n_vms <= after->n_vms && after->n_vms <= VMS_MAX);
	priority = growing_priority(before, after);
	settle(before, moves, &s->before);
	settle(after, moves, &s->after);
	if (displaces(&s->before.state, &s->after.state, 0)) /* a failover or a start that is still pending */
		return full;
	return_nodes(&s->before);
	return_nodes(&s->after);
	if (displaces(&s->before.state, &s->after.state, 0))
		return full;
	for (size_t i = before->n_vms; i < after->n_vms; i++)
		if (lacks_capacity(&s->after.state, i)) /* it would start later, unchecked */
			return full;
	scheduler_forecast_limit(&s->before.state);
	scheduler_forecast_limit(&s->after.state);
	for (const struct scheduler_node *n = after->nodes; n < after->nodes + after->n_nodes; n++)
		if (worsens_failure(s, n->node, priority))
			return (struct reserve_verdict){RESERVE_NEEDED, n->node};
	return (struct reserve_verdict){.obstacle = RESERVE_NONE};
}

struct reserve_verdict reserve_judge(const struct scheduler_view *before, const struct scheduler_view *after,
				     struct reserve_scratch *s)
{
	struct reserve_verdict verdict = {.obstacle = RESERVE_NONE};
	enum moves last = MOVES_GO_ON;

	for (size_t i = 0; i < before->n_vms; i++)
		if (is_moving(&before->vms[i]))
			last = MOVES_END_LAST;
	for (enum moves moves = MOVES_GO_ON; moves <= last && verdict.obstacle == RESERVE_NONE; moves++)
		verdict = judge(before, after, moves, s);
	return verdict;
}
