/* SPDX-License-Identifier: Apache-2.0
 * Sets of nodes, with one bit for each ID. */
#ifndef KEDGE_BASE_NODE_SET_H
#define KEDGE_BASE_NODE_SET_H

#include "base/types.h"

typedef uint64_t node_set_t;
#define NODE_SET_ALL UINT64_MAX

/* The set of node 0 is empty. */
static inline node_set_t node_set_of(node_id_t node)
{
	return node ? 1ULL << (node - 1) : 0;
}

#endif
