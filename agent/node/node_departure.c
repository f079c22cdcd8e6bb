/* SPDX-License-Identifier: Apache-2.0
 * Decides on the votes around an orderly departure (docs/internals/members.md, M26 and M27).
 *
 * A drained node can be powered off at any moment, so the quorum must not depend on it. While it does, the leader
 * demotes the unreachable voters, one by one, and then the drained node. Each step is an ordinary change of Raft's
 * members that the drained node still helps to commit. The votes return as soon as no drained node would be needed
 * again. Nothing is remembered: every decision follows from the voters, the leases and the nodes' reports, so any
 * leader continues where another has stopped. */
#include "agent/node/departure.h"

#include "agent/node/node_internal.h"

struct electorate {
	node_set_t voters, standbys;
	node_set_t committed; /* the voters before an uncommitted change */
	node_set_t present;   /* with a fresh lease */
	node_set_t draining;  /* by the last report */
};

static struct electorate survey(const struct node *n, const struct consensus_view *raft)
{
	struct electorate ret = {0};

	for (const struct consensus_member *m = raft->members; m < raft->members + raft->n_members; m++) {
		bool is_self = m->node == n->config.self;
		node_set_t member = node_set_of(m->node);

		ret.voters |= m->role == CONSENSUS_VOTER ? member : 0;
		ret.standbys |= m->role == CONSENSUS_STANDBY ? member : 0;
		ret.committed |= m->was_voter ? member : 0;
		ret.present |= is_self || node_lease_is_fresh(n, m->node) ? member : 0;
		ret.draining |= (is_self ? n->draining : n->leader_nodes[m->node].info.draining) ? member : 0;
	}
	return ret;
}

static unsigned count(node_set_t set)
{
	return (unsigned)__builtin_popcountll(set);
}

static bool is_majority(node_set_t set, node_set_t voters)
{
	return 2 * count(set & voters) > count(voters);
}

static node_id_t first_of(node_set_t set)
{
	return set ? (node_id_t)__builtin_ctzll(set) + 1 : 0;
}

static bool is_needed(const struct electorate *m, node_set_t voters, node_id_t node)
{
	return (voters & node_set_of(node)) && !is_majority(m->present & ~node_set_of(node), voters);
}

/* A drained node without which @voters would have no quorum; 0: none. */
static node_id_t find_needed(const struct electorate *m, node_set_t voters)
{
	for (node_set_t left = m->draining & m->present; left; left &= left - 1)
		if (is_needed(m, voters, first_of(left)))
			return first_of(left);
	return 0;
}

bool node_departure_withholds(const struct node *n, const struct consensus_view *raft, node_id_t node)
{
	struct electorate m = survey(n, raft);

	return (m.draining & node_set_of(node)) && is_needed(&m, m.voters | node_set_of(node), node);
}

node_id_t node_departure_demotes(struct node *n, const struct consensus_view *raft)
{
	struct electorate m = survey(n, raft);
	node_id_t needed = find_needed(&m, m.voters), absent = first_of(m.voters & ~m.present);
	struct node_peer_status status;

	if (!needed || n->draining || node_holds_vms(n) || !is_majority(m.present, m.voters))
		return 0;
	if (!absent) {
		CHECK(count(m.voters) <= 2); /* any one of three may go */
		return needed;
	}
	node_peer_status(n, absent, &status);
	return status.silent >= n->config.timing->takeover ? absent : 0;
}

/* A majority of an even number of voters is also one of the next odd number, so this never costs the quorum. */
node_id_t node_departure_restores(const struct node *n, const struct consensus_view *raft, unsigned wanted)
{
	struct electorate m = survey(n, raft);

	if (count(m.voters) % 2 != 0 || count(m.voters) >= wanted || !is_majority(m.present, m.voters))
		return 0;
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++) {
		node_set_t member = node_set_of(row->node);

		if (!(m.standbys & ~m.present & member) || store_node_is_vacated(row) ||
		    find_needed(&m, m.voters | member))
			continue;
		CHECK(is_majority(m.present, m.voters | member));
		return row->node;
	}
	return 0;
}

static bool has_guests(const struct node *n)
{
	for (const struct store_vm *vm = n->vms; vm < n->vms + n->n_vms; vm++)
		if (vm->spec.run)
			return !node_holds_vms(n);
	return false;
}

/* NULL: the leadership can pass to @node, which then applies these rules. */
static const char *why_no_leader(const struct node *n, node_id_t node)
{
	const struct peer_node_info *info = &n->leader_nodes[node].info;

	if (node == n->config.self || (info->has_engine && !info->is_stalled))
		return NULL;
	return info->is_stalled ? "its requests are stalled" : "its volume engine is unresponsive";
}

struct departure_forecast node_departure(struct node *n, node_id_t node)
{
	struct departure_forecast ret = {.state = DEPARTURE_SAFE};
	struct consensus_view raft;
	struct electorate m;

	consensus_view(n->config.consensus, &raft);
	m = survey(n, &raft);
	if (!is_needed(&m, m.voters, node) && !is_needed(&m, m.committed, node))
		return ret;
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++) {
		const char *reason = why_no_leader(n, row->node);

		if (row->node == node || store_node_is_witness(row) ||
		    !(m.present & ~m.draining & node_set_of(row->node)))
			continue;
		if (!reason && !node_holds_vms(n))
			return (struct departure_forecast){DEPARTURE_PENDING, row->node, NULL};
		if (reason && has_guests(n))
			ret = (struct departure_forecast){DEPARTURE_BLOCKED, row->node, reason};
	}
	return ret;
}
