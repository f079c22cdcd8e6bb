/* SPDX-License-Identifier: Apache-2.0
 * Who votes, as status and recovery must see it while the votes follow the living members (M29 to M32). Everything is
 * [loop], also on a mirror. */
#ifndef KEDGE_NODE_VOTES_VOTES_H
#define KEDGE_NODE_VOTES_VOTES_H

#include "agent/node/node.h"

/* The voters that a member without a leader knows (M32). */
struct votes_notice {
	node_set_t voters;
	uint64_t index; /* of its last entry */
	usec_t until;
};

/* Returns the voters of the latest configuration that this node has or, without a leader, has been told of. */
node_set_t votes_voters(const struct node *n);

/* Returns the one voter among several members; 0: there are more voters, or no further members. */
node_id_t votes_only_voter(const struct node *n);

/* Checks whether this node and those that it has a link to are a majority of votes_voters(). */
bool votes_reach_majority(const struct node *n, node_set_t linked);

#endif
