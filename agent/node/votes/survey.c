/* SPDX-License-Identifier: Apache-2.0
 * Collects what agent/node/votes/handover.h decides by, from the leader's leases, reports and applied state. */
#include "agent/node/votes/votes_internal.h"

#include "proto/resource/resource.h"

#include <string.h>

static usec_t later(usec_t a, usec_t b)
{
	return a > b ? a : b;
}

static bool has_waited(const struct node *n, usec_t since)
{
	usec_t wait = later(n->rules.policy->vote_handover_after, n->config.timing->takeover);

	return since && n->env.now(n->env.ctx) >= since + wait;
}

/* Checks that @node has been absent for the whole wait. This node has watched it as a follower too, so a change of the
 * leader does not restart the wait. An outage of this node does: the others may be about to reconnect. */
static bool is_away(const struct node *n, node_id_t node)
{
	return n->outage.leased_since && has_waited(n, later(n->past.contacts[node], n->outage.leased_since));
}

static void survey_replicas(const struct node *n, const struct store_vm *vm, struct handover_member *m)
{
	size_t count;
	const struct store_volume *disks = node_guest_disks(n, vm, &count);

	for (size_t i = 0; i < count; i++) {
		const struct store_replica *r = store_volume_on(&disks[i], m->node);

		if (disks[i].is_claim)
			continue;
		m->has_replicas &= r && r->in_sync && !r->lost;
		m->awaits_cold |= r && store_replica_lost_power(r);
	}
}

static void survey_node(const struct node *n, const struct store_node *row, struct handover_member *m)
{
	const struct peer_node_info *info = row->node == n->config.self ? &n->info : &n->leader_nodes[row->node].info;

	m->stays = !info->draining && !row->leaving;
	m->can_lead = info->has_engine && !info->is_stalled;
	m->is_reliable = !node_unreliable(n, row->node);
	m->has_replicas = true;
	for (const struct store_vm *vm = n->vms; vm < n->vms + n->n_vms; vm++) {
		if (!vm->spec.run)
			continue;
		survey_replicas(n, vm, m);
		if (vm->owner != row->node)
			continue;
		m->priority = later(m->priority, (uint64_t)vm->spec.priority + 1);
		m->vms++;
	}
}

static struct handover_member survey_member(const struct node *n, const struct consensus_view *raft,
					    const struct store_node *row)
{
	struct handover_member m = {.node = row->node};

	for (size_t i = 0; i < raft->n_members; i++)
		m.votes |= raft->members[i].node == row->node && raft->members[i].role == CONSENSUS_VOTER;
	m.is_present = row->node == n->config.self || node_lease_is_fresh(n, row->node);
	m.is_away = !m.is_present && is_away(n, row->node);
	if (m.is_present && !store_node_is_witness(row))
		survey_node(n, row, &m);
	return m;
}

static enum handover_policy policy_of(const struct node *n)
{
	const char *name = n->rules.policy->vote_handover;

	if (strcmp(name, "never") == 0)
		return HANDOVER_NEVER;
	return strcmp(name, "node-down") == 0 ? HANDOVER_NODE_DOWN : HANDOVER_ALWAYS;
}

bool votes_survey(struct node *n, const struct consensus_view *raft, struct handover_site *ret)
{
	const struct store_node *leader = nullptr, *peer = nullptr, *witness = nullptr;

	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++)
		*(store_node_is_witness(row) ? &witness : row->node == n->config.self ? &leader : &peer) = row;
	if (!leader || !witness || n->n_nodes > 3 || store_level(n->config.store) < FEATURE_LIVING_VOTES)
		return false;
	*ret = (struct handover_site){
		.policy = policy_of(n),
		.leader = survey_member(n, raft, leader),
		.peer = peer ? survey_member(n, raft, peer)
			     : (struct handover_member){.is_away = has_waited(n, n->members_calm_since)},
		.witness = survey_member(n, raft, witness),
		.is_shutting_down = node_holds_vms(n),
		.is_settled = has_waited(n, n->members_calm_since)};
	/* A witness that only the peer reaches still lets that node take over. */
	if (peer && ret->peer.is_present && node_reach(n, peer->node)->reached & node_set_of(witness->node) &&
	    !n->env.is_up(n->env.ctx, witness->node))
		ret->witness.is_away = false;
	return true;
}
