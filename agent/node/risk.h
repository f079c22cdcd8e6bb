/* SPDX-License-Identifier: Apache-2.0
 * Whether the cluster would survive the failure of some nodes. Each function limits a promise by one kind of finding;
 * agent/api/standby/promise.h combines them. Everything is [loop], on the leader. */
#ifndef KEDGE_NODE_RISK_H
#define KEDGE_NODE_RISK_H

#include "agent/node/evidence.h"
#include "agent/node/pools.h"

#define NODE_ROOM_NONE       (80ULL << 20) /* bytes; volumes leave the last 64 MiB alone */
#define NODE_TOLERANCE_BYTES 400
#define NODE_HOPS_MAX        8

/* May writes to the node's replicas wait for space? */
bool node_disk_is_full(const struct node_peer_status *s);

/* ---- node_quorum.c ---- */

/* What a member last reported of its links. */
struct node_reach {
	node_set_t reached;
	usec_t changed_at; /* when @reached last changed */
	struct node_hop {
		node_id_t peer; /* 0: unused */
		uint64_t mac;   /* of the router on the way to @peer */
	} hops[NODE_HOPS_MAX];
};

const struct node_reach *node_reach(const struct node *n, node_id_t node);

/* Returns the members to which the host @node has had no link for some seconds, although both have a lease. */
node_set_t node_missing_links(struct node *n, node_id_t node);

/* A link between two members that passes through a third node, or through a VM on one. */
struct routed_link {
	node_id_t from, to;
	node_id_t host;
	const struct store_vm *router; /* NULL: the host itself routes */
};

struct routed_links {
	size_t n;
	struct routed_link *v;
};

/* Limit @p unless the survivors of @failed could elect a leader and reach it. @routed may be NULL. */
void node_judge_quorum(struct node *n, node_set_t failed, const struct routed_links *routed, struct promise *p);

/* ---- node_risks.c ---- */

/* Limit @p by a forecast of the present view. */
void node_judge_loss(struct node *n, const struct scheduler_loss *loss, struct promise *p);
/* The same for the VM with the index @vm, which has the fate @fate on the node @target. */
void node_judge_fate(struct node *n, size_t vm, enum scheduler_fate fate, node_id_t target, struct promise *p);
/* Limit @p by what the forecast does not see: replicas that are unconfirmed, or on full disks. With @only, it judges
 * that one of node_vms(). */
void node_judge_replicas(struct node *n, node_set_t failed, const struct store_vm *only, struct promise *p);

#endif
