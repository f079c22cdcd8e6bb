/* SPDX-License-Identifier: Apache-2.0
 * Decides which node is at fault, where its test of a network means something only beside those of the other nodes.
 * Pure; [any]. */
#ifndef KEDGE_NODE_NETWORK_FAULTS_H
#define KEDGE_NODE_NETWORK_FAULTS_H

#include "proto/proto.h"

/* What the nodes that are up report about one network. */
struct network_reports {
	uint32_t upstream; /* enum peer_upstream: what any of them has */
	struct {
		const char *name;
		node_set_t unreached, unheard;
	} nodes[NODES_MAX + 1];
};

/* Complete the report @w of @node. Its text is empty afterwards unless that node has a fault. */
void network_faults_judge(struct peer_wait *w, node_id_t node, const struct network_reports *others);

#endif
