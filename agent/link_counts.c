/* SPDX-License-Identifier: Apache-2.0
 * Gives the node what the kernel has counted on its links (L80). */
#include "agent/link_counts.h"

#include "agent/agent.h"
#include "agent/node/links.h"
#include "net/segments.h"

static bool read_cb(void *net, node_id_t node, struct net_segments *ret)
{
	return net_peer_segments(net, node, ret);
}

void link_counts_step(struct agent *agent)
{
	node_links_measure(agent->node, read_cb, agent->net);
}
