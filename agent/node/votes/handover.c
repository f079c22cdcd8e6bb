/* SPDX-License-Identifier: Apache-2.0
 * Hands the votes of two nodes and a witness to one node while a member is away (docs/internals/members.md, M29 to
 * M31).
 *
 * With one of three members away, the quorum needs both others. With one voter, it needs only that one:
 *
 *     peer away:     {leader, peer, witness} -> {leader, witness} -> {leader}
 *     witness away:  {keeper, peer, witness} -> {keeper, peer}    -> {keeper}
 *
 * Each arrow is an ordinary change of Raft's members, so safety does not depend on anything here. The choice of the
 * keeper is separate from the steps that lead to it. Nothing is remembered but the configuration: an only voter stays
 * one until the absent member is back, however recently it has started. tests/models/departure_model.cpp explores the
 * rules. */
#include "agent/node/votes/handover.h"

static bool leads_alone(const struct handover_site *s)
{
	return !s->peer.votes && !s->witness.votes;
}

/* M29. The peer could run nothing that the leader cannot, so the witness's vote only stands in the leader's way. */
static bool continues_without_peer(const struct handover_site *s)
{
	if (!s->leader.has_replicas && !PLANTED(outdated_keeper))
		return false;
	if (leads_alone(s))
		return true;
	return s->peer.is_away && (!s->leader.awaits_cold || PLANTED(outdated_keeper)) && !s->is_shutting_down;
}

/* Compares the nodes as keepers. The mere number of VMs changes too often to move a vote that was handed over. */
static bool peer_outranks_leader(const struct handover_site *s)
{
	const struct handover_member *a = &s->peer, *b = &s->leader;

	if (!a->stays || !a->can_lead || PLANTED(idle_keeper))
		return false;
	if (!b->can_lead)
		return true;
	if (a->has_replicas != b->has_replicas)
		return a->has_replicas;
	if (a->is_reliable != b->is_reliable)
		return a->is_reliable;
	if (a->priority != b->priority)
		return a->priority > b->priority;
	return a->vms > b->vms && !leads_alone(s);
}

/* M30. Both nodes are present. A leader that is leaving gives up its vote by M26. */
static node_id_t keeper_without_witness(const struct handover_site *s)
{
	if (s->policy != HANDOVER_ALWAYS)
		return 0;
	if (s->is_shutting_down || (!s->leader.stays && !s->peer.stays))
		return leads_alone(s) ? s->leader.node : 0;
	if (!s->leader.stays)
		return 0;
	if (leads_alone(s))
		return s->is_settled && peer_outranks_leader(s) ? s->peer.node : s->leader.node;
	if (!s->witness.is_away)
		return 0;
	return peer_outranks_leader(s) ? s->peer.node : s->leader.node;
}

static void check_site(const struct handover_site *s)
{
	CHECK(s->leader.is_present && s->witness.node);
	CHECK(!(s->peer.is_present && s->peer.is_away) && !(s->witness.is_present && s->witness.is_away));
}

node_id_t handover_keeper(const struct handover_site *s)
{
	check_site(s);
	if (s->policy == HANDOVER_NEVER || !s->leader.votes || PLANTED(fixed_votes))
		return 0;
	if (s->peer.is_present && s->witness.is_present) /* M31 */
		return PLANTED(votes_stay) && leads_alone(s) ? s->leader.node : 0;
	if (s->peer.is_present)
		return keeper_without_witness(s);
	if (s->witness.is_present)
		return continues_without_peer(s) ? s->leader.node : 0;
	return leads_alone(s) ? s->leader.node : 0;
}

static bool keeps_quorum(const struct handover_site *s, struct handover_step step)
{
	const struct handover_member *members[] = {&s->leader, &s->peer, &s->witness};
	unsigned voters = 0, present = 0;

	for (size_t i = 0; i < ARRAY_LEN(members); i++) {
		bool is_changed = members[i]->node == step.node &&
				  (step.action == HANDOVER_DEMOTE || step.action == HANDOVER_PROMOTE);
		bool votes = members[i]->votes != is_changed;

		voters += votes;
		present += votes && members[i]->is_present;
	}
	return 2 * present > voters;
}

struct handover_step handover_next(const struct handover_site *s, node_id_t keeper)
{
	const struct handover_member *absent = s->peer.is_present ? &s->witness : &s->peer;
	const struct handover_member *other = s->peer.is_present ? &s->peer : &s->witness;
	struct handover_step step = {HANDOVER_REST, 0};

	CHECK(keeper == s->leader.node || (keeper == s->peer.node && s->peer.is_present));
	if (keeper != s->leader.node)
		step = (struct handover_step){s->peer.votes ? HANDOVER_PASS_LEAD : HANDOVER_PROMOTE, keeper};
	else if (absent->votes)
		step = (struct handover_step){HANDOVER_DEMOTE, absent->node};
	else if (other->votes)
		step = (struct handover_step){HANDOVER_DEMOTE, other->node};
	CHECK(step.action != HANDOVER_DEMOTE || step.node != keeper);
	CHECK(keeps_quorum(s, step));
	return step;
}
