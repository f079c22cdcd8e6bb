/* SPDX-License-Identifier: Apache-2.0
 * Links whose round trips take longer than the timing profile allows: leases come late there, or nobody can lead, and
 * nothing else would say why. */
#include "agent/agent.h"

#define LOOK_EVERY USEC_PER_SEC

static const char *name_of(const struct agent *agent, node_id_t node, struct store_node *room)
{
	return store_node(agent->store, node, room) ? room->name : "another node";
}

/* It is well again when it is clearly so: a link at the bound is not to be told of again and again. */
static void look_at(struct agent *agent, node_id_t node)
{
	const struct timing *t = node_timing(agent->node);
	usec_t takes = net_peer_round_trip(agent->net, node), was = agent->slow[node];
	struct store_node room;

	if (takes == 0) /* no link: what it was like is all that is known */
		return;
	agent->slow[node] = takes > t->round_trip || (was && takes > t->round_trip * 3 / 4) ? takes : 0;
	if (agent->slow[node] && !was)
		log_warning("the link with node %s is too slow: round-trip time is %llu ms, but timing profile %s "
			    "allows %llu ms; lease renewals and elections may fail: see `kedge timing set --help`",
			    name_of(agent, node, &room), (unsigned long long)(takes / USEC_PER_MS), t->profile,
			    (unsigned long long)(t->round_trip / USEC_PER_MS));
	else if (was && !agent->slow[node])
		log_info("latency to node %s is back within the limit", name_of(agent, node, &room));
}

void slow_step(struct agent *agent, usec_t now)
{
	if (now < agent->next_slow)
		return;
	agent->next_slow = now + LOOK_EVERY;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (node != agent->config.id)
			look_at(agent, node);
}

usec_t slow_link(const struct agent *agent, node_id_t node)
{
	return net_peer_is_up(agent->net, node) ? agent->slow[node] : 0;
}

void slow_info(const struct agent *agent, struct peer_node_info *ret)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (slow_link(agent, node) > ret->slow_us) {
			ret->slow_node = node;
			ret->slow_us = (uint32_t)agent->slow[node];
		}
}
