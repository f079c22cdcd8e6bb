/* SPDX-License-Identifier: Apache-2.0
 * Where nodes are (docs/internals/members.md, M12): an address in the state is a hint, and `listen` of each node's
 * kedge.conf is what counts. Whoever has a link with a node that says another address tells the leader.
 * A witness reports no address. Its own changes only after an administrator's hint has led to a link. */
#include "agent/agent.h"

#include "net/names.h"

#include <string.h>

#define TELL_EVERY USEC_PER_SEC

static void told_cb(void *ctx, const struct reply *)
{
	((struct agent *)ctx)->is_telling_address = false;
}

static void tell(struct agent *agent, node_id_t node, const char *address)
{
	agent->is_telling_address = true;
	call_change(api_caller(&agent->api), "node.moved", ARGS(ARG_U64("node", node), ARG_STR("address", address)),
		    told_cb, agent);
}

const char *address_own(const struct agent *agent)
{
	return net_address_is_all(agent->config.listen) ? "" : agent->config.listen;
}

/* The IP address that worked last becomes the hint, which is durable: the name server may be a guest that cannot start
 * without the witness. */
static const char *address_of_witness(struct agent *agent, const struct store_node *row)
{
	const struct net_route *route = net_peer_route(agent->net, row->node);

	if (!route)
		return "";
	if (agent->is_trying_witness && strcmp(route->address, self_said(agent, row->node)) != 0)
		log_warning("witness %s is not reachable at %s, ignoring that address", row->name,
			    self_said(agent, row->node));
	else if (agent->is_trying_witness && strcmp(route->address, row->address) != 0)
		return route->address;
	agent->is_trying_witness = false;
	self_say(agent, row->node, route->ip);
	return "";
}

/* "": nobody knows just now. */
static const char *address_of(struct agent *agent, const struct store_node *row)
{
	node_id_t node = row->node;

	if (store_node_is_witness(row))
		return address_of_witness(agent, row);
	if (node == agent->config.id)
		return address_own(agent);
	return net_peer_is_up(agent->net, node) ? self_said(agent, node) : "";
}

void address_step(struct agent *agent)
{
	struct store_node nodes[NODES_MAX];
	usec_t now = clock_boottime();
	size_t n;

	if (agent->is_telling_address || now < agent->next_address || self_is_out(agent))
		return;
	agent->next_address = now + TELL_EVERY;
	n = store_nodes(agent->store, nodes, NODES_MAX);
	for (size_t i = 0; i < n && !agent->is_telling_address; i++) {
		const char *address = address_of(agent, &nodes[i]);

		if (address[0] && strcmp(address, nodes[i].address) != 0)
			tell(agent, nodes[i].node, address);
	}
}

bool address_hint(struct agent *agent, node_id_t node, const char *address)
{
	struct store_node row;
	bool is_witness = store_node(agent->store, node, &row) && store_node_is_witness(&row);

	if (node == agent->config.id || (!is_witness && net_peer_is_up(agent->net, node)))
		return false;
	self_say(agent, node, address);
	if (is_witness) {
		agent->is_trying_witness = true;
		net_peer_hint(agent->net, node, address);
		net_peer_drop(agent->net, node, "trying another address");
	}
	agent->next_links = 0;
	return true;
}
