/* SPDX-License-Identifier: Apache-2.0
 * As leader: plans the failover of nodes that have stopped renewing their leases, and asks the targets to prepare it
 * (L60). No guarantee depends on these requests. */
#include "agent/node/node_internal.h"

#include <stdlib.h>
#include <string.h>

#define REQUESTS_MAX 64 /* more QEMUs cannot be created before the takeover */

/* After an election, the nodes first need time to ask the new leader. */
static node_set_t find_suspects(const struct node *n, usec_t now)
{
	const struct timing *t = n->config.timing;
	node_set_t ret = 0;

	for (size_t i = 0; i < n->n_nodes && now >= n->leader.since + t->renew; i++)
		if (now >= n->leader.holders[n->nodes[i].node].wait_from + t->lease / 3)
			ret |= node_set_of(n->nodes[i].node);
	return ret;
}

/* With a longer wait (L70), the QEMU is prepared that much later. */
static bool would_lapse(const struct node *n, const struct scheduler_view *view, size_t i, node_set_t suspects)
{
	const struct scheduler_vm *vm = &view->vms[i];
	const struct timing *t = n->config.timing;

	return vm->owner && suspects & node_set_of(vm->owner) && vm->out == SCHEDULER_IN && vm->run && !vm->is_export &&
	       !vm->is_immovable && !vm->devices.ties &&
	       view->now + t->takeover >= node_failover_at(n, &n->vms[i]) + t->lease / 3;
}

static size_t plan_without(const struct node *n, const struct scheduler_view *view, node_set_t suspects,
			   struct scheduler_move ret[REQUESTS_MAX])
{
	struct scheduler_vm *vms = xcalloc(view->n_vms, sizeof *vms);
	struct scheduler_node nodes[NODES_MAX];
	struct scheduler_view later = *view;
	size_t count;

	for (size_t i = 0; i < view->n_nodes; i++) {
		nodes[i] = view->nodes[i];
		if (suspects & node_set_of(nodes[i].node))
			nodes[i].is_up = nodes[i].can_run = false;
	}
	for (size_t i = 0; i < view->n_vms; i++) {
		vms[i] = view->vms[i];
		if (would_lapse(n, view, i, suspects))
			vms[i].out = SCHEDULER_LAPSED;
	}
	later.nodes = nodes;
	later.vms = vms;
	count = scheduler_plan(&later, ret, REQUESTS_MAX);
	free(vms);
	return count;
}

void node_suspects_step(struct node *n, const struct scheduler_view *view)
{
	node_set_t suspects = find_suspects(n, view->now);
	struct scheduler_move moves[REQUESTS_MAX];
	bool is_due = false;

	if (!suspects || view->now < n->prepared.next_request || !node_can_prepare(n))
		return;
	for (size_t i = 0; i < view->n_vms && !is_due; i++)
		is_due = would_lapse(n, view, i, suspects);
	if (!is_due)
		return;
	n->prepared.next_request = view->now + n->config.timing->renew;
	for (size_t i = 0, count = plan_without(n, view, suspects, moves); i < count; i++) {
		const struct store_vm *row = &n->vms[moves[i].vm];
		struct peer_prepare request = {.gen = row->gen};

		memcpy(request.vm, row->spec.name, sizeof request.vm);
		if (moves[i].to && would_lapse(n, view, moves[i].vm, suspects))
			node_send(n, moves[i].to, &peer_prepare_type, &request);
	}
}
