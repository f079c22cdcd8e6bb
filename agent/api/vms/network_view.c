/* SPDX-License-Identifier: Apache-2.0
 * The networks of the cluster as they are listed, with their state on each node. */
#include "agent/api/vms/networks.h"

#include "agent/api/apply/spec.h"
#include "agent/api/requests/scope.h"

#include <stdlib.h>
#include <string.h>

static void pack_node(struct api *api, const char *network, const struct store_node *node, struct pack *p)
{
	struct node_peer_status status;
	struct lan_network place;
	char problem[REASON_BYTES_MAX];

	node_peer_status(api->node, node->node, &status);
	node_network_problem(api->node, node->node, network, problem);
	pack_map(p);
	pack_kv_str(p, "node", node->name);
	if (!network_on(api->store, network, node->name, &place))
		place = (struct lan_network){0};
	pack_kv_str(p, "device", place.card[0] ? place.card : NULL);
	pack_key(p, "vlan");
	if (place.vlan)
		pack_u64(p, place.vlan);
	else
		pack_nil(p);
	pack_kv_str(p, "problem", problem[0] ? problem : status.heard ? NULL : "not reported yet");
	pack_end(p);
}

static void pack_network(struct api *api, const char *network, const struct store_node *nodes, size_t n, struct pack *p)
{
	char (*vms)[NAME_BYTES_MAX] = xcalloc(VMS_MAX, sizeof *vms);
	size_t n_vms = store_network_vms(api->store, network, vms, VMS_MAX);

	pack_map(p);
	pack_kv_str(p, "name", network);
	scope_pack_project(api, "network", network, p);
	pack_key(p, "nodes");
	pack_array(p);
	for (size_t i = 0; i < n; i++)
		if (strcmp(nodes[i].role, "witness") != 0)
			pack_node(api, network, &nodes[i], p);
	pack_end(p);
	pack_key(p, "vms");
	pack_array(p);
	for (size_t i = 0; i < n_vms; i++)
		if (scope_shows(api, api->caller, "vm", vms[i]))
			pack_str(p, vms[i]);
	pack_end(p);
	spec_show(api, &network_kind, network, p);
	pack_end(p);
	free(vms);
}

int network_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char names[NETWORKS_MAX][NAME_BYTES_MAX];
	struct store_node nodes[NODES_MAX];
	size_t n = store_networks(api->store, names, NETWORKS_MAX), n_nodes;

	(void)params;
	(void)e;
	n_nodes = store_nodes(api->store, nodes, NODES_MAX);
	pack_map(out);
	pack_key(out, "networks");
	pack_array(out);
	if (scope_shows(api, api->caller, "network", LAN))
		pack_network(api, LAN, nodes, n_nodes, out);
	for (size_t i = 0; i < n; i++)
		if (scope_shows(api, api->caller, "network", names[i]))
			pack_network(api, names[i], nodes, n_nodes, out);
	pack_end(out);
	pack_end(out);
	return 0;
}

void network_pack_status(struct api *api, const char *network, struct pack *p)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX);

	pack_map(p);
	pack_key(p, "nodes");
	pack_array(p);
	for (size_t i = 0; i < n; i++)
		if (strcmp(nodes[i].role, "witness") != 0)
			pack_node(api, network, &nodes[i], p);
	pack_end(p);
	pack_end(p);
}
