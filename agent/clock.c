/* SPDX-License-Identifier: Apache-2.0
 * The time that entries are stamped with: that of most voters, not of a leader without a battery. If an earlier
 * leader's clock was ahead, it goes back. A leader counts elapsed time, and logs each jump, so that no token ends by
 * one. */
#include "agent/agent.h"

#include "agent/node/cluster_time.h"

#include <stdlib.h>

#define LOOK_EVERY (3 * USEC_PER_SEC) /* all nodes have told their clocks anew since the last correction */

static int64_t behind_own(void)
{
	return (int64_t)(clock_wall() - clock_cluster());
}

static bool differs(int64_t by)
{
	return llabs(by) > (int64_t)CLOCK_DIFFERS;
}

static size_t count_voters(const struct consensus_view *raft)
{
	size_t voters = 0;

	for (size_t i = 0; i < raft->n_members; i++)
		voters += raft->members[i].role == CONSENSUS_VOTER;
	return voters;
}

/* Collects the clocks of the voters that have told theirs. A member that has handed over its vote still has a clock, so
 * all count while there are fewer than three voters. Returns how many there are; 0: they are no quorum. */
static size_t collect_votes(struct agent *agent, const struct consensus_view *raft,
			    struct clock_vote ret[static NODES_MAX + 1])
{
	size_t n = 0, told_voters = 0, voters = count_voters(raft);
	struct node_peer_status s;

	for (size_t i = 0; i < raft->n_members && n <= NODES_MAX; i++) {
		node_id_t node = raft->members[i].node;
		bool is_voter = raft->members[i].role == CONSENSUS_VOTER;

		if (!is_voter && voters >= 3)
			continue;
		node_peer_status(agent->node, node, &s);
		if (node != agent->config.id && !(s.lease && s.info.wall))
			continue;
		ret[n++] = (struct clock_vote){node == agent->config.id ? behind_own() : s.ahead,
					       s.info.clock_sync == CLOCK_SYNC_YES};
		told_voters += is_voter;
	}
	return told_voters > voters / 2 ? n : 0;
}

/* How far is the cluster's time behind that of most voters? False: too few have told theirs. */
static bool behind_most(struct agent *agent, int64_t *ret, enum clock_outcome *ret_outcome)
{
	struct consensus_view raft;
	struct clock_vote votes[NODES_MAX + 1];
	struct store_cluster cluster = {0};
	size_t n;

	consensus_view(agent->consensus, &raft);
	n = collect_votes(agent, &raft, votes);
	if (n == 0)
		return false;
	store_cluster(agent->store, &cluster);
	if (agent->clock_is_checked || cluster.wall < agent->inherited_time)
		agent->inherited_time = cluster.wall;
	/* The absent members might confirm the log, so an only voter needs a time server to overrule it. */
	if (n == 1 && raft.n_members > 1 && !votes[0].is_synchronized &&
	    clock_wall() + CLOCK_DIFFERS < agent->inherited_time)
		n = 0;
	*ret_outcome = cluster_time_vote(votes, n, clock_cluster(), agent->inherited_time, ret);
	return true;
}

/* Notes the time of the log before this node's own entries move it, since its clock may be ahead. */
static void note_inherited_time(struct agent *agent)
{
	struct store_cluster cluster = {0};

	if (agent->inherited_index == store_applied(agent->store))
		return;
	agent->inherited_index = store_applied(agent->store);
	store_cluster(agent->store, &cluster);
	agent->inherited_time = cluster.wall;
}

static void told(void *ctx, int status, const struct store_result *result)
{
	(void)status; /* the next look finds out */
	(void)result;
	((struct agent *)ctx)->clock_logged = false;
}

static void propose(struct agent *agent, const struct message_type *type, const void *body)
{
	const struct command_head head = {.wall = clock_cluster(), .actor = "leader", .bodies = 1};
	struct buf entry = {0};

	command_begin(&head, &entry);
	message_encode(type, body, &entry);
	agent->clock_logged = consensus_propose(agent->consensus, entry.data, entry.len, told, agent) == 0;
	buf_free(&entry);
}

/* This node's own clock where most voters agree with it: theirs were read a while ago. */
static int64_t correction(struct agent *agent, int64_t behind)
{
	int64_t own = behind_own();
	bool is_wrong = differs(own - behind);

	if (is_wrong && !agent->clock_is_wrong)
		log_warning("this node's clock differs from the majority of voters by %lld s; check time "
			    "synchronization (NTP)",
			    (long long)(own - behind) / (long long)USEC_PER_SEC);
	agent->clock_is_wrong = is_wrong;
	if (is_wrong)
		return differs(behind) ? behind : 0;
	return llabs(own) > (int64_t)USEC_PER_SEC ? own : 0;
}

/* A new leader's first correction is no jump of the cluster's time: its own was wrong. */
static void correct(struct agent *agent, int64_t more)
{
	bool steps = agent->clock_is_checked;
	struct command_clock_step step = {.from = clock_cluster()};
	struct store_cluster cluster = {0};

	step.to = step.from + (usec_t)more;
	clock_correct(more);
	store_cluster(agent->store, &cluster);
	if (steps && (more || store_has_expired_tokens(agent->store, step.from)))
		propose(agent, &command_clock_step_type, &step);
	else if (cluster.wall > step.to + CLOCK_DIFFERS)
		propose(agent, &command_clock_type, &(struct command_clock){.wall = step.to});
	if (steps && !agent->clock_logged)
		clock_correct(-more); /* no jump without its entry: the next look tries again */
}

void clock_step(struct agent *agent)
{
	usec_t now = clock_boottime();
	int64_t behind;
	enum clock_outcome outcome;

	if (!node_leads(agent->node) || !agent->inherited_time)
		note_inherited_time(agent);
	if (!node_leads(agent->node)) {
		clock_correct(behind_own()); /* the leader is told this node's own clock */
		agent->next_clock = 0;
		agent->clock_is_checked = false;
		node_set_time_agreed(agent->node, false);
		return;
	}
	if (now < agent->next_clock || agent->clock_logged || !behind_most(agent, &behind, &outcome))
		return;
	if (outcome != CLOCKS_SPLIT || agent->next_clock) /* at first, the voter that decides may be about to tell */
		correct(agent, correction(agent, behind));
	agent->clock_is_checked |= outcome == CLOCKS_AGREE;
	node_set_time_agreed(agent->node, agent->clock_is_checked || outcome == CLOCKS_ARE_LOST);
	agent->next_clock = now + LOOK_EVERY;
}
