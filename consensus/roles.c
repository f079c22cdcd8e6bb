/* SPDX-License-Identifier: Apache-2.0
 * Changes of a member's role that the leader decides on (agent/node/node_voters.c). */
#include "consensus/internal.h"

static raft_id server_of(const struct consensus *c, node_id_t node)
{
	const struct raft_configuration *conf = &c->raft.configuration;

	for (unsigned i = 0; i < conf->n; i++)
		if (server_node(conf->servers[i].id) == node)
			return conf->servers[i].id;
	return 0;
}

bool consensus_set_voter(struct consensus *c, node_id_t node, bool votes)
{
	raft_id server = server_of(c, node);

	return server && c->raft.legacy.change == NULL &&
	       raft_assign(&c->raft, &c->change, server, votes ? RAFT_VOTER : RAFT_STANDBY, NULL) == 0;
}
