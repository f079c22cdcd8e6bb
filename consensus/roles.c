/* SPDX-License-Identifier: Apache-2.0
 * Changes of a member's role that the leader decides on (agent/node/node_voters.c).
 *
 * libraft is stricter than Raft in two ways, which M27 cannot accept: it promotes only a server that has caught up, and
 * a server votes only if it knows that it is a voter. Both are circumvented by changing a role in its current
 * configuration for the length of one call. */
#include "consensus/internal.h"

static struct raft_server *server_of(const struct consensus *c, node_id_t node)
{
	const struct raft_configuration *conf = &c->raft.configuration;

	for (unsigned i = 0; i < conf->n; i++)
		if (server_node(conf->servers[i].id) == node)
			return &conf->servers[i];
	return NULL;
}

raft_id roles_only_voter(const struct raft_configuration *conf)
{
	unsigned voters = 0;
	raft_id id = 0;

	for (unsigned i = 0; i < conf->n; i++)
		if (conf->servers[i].role == RAFT_VOTER && ++voters == 1)
			id = conf->servers[i].id;
	return voters == 1 ? id : 0;
}

bool consensus_set_voter(struct consensus *c, node_id_t node, bool votes)
{
	const struct raft_server *server = server_of(c, node);

	return server && c->raft.legacy.change == NULL &&
	       raft_assign(&c->raft, &c->change, server->id, votes ? RAFT_VOTER : RAFT_STANDBY, NULL) == 0;
}

/* The leader "promotes" itself, which needs no catching up, and so logs the configuration with the other's new role. */
bool consensus_restore_voter(struct consensus *c, node_id_t node)
{
	struct raft_server *server = server_of(c, node), *self = server_of(c, c->self);
	raft_index stored;

	if (!server || server->role != RAFT_STANDBY || !self || self->role != RAFT_VOTER ||
	    c->raft.legacy.change != NULL || raft_match_index(&c->raft, self->id, &stored) != 0 ||
	    stored != raft_last_index(&c->raft))
		return false;
	server->role = RAFT_VOTER;
	self->role = RAFT_STANDBY;
	if (raft_assign(&c->raft, &c->change, self->id, RAFT_VOTER, NULL) == 0) {
		CHECK(c->raft.configuration_uncommitted_index != 0 && server_of(c, c->self)->role == RAFT_VOTER);
		return true;
	}
	server_of(c, node)->role = RAFT_STANDBY;
	server_of(c, c->self)->role = RAFT_VOTER;
	return false;
}

/* A voter forgets its leader when it campaigns, which a standby or spare never does. */
static void forget_silent_leader(struct consensus *c, const struct raft_message *request)
{
	raft_id *leader = &c->raft.follower_state.current_leader.id;

	if (election_follows_leader(c) &&
	    (*leader == request->server_id ||
	     c->io->time(c->io) > c->heard_at[server_node(*leader)] + c->raft.election_timeout))
		*leader = 0;
}

/* A candidate asks only the voters in its own log, and that may have a promotion which this node has missed. */
void roles_deliver(struct consensus *c, struct raft_message *m)
{
	struct raft_server *self = m->type == RAFT_REQUEST_VOTE ? server_of(c, c->self) : NULL;
	int role = self ? self->role : RAFT_VOTER;

	if (role == RAFT_VOTER || self->id != c->raft.id) {
		c->recv(c->io, m);
		return;
	}
	forget_silent_leader(c, m);
	self->role = RAFT_VOTER;
	c->recv(c->io, m);
	CHECK(self == server_of(c, c->self) && c->raft.state == RAFT_FOLLOWER);
	self->role = role;
}
