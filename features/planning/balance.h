/* SPDX-License-Identifier: Apache-2.0
 * What balancing offers to the feature that powers off spare nodes. */
#ifndef KEDGE_FEATURES_PLANNING_BALANCE_H
#define KEDGE_FEATURES_PLANNING_BALANCE_H

#include "features/planning/plan.h"

struct metrics;
struct node;

/* From the last automatic plan. */
struct balance_outlook {
	node_set_t spare;
	float load; /* the sum over all nodes */
};

/* [any] Can the other nodes hold all replicas of the nodes in @off? Only the view and the volumes of @in are used. */
bool balance_keeps_replicas(const struct balance_input *in, node_set_t off);

/* [loop] The caller frees the result. */
struct balance_volume *balance_volumes(const struct node *node, size_t *ret_n);
/* [loop] All zeroes unless this node has planned within the balance period. */
struct balance_outlook balance_outlook(const struct metrics *m);

#endif
