/* SPDX-License-Identifier: Apache-2.0
 * Whether a drained node may be powered off without taking the quorum with it (M26, M27). Everything is [loop], on the
 * leader. */
#ifndef KEDGE_NODE_DEPARTURE_H
#define KEDGE_NODE_DEPARTURE_H

#include "agent/node/node.h"

enum departure {
	DEPARTURE_SAFE,
	DEPARTURE_PENDING, /* once it is drained, the votes are changed so that it becomes safe */
	DEPARTURE_BLOCKED, /* another node would freeze its VMs */
};

struct departure_forecast {
	enum departure state;
	node_id_t survivor; /* unless safe: a node that would lose the quorum */
	const char *reason; /* if blocked: why the votes cannot be changed; a constant */
};

struct departure_forecast node_departure(struct node *n, node_id_t node);

/* Would the draining @node be needed for the quorum if it became a voter? */
bool node_departure_withholds(const struct node *n, const struct consensus_view *raft, node_id_t node);

/* The voter to demote now for a departure; 0: none. */
node_id_t node_departure_demotes(struct node *n, const struct consensus_view *raft);

/* The unreachable standby that gets its vote back now, while there are fewer than @wanted voters; 0: none. */
node_id_t node_departure_restores(const struct node *n, const struct consensus_view *raft, unsigned wanted);

#endif
