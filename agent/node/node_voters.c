/* SPDX-License-Identifier: Apache-2.0
 * Replaces a voter that is dead, leaving or in a crowded zone by a standby (docs/internals/members.md, M23). The
 * standby is promoted first, and the surplus voter is demoted afterwards; any leader can continue from either step.
 * Also carries out the changes around an orderly departure (M26, M27), and the handover of votes (M29 to M31). */
#include "agent/node/departure.h"
#include "agent/node/votes/votes_internal.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

#define VOTER_DEAD_AFTER (30 * USEC_PER_SEC)

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

void node_members_refresh(struct node *n)
{
	for (size_t i = 0; i < n->n_nodes; i++) {
		struct leader_node *l = &n->leader_nodes[n->nodes[i].node];

		if (l->number && l->number != n->nodes[i].number) { /* the ID was reused */
			l->info_at = l->silent_since = 0;
			l->flaps.count = 0;
		} else if (l->server && l->server != n->nodes[i].server) {
			l->readmitted_at = now_of(n);
		}
		l->server = n->nodes[i].server;
		l->number = n->nodes[i].number;
	}
}

static const struct store_node *row_of(const struct node *n, node_id_t node)
{
	for (size_t i = 0; i < n->n_nodes; i++)
		if (n->nodes[i].node == node)
			return &n->nodes[i];
	return NULL;
}

static bool is_linked(const struct node *n, node_id_t node)
{
	return node == n->config.self || n->env.is_up(n->env.ctx, node);
}

static bool may_vote(void *ctx, node_id_t node)
{
	const struct store_node *row = row_of(ctx, node);

	return row && !store_node_is_vacated(row) && is_linked(ctx, node);
}

static bool is_dead(struct node *n, node_id_t node)
{
	struct node_peer_status status;

	node_peer_status(n, node, &status);
	return !is_linked(n, node) && status.silent >= VOTER_DEAD_AFTER;
}

/* A leaving node keeps its vote until it has been drained, which is the last step of its removal. */
static bool has_left(const struct node *n, const struct store_node *row)
{
	return row->leaving && n->leader_nodes[row->node].info.draining &&
	       store_vms_on(n->config.store, row->node) == 0;
}

struct voters {
	node_set_t all;
	unsigned count, linked;
	const struct store_node *outgoing; /* is dead or has left */
	const struct store_node *spare;    /* the best one to demote if none is outgoing */
	const struct store_node *standby;  /* could vote */
};

static int voters_in_zone(const struct node *n, const struct voters *v, const struct store_node *row)
{
	return __builtin_popcountll(v->all & node_zone(n, row->node));
}

static void count_voter(struct node *n, const struct store_node *row, struct voters *v)
{
	bool stays = may_vote(n, row->node);

	v->count++;
	v->linked += is_linked(n, row->node);
	if (has_left(n, row) || (!v->outgoing && is_dead(n, row->node)))
		v->outgoing = row;
	if (row->node != n->config.self &&
	    (!v->spare || !stays ||
	     (may_vote(n, v->spare->node) && voters_in_zone(n, v, row) > voters_in_zone(n, v, v->spare))))
		v->spare = row;
}

/* Compares two standbys. The second voter is needed until a third follows, so it is the one that has not been away. */
static bool is_better_standby(const struct node *n, const struct voters *v, const struct store_node *a,
			      const struct store_node *b)
{
	if (__builtin_popcountll(v->all) == 1)
		return n->leader_nodes[a->node].lapsed_at < n->leader_nodes[b->node].lapsed_at;
	return voters_in_zone(n, v, a) < voters_in_zone(n, v, b);
}

static struct voters survey(struct node *n, const struct consensus_view *raft)
{
	struct voters v = {0};

	for (size_t i = 0; i < raft->n_members; i++)
		if (raft->members[i].role == CONSENSUS_VOTER)
			v.all |= node_set_of(raft->members[i].node);
	for (size_t i = 0; i < raft->n_members; i++) {
		const struct store_node *row = row_of(n, raft->members[i].node);

		if (row && raft->members[i].role == CONSENSUS_VOTER)
			count_voter(n, row, &v);
		else if (row && raft->members[i].role == CONSENSUS_STANDBY && may_vote(n, row->node) &&
			 !node_departure_withholds(n, raft, row->node) &&
			 (!v.standby || is_better_standby(n, &v, row, v.standby)))
			v.standby = row;
	}
	return v;
}

static void logged_cb(void *ctx, int status, const struct store_result *result)
{
	(void)ctx;
	(void)status;
	(void)result;
}

static void log_role(struct node *n, const struct store_node *row, const char *text)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "leader", .bodies = 1};
	struct command_node_event event;
	struct buf entry = {0};

	memcpy(event.name, row->name, sizeof event.name);
	text_fit(event.text, sizeof event.text, text);
	command_begin(&head, &entry);
	message_encode(&command_node_event_type, &event, &entry);
	(void)consensus_propose(n->config.consensus, entry.data, entry.len, logged_cb, NULL);
	buf_free(&entry);
}

/* The remaining voters must have a majority that is up. */
static bool demote(struct node *n, const struct voters *v, const struct store_node *row)
{
	if (v->linked - is_linked(n, row->node) <= (v->count - 1) / 2 ||
	    !consensus_set_voter(n->config.consensus, row->node, false))
		return false;
	log_role(n, row,
		 row->leaving || is_linked(n, row->node) ? "is no longer a voter"
							 : "is no longer a voter; a standby took its place");
	return true;
}

static unsigned voters_wanted(const struct node *n)
{
	unsigned by_policy = n->rules.policy->voters;

	return by_policy > n->config.voters_max && n->n_nodes >= by_policy ? by_policy : n->config.voters_max;
}

static bool would_spread(const struct node *n, const struct voters *v)
{
	return v->spare && v->linked == v->count &&
	       voters_in_zone(n, v, v->spare) > voters_in_zone(n, v, v->standby) + 1;
}

static bool give_vote_back(struct node *n, const struct store_node *row)
{
	if (!consensus_set_voter(n->config.consensus, row->node, true))
		return false;
	log_role(n, row, "is a voter");
	return true;
}

static bool replace_voter(struct node *n, const struct consensus_view *raft)
{
	struct voters v = survey(n, raft);

	if (v.standby && v.count < n->config.voters_max)
		return give_vote_back(n, v.standby);
	if (v.outgoing && v.outgoing->node == n->config.self)
		return false; /* its drain passes the leadership on */
	if (v.count > voters_wanted(n))
		return v.spare && demote(n, &v, v.outgoing ? v.outgoing : v.spare);
	if (v.standby && (v.outgoing || v.count < voters_wanted(n) || would_spread(n, &v)))
		return consensus_set_voter(n->config.consensus, v.standby->node, true);
	return v.outgoing && v.outgoing->leaving && demote(n, &v, v.outgoing);
}

static bool follow_departures(struct node *n, const struct consensus_view *raft)
{
	const struct store_node *demoted = row_of(n, node_departure_demotes(n, raft));
	const struct store_node *restored = row_of(n, node_departure_restores(n, raft, voters_wanted(n)));

	if (demoted && consensus_set_voter(n->config.consensus, demoted->node, false))
		log_role(n, demoted, "is not a voter for now, so that the quorum does not depend on a drained node");
	else if (!demoted && restored && consensus_restore_voter(n->config.consensus, restored->node))
		log_role(n, restored, "is a voter again, although it is still unreachable");
	else
		return false;
	return true;
}

/* Takes the next step towards @keeper as the only voter. Returns whether the members are changing. */
static bool hand_over(struct node *n, const struct consensus_view *raft, const struct handover_site *site,
		      node_id_t keeper)
{
	const struct handover_step step = handover_next(site, keeper);
	const struct store_node *row = row_of(n, step.node);
	char text[REASON_BYTES_MAX];

	switch (step.action) {
	case HANDOVER_REST:
		return false;
	case HANDOVER_PASS_LEAD:
		(void)node_pass_leadership(n, raft, row->server);
		return false;
	case HANDOVER_PROMOTE:
		return give_vote_back(n, row);
	case HANDOVER_DEMOTE:
		break;
	}
	if (!consensus_set_voter(n->config.consensus, row->node, false))
		return false;
	(void)snprintf(text, sizeof text, "is not a voter for now, so that %s can continue alone",
		       row_of(n, keeper)->name);
	log_role(n, row, text);
	return true;
}

static bool change_voters(struct node *n, const struct consensus_view *raft)
{
	struct handover_site site;
	node_id_t keeper = votes_survey(n, raft, &site) ? handover_keeper(&site) : 0;

	return keeper ? hand_over(n, raft, &site, keeper) : replace_voter(n, raft) || follow_departures(n, raft);
}

void node_members_step(struct node *n, const struct consensus_view *raft)
{
	if (consensus_members_step(n->config.consensus, n->nodes, n->n_nodes, n->node_max, n->config.voters_max,
				   may_vote, n)) {
		n->members_calm_since = 0;
		return;
	}
	if (n->members_calm_since < n->leader.since)
		n->members_calm_since = now_of(n);
	/* L9 relies on majorities that intersect, so no lease may span two changes. */
	if (now_of(n) < n->members_calm_since + n->config.timing->takeover)
		return;
	if (change_voters(n, raft))
		n->members_calm_since = 0;
}
