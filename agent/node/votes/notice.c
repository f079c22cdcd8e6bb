/* SPDX-License-Identifier: Apache-2.0
 * Tells a node without a leader that the votes were handed over in its absence (docs/internals/members.md, M32).
 *
 * Such a node still counts three voters, and reaches two of them if the witness is up. But the witness has a longer
 * log and no vote, so neither is ever elected. Each member without a leader therefore repeats the voters that it
 * knows. They decide what status says and whether a recovery is accepted, and never an election or a lease. */
#include "agent/node/votes/votes.h"
#include "agent/node/votes/votes_internal.h"

#define NOTICE_LASTS (5 * INFO_EVERY)

static node_set_t voters_of(const struct consensus_view *raft)
{
	node_set_t voters = 0;

	for (size_t i = 0; i < raft->n_members; i++)
		voters |= raft->members[i].role == CONSENSUS_VOTER ? node_set_of(raft->members[i].node) : 0;
	return voters;
}

static unsigned count(node_set_t set)
{
	return (unsigned)__builtin_popcountll(set);
}

/* A non-voter never forgets its leader, so the link decides whether it has one. */
void votes_send_notice(struct node *n, const struct consensus_view *raft)
{
	usec_t now = n->env.now(n->env.ctx);
	struct peer_node_info notice;

	if (!n->config.is_witness && store_level(n->config.store) < FEATURE_LIVING_VOTES)
		return;
	if (raft->is_leader || raft->n_members != 3 || count(voters_of(raft)) == 3 || now < n->next_info ||
	    PLANTED(no_notice) || (raft->leader && n->env.is_up(n->env.ctx, raft->leader)))
		return;
	notice = n->info;
	notice.voters = voters_of(raft);
	notice.applied = raft->last_index;
	notice.wall = 0;
	for (size_t i = 0; i < raft->n_members; i++)
		if (raft->members[i].node != n->config.self)
			node_send(n, raft->members[i].node, &peer_node_info_type, &notice);
	n->next_info = now + INFO_EVERY;
}

bool votes_receive_notice(struct node *n, node_id_t from, const struct peer_node_info *info)
{
	struct leader_node *l = &n->leader_nodes[from];

	if (!info->voters)
		return false;
	l->notice.voters = info->voters;
	l->notice.index = info->applied;
	l->notice.until = n->env.now(n->env.ctx) + NOTICE_LASTS;
	return true;
}

node_set_t votes_voters(const struct node *n)
{
	struct consensus_view raft;

	consensus_view(n->config.consensus, &raft);
	for (size_t i = 0; i < raft.n_members && !raft.is_leader; i++) {
		const struct leader_node *l = &n->leader_nodes[raft.members[i].node];

		if (n->env.now(n->env.ctx) < l->notice.until && l->notice.index > raft.last_index)
			return l->notice.voters;
	}
	return voters_of(&raft);
}

node_id_t votes_only_voter(const struct node *n)
{
	node_set_t voters = votes_voters(n);

	return count(voters) == 1 && n->n_nodes > 1 ? (node_id_t)__builtin_ctzll(voters) + 1 : 0;
}

bool votes_reach_majority(const struct node *n, node_set_t linked)
{
	node_set_t voters = votes_voters(n);

	return 2 * count(voters & (linked | node_set_of(n->config.self))) > count(voters);
}
