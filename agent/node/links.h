/* SPDX-License-Identifier: Apache-2.0
 * What the members know of the links between them, and what the leader decides by it (L80 to L83). Everything is
 * [loop], and for the core loop unless it says otherwise. */
#ifndef KEDGE_NODE_LINKS_H
#define KEDGE_NODE_LINKS_H

#include "proto/segments.h"
#include "store/store.h"

struct node;

/* ---- node_links.c ---- */

/* In every turn. A few times a second, it calls @read for each other member; false: there is no link. */
void node_links_measure(struct node *n, bool (*read)(void *ctx, node_id_t node, struct net_segments *ret), void *ctx);
/* Packets for @node go to the router with the address @mac, or directly if that is 0. */
void node_links_set_hop(struct node *n, node_id_t node, uint64_t mac);
/* This node's interfaces have these @count MAC addresses. */
static constexpr size_t NODE_MACS_MAX = 16;
void node_links_set_macs(struct node *n, const uint64_t *macs, size_t count);
/* On both loops of the leader: whether @node has reported @mac as one of its own. */
bool node_has_mac(const struct node *n, node_id_t node, uint64_t mac);
/* Any frame has come from @from. */
void node_links_heard(struct node *n, node_id_t from);
/* On both loops of the leader: the share of packets that is lost at the port of @node, in thousandths; 0: no loss
 * points to it. */
unsigned node_port_loss(const struct node *n, node_id_t node);

/* ---- node_hearing.c ---- */

/* As leader: may this request of a primary be logged? Only a REMOVE is ever refused, and the primary repeats it. */
bool node_admits_change(struct node *n, const struct command_volume_change *change);
/* On both loops: the nodes whose replicas are set aside (V79), with the bit 1 << (node - 1) for each. */
uint64_t node_aside_nodes(const struct node *n);
/* Likewise: a node that is set aside, if @v is in sync on all but such nodes; otherwise 0. */
node_id_t node_aside_replica(const struct node *n, const struct store_volume *v);
/* Is that all that node_volume_problem() has to say? */
bool node_volume_is_only_aside(const struct node *n, const struct store_volume *v);

#endif
