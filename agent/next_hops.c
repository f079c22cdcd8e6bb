/* SPDX-License-Identifier: Apache-2.0
 * Looks up the next hop of each link on a worker thread, because the kernel may make such a query wait, and gives the
 * results to the node for its reports (L93). */
#include "agent/next_hops.h"

#include "agent/agent.h"
#include "agent/node/links.h"
#include "net/lan/next_hop.h"
#include "net/segments.h"

#include <stdlib.h>

#define LOOK_EVERY (5 * USEC_PER_SEC)

struct lookup {
	uv_work_t work;
	struct agent *agent;
	size_t n;
	struct {
		node_id_t node;
		struct sockaddr_storage own, peer;
		uint64_t mac;
	} links[NODES_MAX];
	size_t n_macs;
	uint64_t macs[NODE_MACS_MAX]; /* this node's own, which may be another one's next hop */
};

static void look_up(uv_work_t *work)
{
	struct lookup *l = CONTAINER_OF(work, struct lookup, work);

	for (size_t i = 0; i < l->n; i++)
		l->links[i].mac = lan_next_hop(&l->links[i].own, &l->links[i].peer);
	l->n_macs = l->n > 1 ? lan_own_macs(l->macs, NODE_MACS_MAX) : 0;
}

static void done_cb(uv_work_t *work, int)
{
	struct lookup *l = CONTAINER_OF(work, struct lookup, work);

	for (size_t i = 0; i < l->n; i++)
		node_links_set_hop(l->agent->node, l->links[i].node, l->links[i].mac);
	node_links_set_macs(l->agent->node, l->macs, l->n_macs);
	l->agent->next_hops_at = clock_boottime() + LOOK_EVERY;
	free(l);
}

void next_hops_step(struct agent *agent)
{
	struct lookup *l;
	size_t n_vms;

	(void)node_vms(agent->node, &n_vms);
	if (n_vms == 0 || clock_boottime() < agent->next_hops_at)
		return;
	l = xcalloc(1, sizeof *l);
	l->agent = agent;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (node != agent->config.id &&
		    net_peer_addresses(agent->net, node, &l->links[l->n].own, &l->links[l->n].peer))
			l->links[l->n++].node = node;
	agent->next_hops_at = USEC_INFINITY;
	CHECK(uv_queue_work(&agent->loop, &l->work, look_up, done_cb) == 0);
}
