/* SPDX-License-Identifier: Apache-2.0
 * Whether the cluster would survive the failure of a node. Everything is [loop]. */
#ifndef KEDGE_NODE_RISK_H
#define KEDGE_NODE_RISK_H

#include "agent/node/node.h"
#include "agent/node/pools.h"

#define NODE_ROOM_NONE       (80ULL << 20) /* bytes; volumes leave the last 64 MiB alone */
#define NODE_TOLERANCE_BYTES 400

/* May writes to the node's replicas wait for space? */
bool node_disk_is_full(const struct node_peer_status *s);

/* On the leader: which node may fail now, in a sentence. Returns whether any one may. */
bool node_describe_tolerance(struct node *n, char ret[NODE_TOLERANCE_BYTES]);

#endif
