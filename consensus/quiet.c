/* SPDX-License-Identifier: Apache-2.0
 * Decides when a witness is spared. It only omits messages, so no safety rule depends on it. */
#include "consensus/internal.h"

#define ANSWERED_MS  1000
#define SETTLE_MS    2000 /* after a change of the log, which may be one of the profile or the voters */
#define HEARTBEAT_MS 2000

static_assert(HEARTBEAT_MS + 3 * WAN_HEARTBEAT_MS < WAN_ELECTION_MS, "the witness would give up its leader");
static_assert(WAN_HEARTBEAT_MS + WAN_RENEW_MS < WAN_G_MS, "a second round, with the witness, must fit into G");
static_assert(2 * QUIET_RENEW / USEC_PER_MS + WAN_G_MS < WAN_SILENT_MS,
	      "one lost request must not look like a failure");

/* The node of server @i if it is another voter and no witness; otherwise 0. */
static node_id_t partner_at(const struct consensus *c, unsigned i)
{
	const struct raft_server *server = &c->raft.configuration.servers[i];
	node_id_t node = server_node(server->id);

	return server->role == RAFT_VOTER && node != c->self && !witness_at(c, node) ? node : 0;
}

static bool partners_answer(const struct consensus *c, raft_time now)
{
	bool has_any = false;

	for (unsigned i = 0; i < c->raft.configuration.n; i++) {
		node_id_t node = partner_at(c, i);

		if (node && now > c->quiet.peers[node].answered_at + ANSWERED_MS)
			return false;
		has_any |= node != 0;
	}
	return has_any;
}

/* The log is read again, because it may have grown since quiet_step(). */
bool consensus_is_quiet(const struct consensus *c)
{
	raft_time now;

	if (!c->started || c->election.timeout_ms != WAN_ELECTION_MS)
		return false;
	now = c->io->time(c->io);
	if (raft_last_index((struct raft *)&c->raft) != c->quiet.commit || now < c->quiet.committed_at + SETTLE_MS)
		return false;
	if (c->raft.state == RAFT_LEADER)
		return partners_answer(c, now);
	return election_follows_leader(c) && (!c->is_witness || c->quiet.are_heartbeats_rare);
}

bool consensus_spares_ping(const struct consensus *c, const struct lease_leader *l, node_id_t node)
{
	if (!witness_at(c, node) || !consensus_is_quiet(c))
		return false;
	for (unsigned i = 0; i < c->raft.configuration.n; i++)
		if (partner_at(c, i) && l->ponged[partner_at(c, i)] + 1 < l->round)
			return false;
	return true;
}

void quiet_step(struct consensus *c)
{
	if (!c->started || c->quiet.commit == c->raft.commit_index)
		return;
	c->quiet.commit = c->raft.commit_index;
	c->quiet.committed_at = c->io->time(c->io);
}

void quiet_received(struct consensus *c, const struct raft_message *m)
{
	const struct raft_append_entries_result *result = &m->append_entries_result;
	struct quiet_peer *peer = &c->quiet.peers[server_node(m->server_id)];
	raft_time now = c->io->time(c->io);

	if (m->type == RAFT_APPEND_ENTRIES) {
		c->quiet.are_heartbeats_rare = now > peer->heartbeat_at + HEARTBEAT_MS / 2;
		peer->heartbeat_at = now;
	} else if (m->type == RAFT_APPEND_ENTRIES_RESULT) {
		peer->answered_at = now;
		peer->stored = result->rejected ? 0 : result->last_log_index;
	}
}

bool quiet_omits(struct consensus *c, node_id_t to, const struct raft_message *m)
{
	struct quiet_peer *peer = &c->quiet.peers[to];
	raft_time now = c->io->time(c->io);

	if (m->type != RAFT_APPEND_ENTRIES || !witness_at(c, to))
		return false;
	if (m->append_entries.n_entries == 0 && peer->stored == c->quiet.commit &&
	    now < peer->heartbeat_at + HEARTBEAT_MS && consensus_is_quiet(c))
		return true;
	peer->heartbeat_at = now;
	return false;
}
