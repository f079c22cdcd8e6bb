/* SPDX-License-Identifier: Apache-2.0
 * A draining node passes the leadership on and accepts no VMs. Guests that do not leave by live migration are shut
 * down, and each is placed elsewhere as soon as it has ended (L10, L16). */
#include "agent/node/links_internal.h"
#include "agent/node/votes/votes_internal.h"

#include "base/shorten.h"

#include <stdlib.h>
#include <string.h>

#define TRANSFER_EVERY (5 * USEC_PER_SEC) /* a transfer that fails holds up proposals for an election timeout */

void node_drain(struct node *n, bool draining)
{
	if (n->draining == draining)
		return;
	n->draining = draining;
	n->info.runs_vms = n->has_hypervisor;
	node_set_info(n, &n->info);
	n->next_info = 0; /* before any of them has ended */
}

bool node_is_draining(const struct node *n)
{
	return n->draining;
}

/* A witness has no volume engine. Nothing is transferred while a node is late, because a failover may be due. */
static uint64_t successor_of(const struct node *n, const struct consensus_view *raft, bool must_leave)
{
	uint64_t server = 0;

	for (size_t i = 0; i < raft->n_members; i++) {
		const struct consensus_member *m = &raft->members[i];
		const struct peer_node_info *info = &n->leader_nodes[m->node].info;

		if (m->role == CONSENSUS_NONE || m->node == n->config.self)
			continue;
		if (!node_lease_is_fresh(n, m->node)) {
			if (!lease_leader_may_take(&n->leader, raft, m->node, n->env.now(n->env.ctx)))
				return 0;
		} else if (!server && m->role == CONSENSUS_VOTER && info->has_engine && !info->draining &&
			   !info->is_stalled && (must_leave || node_links_prefer(n, m->node))) {
			server = m->server;
		}
	}
	return server;
}

bool node_pass_leadership(struct node *n, const struct consensus_view *raft, uint64_t server)
{
	usec_t now = n->env.now(n->env.ctx);

	if (!server || now < n->next_transfer || raft->changing || !consensus_is_idle(n->config.consensus) ||
	    !consensus_transfer(n->config.consensus, server))
		return false;
	n->next_transfer = now + TRANSFER_EVERY;
	return true;
}

void node_drain_leader_step(struct node *n, const struct consensus_view *raft)
{
	bool must_leave = n->draining || n->info.is_stalled;

	if ((must_leave || node_links_prefer(n, n->links->better.node)) &&
	    node_pass_leadership(n, raft, successor_of(n, raft, must_leave)) && !must_leave)
		node_links_handed_over(n);
}

void node_left(const struct node *n, struct node_guests *ret)
{
	*ret = (struct node_guests){0};
	for (size_t i = 0; i < n->n_instances; i++) {
		const struct instance *in = &n->instances[i];

		if (strncmp(in->vm, STORE_EXPORT, strlen(STORE_EXPORT)) == 0)
			continue;
		ret->here += in->state != INSTANCE_ENDED;
		ret->ended += in->state == INSTANCE_ENDED;
	}
}

static bool runs_on(const struct scheduler_vm *vm, node_id_t node)
{
	return vm->owner == node && vm->run && !vm->is_export;
}

/* Returns whether @to would lose @vm, by the same evidence as in a failover. A network that is as bad on the VM's own
 * node is no reason to stay. */
static bool would_lose(struct node *n, const struct scheduler_view *view, size_t vm, node_id_t to,
		       char ret_reason[REASON_BYTES_MAX])
{
	enum scheduler_fate fate = scheduler_takeover_fate(view, &view->vms[vm], to);
	struct promise p = {0};

	if (fate == SCHEDULER_UNHEARD && view->vms[vm].networks & node_certain_doubts(n, view->vms[vm].owner))
		return false;
	node_judge_fate(n, vm, fate, to, &p);
	text_shorten(ret_reason, REASON_BYTES_MAX, p.cause);
	return p.answer == PROMISE_NO;
}

/* Runs the real scheduler on a copy of the view in which the drain has already stopped the VMs. */
void node_drain_blockers(struct node *n, node_id_t node, node_drain_blocker found, void *ctx)
{
	struct scheduler_move *moves = xcalloc(n->n_vms + 1, sizeof *moves);
	char reason[REASON_BYTES_MAX];
	struct consensus_view raft;
	struct scheduler_node *nodes;
	struct scheduler_vm *vms;
	struct scheduler_view view;
	size_t n_moves;

	consensus_view(n->config.consensus, &raft);
	node_view(n, &raft, &view, &nodes, &vms);
	scheduler_forget_cuts(nodes, view.n_nodes, node_set_of(node));
	for (size_t i = 0; i < view.n_nodes; i++)
		if (nodes[i].node == node || nodes[i].is_failing)
			nodes[i].can_run = false;
	for (size_t i = 0; i < view.n_vms; i++)
		if (runs_on(&vms[i], node)) {
			vms[i].out = SCHEDULER_STOPPED;
			vms[i].busy = false;
			vms[i].bound_for = 0;
			vms[i].not_before = vms[i].waiting_since = 0;
		}
	n_moves = scheduler_plan(&view, moves, view.n_vms);
	for (size_t i = 0; i < n_moves; i++)
		if (moves[i].to) {
			if (runs_on(&vms[moves[i].vm], node) && would_lose(n, &view, moves[i].vm, moves[i].to, reason))
				found(ctx, vms[moves[i].vm].name, reason);
			vms[moves[i].vm].owner = moves[i].to;
			vms[moves[i].vm].out = SCHEDULER_IN;
		}
	for (size_t i = 0; i < view.n_vms; i++)
		if (runs_on(&vms[i], node)) {
			scheduler_explain(&view, i, reason);
			found(ctx, vms[i].name, reason);
		}
	free(moves);
	free(nodes);
	free(vms);
}

uint64_t node_memory_free(const struct node *n, node_id_t node, uint64_t memory_bytes)
{
	const struct scheduler_node host = {
		.node = node, .memory_bytes = memory_bytes, .foreign_bytes = n->leader_nodes[node].info.foreign_bytes};
	struct scheduler_vm *vms = xcalloc(n->n_vms + 1, sizeof *vms);
	struct scheduler_view view = {.n_nodes = 1, .nodes = &host, .vms = vms};
	uint64_t bytes;

	for (size_t i = 0; i < n->n_vms; i++)
		if (n->vms[i].owner == node && !n->vms[i].is_export)
			vms[view.n_vms++] = (struct scheduler_vm){.owner = node,
								  .memory_bytes = n->vms[i].spec.memory_bytes,
								  .excess_memory_bytes = n->vms[i].excess_memory_bytes};
	bytes = scheduler_memory_free(&view, 0);
	free(vms);
	return bytes;
}
