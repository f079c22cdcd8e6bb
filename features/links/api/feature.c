/* SPDX-License-Identifier: Apache-2.0
 * Redundant links in kedged. The core loop feeds the prober from the local store, which needs no quorum, and
 * reports to the leader. */
#include "agent/api/feature.h"

#include "agent/api/objects/controller.h"
#include "agent/node/placement.h"
#include "features/links/prober.h"
#include "proto/resource/kinds/placement_policy.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#define PORT_OFFSET   2    /* from the node's TCP port */
#define GIGABIT       1000 /* a link of this speed beside a faster path is a spare, not a fault */
#define LOOK_EVERY    USEC_PER_SEC
#define PROBLEM_AFTER (4 * USEC_PER_SEC) /* a path is clean after 64 rounds */

extern const struct feature links_feature[];

struct links_state {
	struct prober *prober; /* NULL: this node has had no links */
	struct prober_config config;
	char names[NODES_MAX + 1][NAME_BYTES_MAX];
	uint64_t stamp;
	usec_t next_look, problem_since;
};

/* ---- configuration ---- */

/* All zero unless @listen is an IPv4 address. */
static struct sockaddr_in probe_address(const char *listen)
{
	struct sockaddr_in address = {.sin_family = AF_INET};
	char host[LAN_ADDRESS_BYTES_MAX];

	lan_host(listen, host);
	if (inet_pton(AF_INET, host, &address.sin_addr) != 1)
		return (struct sockaddr_in){0};
	address.sin_port = htons((uint16_t)(strtoul(strrchr(listen, ':') + 1, NULL, 10) + PORT_OFFSET));
	return address;
}

static void read_config(struct api *api, struct links_state *s)
{
	struct store_node nodes[NODES_MAX];
	struct node_profile_spec profile;

	memset(&s->config, 0, sizeof s->config);
	for (size_t i = 0, n = store_hosts(api->store, nodes, NODES_MAX); i < n; i++) {
		node_id_t node = nodes[i].node;

		if (nodes[i].leaving) /* it must not keep its routes */
			continue;
		if (!kind_load(api, &node_profile_ops, nodes[i].name, &profile) || profile.n_links == 0)
			continue;
		memcpy(s->names[node], nodes[i].name, NAME_BYTES_MAX);
		s->config.nodes[node] = probe_address(node == api->self ? api->listen : nodes[i].address);
		for (uint32_t k = 0; k < profile.n_links && node == api->self; k++)
			text_fit(s->config.links[k], IFNAMSIZ, profile.links[k].interface);
	}
}

static void core_step(struct api *api)
{
	struct links_state *s = feature_state(api, links_feature);

	if (s->stamp == store_applied(api->store) || clock_boottime() < s->next_look)
		return;
	s->stamp = store_applied(api->store);
	s->next_look = clock_boottime() + LOOK_EVERY;
	read_config(api, s);
	if (!s->prober && s->config.links[0][0])
		s->prober = prober_open(api->self, api->listen);
	if (s->prober)
		prober_configure(s->prober, &s->config);
}

static void core_close(struct api *api)
{
	struct links_state *s = feature_state(api, links_feature);

	s->prober = prober_close(s->prober);
}

/* ---- the report ---- */

static bool takes_part(struct api *api, const struct links_state *s, node_id_t node)
{
	return node != api->self && s->config.nodes[node].sin_port;
}

static unsigned clean_paths(const struct prober_peer *peer)
{
	unsigned paths = 0;

	for (int path = 0; path < PATHS; path++)
		paths |= (unsigned)(path_quality(peer->histories[path]) == PATH_CLEAN) << path;
	return paths;
}

/* Each ends with a semicolon and a space. A node that is down has its own alert, and may be the far end of any cable.
 */
static void describe_problems(struct api *api, const struct links_state *s, const struct prober_view *view,
			      struct buf *ret)
{
	unsigned used = 0;

	if (view->problem[0] || !s->config.nodes[api->self].sin_port) {
		buf_printf(ret, "%s; ", view->problem[0] ? view->problem : "links require an IPv4 node address");
		return;
	}
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		unsigned clean = clean_paths(&view->peers[node]);

		if (!takes_part(api, s, node))
			continue;
		used |= clean;
		if (!net_peer_is_up(api->net, node))
			used = UINT32_MAX;
		else if (!(clean >> PATH_LAN))
			buf_printf(ret, "probes to %s are lost on the LAN; ", s->names[node]);
		else if (clean == 1U << PATH_LAN && view->peers[node].had_link)
			buf_printf(ret, "only the LAN reaches %s; ", s->names[node]);
	}
	for (int path = 0; path < PATH_LAN; path++)
		if (s->config.links[path][0] && !(used >> path & 1))
			buf_printf(ret, "%s reaches no node without loss; ", s->config.links[path]);
}

static void pack_paths(const char *name, const struct prober_peer *peer, const struct prober_view *view, struct pack *p)
{
	static const char *const qualities[] = {"down", "lossy", "up"};

	for (int path = 0; path < PATHS; path++) {
		if (!peer->histories[path] && path != PATH_LAN)
			continue;
		pack_map(p);
		pack_kv_str(p, "peer", name);
		pack_kv_str(p, "interface", view->interfaces[path]);
		pack_kv_str(p, "state", qualities[path_quality(peer->histories[path])]);
		pack_kv_bool(p, "in_use", path == peer->current);
		pack_kv_bool(p, "is_slow", peer->slow >> path & 1);
		pack_end(p);
	}
}

/* The interface of a link that is avoided for a fault, or NULL. */
static const char *slow_link(const struct prober_view *view)
{
	for (const struct prober_peer *peer = view->peers; peer <= view->peers + NODES_MAX; peer++)
		for (int path = 0; path < PATH_LAN; path++)
			if (peer->histories[path] &&
			    (view->speeds[path] < GIGABIT ? peer->slow : peer->lagging) >> path & 1)
				return view->interfaces[path];
	return NULL;
}

static bool core_report(struct api *api, struct pack *p)
{
	struct links_state *s = feature_state(api, links_feature);
	char problem[2 * REASON_BYTES_MAX];
	struct prober_view view;
	struct buf problems = {0};

	if (!s->prober || !s->config.links[0][0])
		return false;
	prober_look(s->prober, &view);
	pack_key(p, "links");
	pack_map(p);
	pack_key(p, "paths");
	pack_array(p);
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (takes_part(api, s, node))
			pack_paths(s->names[node], &view.peers[node], &view, p);
	pack_end(p);
	pack_kv_str(p, "slow", slow_link(&view));
	describe_problems(api, s, &view, &problems);
	if (problems.len == 0 || s->problem_since == 0)
		s->problem_since = problems.len ? clock_boottime() : 0;
	if (problems.len && clock_boottime() - s->problem_since >= PROBLEM_AFTER) {
		problems.data[problems.len - 2] = '\0';
		text_fit(problem, sizeof problem, (char *)problems.data);
		pack_kv_str(p, "problem", problem);
	}
	pack_end(p);
	buf_free(&problems);
	return true;
}

/* ---- on the leader ---- */

static const struct alert_type alerts[] = {
	{.code = "path-lost",
	 .severity = ALERT_WARNING,
	 .cause = "A [second link](../guides/links.md) or the LAN between two nodes is down or loses packets. The "
		  "traffic takes another path.",
	 .remedy = "check the cable, the switch, the MTU and the firewall; `kedge node-profile show NAME` lists the "
		   "paths"},
	{.code = "voters-in-one-zone",
	 .severity = ALERT_WARNING,
	 .cause = "With five voters, one [zone](../guides/placement.md) has their majority. Three voters would "
		  "tolerate its loss.",
	 .remedy = "add a node to another zone, or run `kedge placement-policy set default voters=3`"},
	{.code = "path-slow",
	 .severity = ALERT_WARNING,
	 .cause = "A [second link](networks.md#slow-links) is much slower than another path, which takes its "
		  "traffic.",
	 .remedy = "check its speed with ethtool at both ends, and replace the cable"},
	{0},
};

static const struct metric metrics[] = {
	{"kedge_node_paths", "gauge",
	 "Working paths from a node with second links to its peers. Only the leader exports it.", .labels = {"node"}},
	{0},
};

/* That happens only if exactly two nodes, of different zones, are outside a zone. */
static void find_crowded_zone(struct trouble_list *l)
{
	struct store_node nodes[NODES_MAX];
	size_t n = node_policy(l->api->node)->voters == 5 ? store_nodes(l->api->store, nodes, NODES_MAX) : 0;
	size_t alone = 0, largest = 0;

	for (size_t i = 0; i < n; i++) {
		size_t size = (size_t)__builtin_popcountll(node_zone(l->api->node, nodes[i].node));

		alone += size <= 1;
		largest = size > largest ? size : largest;
	}
	if (n >= 5 && alone == 2 && largest == n - 2)
		trouble_add(l, &alerts[1], "", "one zone has three of the five voters; its loss would end the quorum");
}

static void find_alerts(struct trouble_list *l)
{
	char problem[2 * REASON_BYTES_MAX];
	struct store_node row;

	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		if (!controller_report(l->api, node, "links", "paths") || !store_node(l->api->store, node, &row))
			continue;
		if (unpack_str(controller_report(l->api, node, "links", "problem"), problem, sizeof problem))
			trouble_add(l, &alerts[0], row.name, "node %s: %s", row.name, problem);
		if (unpack_str(controller_report(l->api, node, "links", "slow"), problem, sizeof problem))
			trouble_add(l, &alerts[2], row.name, "node %s: the link %s is slow", row.name, problem);
	}
	find_crowded_zone(l);
}

static void collect(struct api *api, struct buf *out)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		const struct msgpack_object *paths = controller_report(api, node, "links", "paths");
		char state[NAME_BYTES_MAX];
		struct store_node row;
		unsigned up = 0;

		for (size_t i = 0; i < unpack_count(paths); i++)
			up += unpack_str(unpack_key(unpack_at(paths, i), "state"), state, sizeof state) &&
			      strcmp(state, "up") == 0;
		if (paths && store_node(api->store, node, &row))
			metric_put(out, &metrics[0], row.name, "", up);
	}
}

const struct feature links_feature[] = {{
	.state_bytes = sizeof(struct links_state),
	.alerts = alerts,
	.metrics = metrics,
	.find_alerts = find_alerts,
	.collect = collect,
	.core = {.step = core_step, .report = core_report, .close = core_close},
}};
