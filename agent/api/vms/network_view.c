/* SPDX-License-Identifier: Apache-2.0
 * The networks of the cluster as they are listed, with their state on each node. */
#include "agent/api/vms/networks.h"

#include "agent/api/apply/spec.h"
#include "agent/api/cluster/members.h"
#include "agent/api/requests/scope.h"

#include <stdlib.h>
#include <string.h>

struct network_on_node {
	const char *node, *problem;
	struct lan_network place;
};

#define S struct network_on_node
static const struct result_key network_on_node_keys[] = {
	{"node", RESULT_STRING, FROM(node)},
	{"device", RESULT_STRING | OR_NULL, FROM(place.card), .help = "the host's interface"},
	{"vlan", RESULT_INTEGER | OR_NULL, FROM(place.vlan)},
	{"problem", RESULT_STRING | OR_NULL, FROM(problem)},
	{0},
};
#undef S
static const struct result network_on_node_result = {"NetworkOnNode", network_on_node_keys};

struct network_row {
	struct api *api;
	const char *name;
	char project[NAME_BYTES_MAX];
};

static void put_nodes(const void *row, struct result_out *out)
{
	const struct network_row *r = row;
	struct store_node nodes[NODES_MAX];

	for (size_t i = 0, n = store_hosts(r->api->store, nodes, NODES_MAX); i < n; i++) {
		struct network_on_node on = {.node = nodes[i].name};
		struct node_peer_status status;
		char problem[REASON_BYTES_MAX];

		node_peer_status(r->api->node, nodes[i].node, &status);
		node_network_problem(r->api->node, nodes[i].node, r->name, problem);
		on.problem = problem[0] || status.heard ? problem : "not reported yet";
		if (node_leads(r->api->node) && method_node_is_down(r->api, nodes[i].node))
			on.problem = store_node_is_off(&nodes[i]) ? "the node is off" : "the node is down";
		if (!network_on(r->api->store, r->name, on.node, &on.place))
			on.place = (struct lan_network){0};
		result_put_row(out, &on);
	}
}

static const struct result_key network_status_keys[] = {
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_nodes, .of = &network_on_node_result},
	{0},
};
const struct result network_status_result = {"NetworkStatus", network_status_keys};

void network_pack_status(struct api *api, const char *network, struct pack *p)
{
	result_pack(p, &network_status_result, &(struct network_row){.api = api, .name = network});
}

static void put_vms(const void *row, struct result_out *out)
{
	const struct network_row *r = row;
	char (*vms)[NAME_BYTES_MAX] = xcalloc(VMS_MAX, sizeof *vms);

	for (size_t i = 0, n = store_network_vms(r->api->store, r->name, vms, VMS_MAX); i < n; i++)
		if (scope_shows(r->api, r->api->caller, "vm", vms[i]))
			result_put_text(out, vms[i]);
	free(vms);
}

static void put_fields(const void *row, struct result_out *out)
{
	const struct network_row *r = row;

	spec_put(r->api, &network_kind, r->name, out);
}

#define S struct network_row
static const struct result_key overview_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"project", RESULT_STRING | OR_NULL, FROM(project)},
	{"", RESULT_KEYS, .of = &network_status_result},
	{"vms", RESULT_STRING | AS_LIST, .put = put_vms},
	{"", RESULT_KEYS, .put = put_fields, .kind = "network"},
	{0},
};
#undef S
static const struct result overview_result = {"NetworkOverview", overview_keys};

static void put_networks(const void *row, struct result_out *out)
{
	struct api *api = (struct api *)row;
	char names[1 + NETWORKS_MAX][NAME_BYTES_MAX] = {LAN};

	for (size_t i = 0, n = 1 + store_networks(api->store, names + 1, NETWORKS_MAX); i < n; i++) {
		struct network_row network = {.api = api, .name = names[i]};

		(void)store_project_of(api->store, "network", names[i], network.project);
		if (scope_shows(api, api->caller, "network", names[i]))
			result_put_row(out, &network);
	}
}

static const struct result_key network_list_keys[] = {
	{"networks", RESULT_OBJECT | AS_LIST, .put = put_networks, .of = &overview_result, .help = "lan is first"},
	{0},
};
const struct result network_list_result = {"NetworkOverviewList", network_list_keys};

int network_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &network_list_result, api);
	return 0;
}
