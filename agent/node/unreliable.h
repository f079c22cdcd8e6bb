/* SPDX-License-Identifier: Apache-2.0
 * Unreliable nodes, short outages and the takeover wait (L70 to L74). Everything is [loop]. */
#ifndef KEDGE_NODE_UNRELIABLE_H
#define KEDGE_NODE_UNRELIABLE_H

#include "store/cluster/unreliable.h"

struct node;

/* ---- node_unreliable.c ---- */

/* On the leader's core loop: VMs shall avoid and leave @node for @duration from now; 0 withdraws that. Call it as often
 * as the cause is seen. It logs only a verdict that is new or half over, so a changed @detail can wait for that. */
void node_judge_unreliable(struct node *n, node_id_t node, enum unreliable_cause cause, usec_t duration,
			   const char *detail);
/* NULL: none holds. It is valid until the next node_step(). */
const struct store_unreliable *node_verdict(const struct node *n, node_id_t node, enum unreliable_cause cause);
/* The first that holds, for any cause; likewise. */
const struct store_unreliable *node_unreliable(const struct node *n, node_id_t node);

/* ---- node_view.c ---- */

/* scheduler_avoids() for a node that is up, without building a view; NULL for any other. Only the leader knows. */
const char *node_avoids(struct node *n, node_id_t node);
/* On the core loop: a maintenance window is open for these nodes. */
void node_set_maintenance(struct node *n, node_set_t nodes);

/* ---- node_outages.c ---- */

/* The fields port and port_mbit of this node's reports; node_set_info() keeps them. */
void node_set_ports(struct node *n, const char *names, uint32_t mbit);
/* While this node has no lease: what has happened to its ports, in words, for the report of its return. */
void node_set_port_losses(struct node *n, const char *text);
/* Could any guest on this node be executing? It asks the guard page, which also knows those of an earlier kedged. */
bool node_runs_guest(const struct node *n);
/* The short outages of @node that are still remembered, or NULL. */
const struct store_outages *node_short_outages(const struct node *n, node_id_t node);
/* L70: how long after the last grant to @node its VM @vm fails over; NULL: a VM without a setting. */
usec_t node_takeover_wait(const struct node *n, node_id_t node, const char *vm);

#endif
