/* SPDX-License-Identifier: Apache-2.0
 * The loss on the links between members, and whose port it points to (L80, L81). Pure decisions; [any]. */
#ifndef KEDGE_NODE_LINK_QUALITY_H
#define KEDGE_NODE_LINK_QUALITY_H

#include "agent/scheduler/scheduler.h"
#include "proto/segments.h"

#define LINK_UNIT 256 /* of the decaying counts */

/* One direction of a link, as its sender sees it. The counts cover about the last 30 s. */
struct link_report {
	uint32_t node;
	bool is_up;
	bool is_recent; /* something was lost within the last 5 s */
	uint32_t sent, lost;
	uint32_t seconds;  /* in which something was lost */
	uint64_t next_hop; /* the MAC address of the router on the way; 0: none, or unknown */
};

/* All zero at first. */
struct link_meter {
	struct net_segments counted;
	double sent, lost, seconds, outages;
	usec_t measured_at, lost_at, stalled_since;
	bool is_up;
};

/* @segments: NULL without a link. */
void link_meter_add(struct link_meter *m, const struct net_segments *segments, usec_t now);
struct link_report link_meter_report(const struct link_meter *m, node_id_t node, usec_t now);

/* What all members have reported, by sender and receiver. A report without a node is missing. */
struct link_matrix {
	node_set_t members;
	node_set_t bypassing; /* those with second links, whose traffic need not pass their port */
	struct link_report reports[NODES_MAX + 1][NODES_MAX + 1];
};

struct link_blame {
	bool is_lossy; /* the loss is at this node's port */
	bool is_sick;  /* and it is more than congestion causes */
	unsigned permille;
};

struct link_blame link_blame(const struct link_matrix *m, node_id_t node);
/* Does @other reach all members that @node reaches, and a further one? */
bool link_reaches_more(const struct link_matrix *m, node_id_t other, node_id_t node);

#endif
