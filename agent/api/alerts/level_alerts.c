/* SPDX-License-Identifier: Apache-2.0
 * Alerts about releases that are too old, and about a state that awaits the lowest level. */
#include "agent/api/alerts/level_alerts.h"

#include "agent/api/alerts/defects.h"

#include <stdlib.h>

/* The level outlives the link, but an unreachable node is reported as down. */
bool level_alerts_add_outdated(struct trouble_list *l, const struct store_node *node)
{
	const struct api *api = l->api;
	unsigned level = net_peer_level(api->net, node->node), needed = store_level_for_peers(api->store);

	if (!level || level >= needed || net_peer_problem(api->net, node->node))
		return false;
	trouble_add(
		l, &core_alerts[ALERT_NODE_OUTDATED], node->name,
		"node %s runs a release that does not support cluster feature level %u; install release %s or newer",
		node->name, needed, needed > CLUSTER_LEVEL_LOWEST ? version_own() : RELEASE_LOWEST);
	return true;
}

void level_alerts_add_awaited(struct trouble_list *l)
{
	struct trouble *t =
		trouble_add(l, &core_alerts[ALERT_NO_QUORUM], "", TROUBLE_LOW_LEVEL, store_level(l->api->store));

	text_fit(t->remedy, sizeof t->remedy,
		 "start the other nodes; if they are lost permanently, run `kedge recover`");
}

void level_alerts_find_obstacles(struct trouble_list *l)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_nodes(l->api->store, nodes, NODES_MAX);

	defects_find_alerts(l);
	for (size_t i = 0; i < n; i++)
		if (nodes[i].node != l->api->self)
			(void)level_alerts_add_outdated(l, &nodes[i]);
	free(nodes);
}
