/* SPDX-License-Identifier: Apache-2.0
 * The storage pools of the nodes, as they reported them last. Only the leader knows those of other nodes. [loop] */
#ifndef KEDGE_NODE_POOLS_H
#define KEDGE_NODE_POOLS_H

#include "agent/node/node.h"
#include "proto/replica_label.h"

struct node_pool {
	struct engine_pool report; /* of the default pool: without a name, a total and errors */
	size_t number;             /* 0: the default pool */
	uint64_t promised;         /* bytes, to the replicas that are in it or are moving there */
	uint64_t unpromised;
};

/* The pool with this number on @node. False past the last. */
bool node_pool_at(const struct node *n, node_id_t node, size_t number, struct node_pool *ret);
/* False: @node has no such pool. It always has the default one, "". */
bool node_pool(const struct node *n, node_id_t node, const char *name, struct node_pool *ret);
/* POOL_UNMOUNTED if @node has no such pool. */
enum pool_state node_pool_state(const struct node *n, node_id_t node, const char *name);

/* Add the named pools that can take replicas to @ret, whose @node is set. */
void node_pools_view(const struct node *n, struct scheduler_node *ret);

/* The progress of the move of @v. @ret is untouched if it is not moving. */
void node_describe_move(const struct node *n, const struct store_volume *v, char ret[REASON_BYTES_MAX]);

/* Is @pool so full that the writes which it has promised may have to wait? */
bool node_pool_is_full(const struct node_pool *pool);

/* node_told.c: the @i-th named pool in the report of @node; NULL past the last. Valid until its next report. */
const struct engine_pool *node_told_pool(const struct node *n, node_id_t node, size_t i);
/* The next unused files in its report. @cursor starts at 0. */
bool node_told_unused(const struct node *n, node_id_t node, size_t *cursor, struct unused_files *ret);
/* Its report ends with a pool without a name. The node then treats that disk as dead. */
bool node_default_is_unmounted(const struct node *n, node_id_t node);

/* A replica that is moving needs its size in both pools. */
static inline bool replica_is_in_pool(const struct store_volume *v, const struct store_replica *r, const char *pool)
{
	return strcmp(r->pool, pool) == 0 || (!r->leaving && strcmp(v->pool, pool) == 0);
}

#endif
