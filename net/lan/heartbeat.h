/* SPDX-License-Identifier: Apache-2.0
 * Tests the overlay of a managed network between this node and each other one. [lan thread] */
#ifndef KEDGE_LAN_HEARTBEAT_H
#define KEDGE_LAN_HEARTBEAT_H

#include "base/base.h"
#include "base/node_set.h"

#define HEARTBEAT_LOST 5 /* ticks */

/* Zero-initialize it. */
struct heartbeat {
	unsigned index; /* of the bridge; 0: @fd is not open */
	int fd;
	uint8_t silent[NODES_MAX + 1];      /* ticks since a node's last heartbeat */
	uint8_t unconfirmed[NODES_MAX + 1]; /* and since the last that confirmed those of this node */
};

/* Exchange heartbeats with @peers through @bridge. What is known of other nodes is forgotten. */
void heartbeat_tick(struct heartbeat *h, const char *bridge, node_set_t peers);
/* The peers with which traffic is lost in some direction, and those of them from which it is. */
node_set_t heartbeat_unreached(const struct heartbeat *h);
node_set_t heartbeat_unheard(const struct heartbeat *h);
void heartbeat_close(struct heartbeat *h);

#endif
