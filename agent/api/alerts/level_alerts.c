/* SPDX-License-Identifier: Apache-2.0
 * Alerts about releases that are too old, and about a state that awaits the lowest level. */
#include "agent/api/alerts/level_alerts.h"

#include "agent/api/alerts/defects.h"

#include <stdio.h>

/* The level outlives the link, so the last attempt to reach the node must have succeeded too. */
static bool is_outdated(const struct api *api, node_id_t node)
{
	unsigned level = node == api->self ? 0 : net_peer_level(api->net, node);

	return level && level < store_level_for_peers(api->store) && !net_peer_problem(api->net, node);
}

bool level_alerts_has_outdated(const struct api *api)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (is_outdated(api, node))
			return true;
	return false;
}

bool level_alerts_add_outdated(struct trouble_list *l, const struct store_node *node)
{
	unsigned needed = store_level_for_peers(l->api->store);

	if (!is_outdated(l->api, node->node))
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
		 level_alerts_has_outdated(l->api)
			 ? OUTDATED_REMEDY
			 : "start the other nodes; if they are lost permanently, run `kedge recover`");
}

void level_alerts_find_obstacles(struct trouble_list *l)
{
	defects_find_alerts(l);
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		struct store_node row;

		if (!is_outdated(l->api, node))
			continue;
		if (!store_node(l->api->store, node, &row)) { /* this node has just joined */
			row = (struct store_node){.node = node};
			(void)snprintf(row.name, sizeof row.name, "%u", node);
		}
		(void)level_alerts_add_outdated(l, &row);
	}
}
