/* SPDX-License-Identifier: Apache-2.0
 * Raft servers of nodes. A server that has forgotten something never takes part again (docs/internals/members.md, M6);
 * its node goes on as a new one. The number of a server says which node it is, which life of it, and for which start it
 * was made.
 */
#ifndef KEDGE_PROTO_SERVER_H
#define KEDGE_PROTO_SERVER_H

#include "base/base.h"
#include "base/node_set.h"

#define SERVER_NODE_BITS 6
#define SERVER_KEY_BITS  42 /* of the start's name */
#define SERVER_LIFE_BITS (SERVER_NODE_BITS + SERVER_KEY_BITS)

_Static_assert(NODES_MAX == 1 << SERVER_NODE_BITS, "a server's number has room for each node");

/* A node's number is in its certificate and is never reused (M17). Its ID is, and follows from the number. */
static inline node_id_t number_node(uint32_t number)
{
	return (number - 1) % NODES_MAX + 1;
}

/* The first server of a node has the node's number. */
static inline node_id_t server_node(uint64_t server)
{
	return (node_id_t)((server - 1) % NODES_MAX + 1);
}

/* 1, 2, ... 0: there is no server. */
static inline uint64_t server_life(uint64_t server)
{
	return server ? ((server - 1) >> SERVER_LIFE_BITS) + 1 : 0;
}

/* The one that follows @server, for the start @start of its node. */
static inline uint64_t server_next(uint64_t server, uint64_t start)
{
	uint64_t key = start & ((1ULL << SERVER_KEY_BITS) - 1);

	return (server_life(server) << SERVER_LIFE_BITS) + (key << SERVER_NODE_BITS) + server_node(server);
}

/* The start for which it was made, as far as the number has it; 0: it is a node's first one. */
static inline uint64_t server_key(uint64_t server)
{
	return server_life(server) > 1 ? (server - 1) >> SERVER_NODE_BITS & ((1ULL << SERVER_KEY_BITS) - 1) : 0;
}

/* Was it made for the start @start? */
static inline bool server_is_for(uint64_t server, uint64_t start)
{
	return server_life(server) > 1 && server_key(server) == (start & ((1ULL << SERVER_KEY_BITS) - 1));
}

#endif
