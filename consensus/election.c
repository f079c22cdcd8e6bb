/* SPDX-License-Identifier: Apache-2.0
 * Elections on slow disks (docs/internals/leases.md, "Slow disks"). libraft syncs the term and the vote on the loop,
 * first on the candidate and then on each voter, so the timeouts must follow the time that a sync takes. No safety rule
 * uses them.
 */
#include "consensus/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ELECTION_SYNCS     4    /* term and vote, on the candidate and on a voter */
#define YIELD_SYNCS        12   /* longer than the rival's randomized timeout and its next two syncs */
#define SYNC_MAX_MS        2000 /* a slower disk does not lengthen the timeouts further */
#define BACKOFF_FACTOR     4
#define BACKOFF_MAX_MS     5000
#define SLOW_LEADER_FACTOR 3
#define SLOW_SYNC_DIVISOR  3 /* of the profile's election timeout: slower syncs exhaust the lease in an election */
#define SLOW_AFTER_MS      15000

static unsigned lesser(unsigned a, unsigned b)
{
	return a < b ? a : b;
}

static unsigned greater(unsigned a, unsigned b)
{
	return a > b ? a : b;
}

/* ---- the time of a sync ---- */

unsigned consensus_sync_ms(const struct consensus *c)
{
	const unsigned *ms = c->election.syncs_ms;

	return greater(lesser(ms[0], ms[1]), lesser(greater(ms[0], ms[1]), ms[2]));
}

unsigned consensus_slow_sync_ms(const struct consensus *c)
{
	return c->election.is_slow ? consensus_sync_ms(c) : 0;
}

/* A slow disk must become twice as fast as the limit, so that one at the limit is not reported again and again. */
bool election_note_sync(struct consensus *c, unsigned ms)
{
	struct election *e = &c->election;
	unsigned limit_ms = e->timeout_ms / SLOW_SYNC_DIVISOR / (e->is_slow ? 2 : 1);
	raft_time now = c->io->time(c->io);

	memmove(e->syncs_ms + 1, e->syncs_ms, sizeof e->syncs_ms - sizeof e->syncs_ms[0]);
	e->syncs_ms[0] = ms;
	if (consensus_sync_ms(c) <= limit_ms)
		e->slow_from = 0;
	else if (e->slow_from == 0)
		e->slow_from = now + SLOW_AFTER_MS;
	e->is_slow = e->slow_from != 0 && now >= e->slow_from;
	return ms > limit_ms || e->slow_from != 0;
}

/* ---- term and vote ---- */

/* A failure ends the process, because libraft drops the error. */
static void require_stored(struct consensus *c, int rv)
{
	char why[RAFT_ERRMSG_BUF_SIZE + 64];

	if (rv == 0)
		return;
	(void)snprintf(why, sizeof why, "cannot store the Raft term and vote: %s", c->io->errmsg);
	c->cb.fatal(c->cb.ctx, why);
	abort();
}

/* libraft stores both whenever it touches either. Besides the cost, storing the same term again would erase the vote on
 * disk for a moment. */
static int set_term(struct raft_io *io, raft_term term)
{
	struct consensus *c = consensus_of_io(io);
	raft_time began = io->time(io);

	if (term == c->election.term)
		return 0;
	require_stored(c, c->io_set_term(io, term));
	c->election.term = term;
	c->election.vote = 0;
	(void)election_note_sync(c, (unsigned)(io->time(io) - began));
	return 0;
}

static void begin_campaign(struct election *e)
{
	if (e->is_unanswered)
		e->backoff_ms = lesser(greater(e->backoff_ms, e->timeout_ms) * BACKOFF_FACTOR, BACKOFF_MAX_MS);
	e->is_unanswered = true;
	e->yields = false;
}

static int set_vote(struct raft_io *io, raft_id id)
{
	struct consensus *c = consensus_of_io(io);
	raft_time began = io->time(io);

	if (id == c->election.vote)
		return 0;
	require_stored(c, c->io_set_vote(io, id));
	c->election.vote = id;
	(void)election_note_sync(c, (unsigned)(io->time(io) - began));
	if (id == c->raft.id)
		begin_campaign(&c->election);
	return 0;
}

void election_attach(struct consensus *c)
{
	c->io_set_term = c->io->set_term;
	c->io_set_vote = c->io->set_vote;
	c->io->set_term = set_term;
	c->io->set_vote = set_vote;
}

/* ---- requests for votes ---- */

static bool is_campaigning(const struct consensus *c)
{
	return c->raft.state == RAFT_CANDIDATE && !c->raft.candidate_state.in_pre_vote;
}

void election_sent(struct consensus *c, node_id_t to, const struct raft_message *m, bool is_queued)
{
	if (m->type != RAFT_REQUEST_VOTE || m->request_vote.pre_vote)
		return;
	c->election.request = m->request_vote;
	c->election.is_lost[to] = !is_queued;
	c->election.repeat_at = c->io->time(c->io) + c->raft.heartbeat_timeout;
}

/* Two slow syncs keep a node silent for so long that its links are closed. A new term would only cause two more, so the
 * request is repeated in this one. */
static void repeat_requests(struct consensus *c)
{
	const struct raft_configuration *conf = &c->raft.configuration;

	for (unsigned i = 0; i < conf->n && c->election.request.term == c->election.term; i++) {
		struct raft_message m = {.type = RAFT_REQUEST_VOTE, .server_id = conf->servers[i].id};
		node_id_t to = server_node(m.server_id);

		m.request_vote = c->election.request;
		if (conf->servers[i].role == RAFT_VOTER && c->election.is_lost[to])
			(void)links_send(c->io, NULL, &m, NULL);
	}
}

void election_received(struct consensus *c, const struct raft_message *m)
{
	const struct raft_request_vote_result *result = &m->request_vote_result;
	struct election *e = &c->election;

	if (m->type == RAFT_REQUEST_VOTE_RESULT && !result->pre_vote && result->term >= e->term)
		e->is_unanswered = false;
	if (m->type != RAFT_REQUEST_VOTE || m->request_vote.term != e->term || !is_campaigning(c))
		return;
	if (!m->request_vote.pre_vote)
		e->yields |= m->server_id < c->raft.id;
	else if (e->is_lost[server_node(m->server_id)])
		repeat_requests(c); /* before libraft grants the pre-vote, which would split the vote */
}

/* ---- timeouts ---- */

/* libraft's leader steps down after the election timeout without a majority. On a link that stalls, that would add an
 * election to the stall. Leases do not depend on it (L4). */
void consensus_set_timing(struct consensus *c, const struct timing *timing)
{
	c->election.timeout_ms = timing->election_ms;
	c->election.leader_ms = timing->election_ms * (timing->rounds_overlap ? SLOW_LEADER_FACTOR : 1);
	raft_set_election_timeout(&c->raft, timing->election_ms);
	raft_set_heartbeat_timeout(&c->raft, timing->heartbeat_ms);
}

bool election_follows_leader(const struct consensus *c)
{
	return c->raft.state == RAFT_FOLLOWER && c->raft.follower_state.current_leader.id != 0;
}

/* A follower allows for one sync, which SQLite makes on the loop when it restarts its WAL. A leader keeps the timeout
 * that it needed to win, because its voters may be slower than itself. */
static unsigned timeout_ms(const struct consensus *c)
{
	const struct election *e = &c->election;
	unsigned sync_ms = lesser(consensus_sync_ms(c), SYNC_MAX_MS);

	if (c->raft.state == RAFT_LEADER)
		return greater(e->leader_ms, e->backoff_ms) + ELECTION_SYNCS * sync_ms;
	if (is_campaigning(c))
		return greater(e->timeout_ms, e->backoff_ms) + (e->yields ? YIELD_SYNCS : ELECTION_SYNCS) * sync_ms;
	if (c->raft.state == RAFT_FOLLOWER && !election_follows_leader(c))
		return e->timeout_ms + ELECTION_SYNCS * sync_ms;
	return e->timeout_ms + sync_ms;
}

void election_step(struct consensus *c)
{
	if (!c->started || PLANTED(fixed_timeout))
		return;
	if (election_follows_leader(c)) {
		c->election.backoff_ms = 0;
		c->election.is_unanswered = false;
	}
	if (is_campaigning(c) && c->io->time(c->io) >= c->election.repeat_at)
		repeat_requests(c);
	if (c->raft.election_timeout != timeout_ms(c))
		raft_set_election_timeout(&c->raft, timeout_ms(c));
}
