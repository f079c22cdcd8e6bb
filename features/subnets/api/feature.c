/* SPDX-License-Identifier: Apache-2.0
 * Each host reports the subnets of its interfaces and routes to the leader, which keeps managed networks out of them
 * (agent/api/vms/subnets.h) and raises an alert for an overlap that has appeared since. */
#include "agent/api/feature.h"

#include "agent/api/objects/controller.h"
#include "agent/api/vms/networks.h"
#include "agent/api/vms/subnets.h"
#include "agent/service/service.h"
#include "features/subnets/api/readdress.h"
#include "net/lan/routes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define LOOK_EVERY   (10 * USEC_PER_SEC)
#define REPORTED_MAX 128

extern const struct feature subnets_feature[];

/* ---- on each host ---- */

struct look {
	uv_work_t work;
	struct subnets_state *state; /* NULL once the feature is closed */
	char listen[ADDRESS_BYTES_MAX];
	size_t n_members;
	struct store_node members[NODES_MAX];
	struct buf report;
};

struct subnets_state {
	struct look *look;
	struct buf report; /* a packed map */
	usec_t next_look, next_report;
};

static void pack_routes(const struct host_subnet *all, size_t n, struct pack *p)
{
	char text[LAN_PREFIX_BYTES_MAX];

	pack_array(p);
	for (size_t i = 0; i < n && i < REPORTED_MAX; i++) {
		lan_prefix_format(&all[i].subnet, text);
		pack_array(p);
		pack_str(p, text);
		pack_str(p, all[i].interface);
		pack_bool(p, all[i].is_connected);
		pack_end(p);
	}
	pack_end(p);
}

/* For agent/api/standby/routers.c. */
static void pack_gateways(const struct look *l, struct pack *p)
{
	struct routes all = routes_read();
	char text[LAN_PREFIX_BYTES_MAX];

	pack_map(p);
	for (const struct store_node *member = l->members; member < l->members + l->n_members; member++) {
		struct lan_prefix address;
		const struct route *route;

		lan_host(member->address, text);
		route = lan_prefix_parse(text, &address) ? routes_find(&all, &address, 0) : NULL;
		if (!route || !route->via.bits)
			continue;
		lan_prefix_format(&route->via, text);
		pack_kv_str(p, member->name, text);
	}
	pack_end(p);
	free(all.v);
}

static void look_cb(uv_work_t *work)
{
	struct look *l = CONTAINER_OF(work, struct look, work);
	struct pack p = {.out = &l->report};
	struct lan_place lan;
	struct buf found = {0};

	if (!routes_list_subnets(l->listen, &found))
		return;
	pack_map(&p);
	pack_key(&p, "routes");
	pack_routes((const void *)found.data, found.len / sizeof(struct host_subnet), &p);
	pack_key(&p, "gateways");
	pack_gateways(l, &p);
	if (lan_find(l->listen, &lan, NULL) == 0) {
		pack_key(&p, "lan");
		pack_map(&p);
		pack_kv_str(&p, "interface", lan.card);
		pack_kv_bool(&p, "is_bridge", lan.is_bridge);
		pack_end(&p);
	}
	pack_end(&p);
	buf_free(&found);
}

static void looked_cb(uv_work_t *work, int)
{
	struct look *l = CONTAINER_OF(work, struct look, work);

	if (l->state && l->report.len > 0) {
		l->state->report.len = 0;
		buf_append(&l->state->report, l->report.data, l->report.len);
	}
	if (l->state)
		l->state->look = NULL;
	buf_free(&l->report);
	free(l);
}

/* Nodes on the loopback interface share a machine, whose routes are not theirs. */
static void core_step(struct api *api)
{
	struct subnets_state *s = feature_state(api, subnets_feature);
	usec_t now = clock_boottime();

	if (s->look || now < s->next_look || strncmp(api->listen, "127.", 4) == 0 ||
	    strncmp(api->listen, "[::1]", 5) == 0)
		return;
	s->next_look = now + LOOK_EVERY;
	s->look = xcalloc(1, sizeof *s->look);
	s->look->state = s;
	s->look->n_members = store_nodes(api->store, s->look->members, NODES_MAX);
	text_fit(s->look->listen, sizeof s->look->listen, api->listen);
	CHECK(service_queue_work(api->loop, &s->look->work, look_cb, looked_cb) == 0);
}

/* A report replaces the previous one, so this is part of each. It causes one only before that would expire. */
static bool core_report(struct api *api, struct pack *p)
{
	struct subnets_state *s = feature_state(api, subnets_feature);
	usec_t now = clock_boottime();

	if (s->report.len == 0)
		return false;
	pack_key(p, SUBNETS_REPORT);
	pack_raw(p, s->report.data, s->report.len);
	if (now < s->next_report)
		return false;
	s->next_report = now + node_timing(api->node)->takeover / 4;
	return true;
}

static void core_close(struct api *api)
{
	struct subnets_state *s = feature_state(api, subnets_feature);

	if (s->look)
		s->look->state = NULL;
	s->next_look = USEC_INFINITY;
	buf_free(&s->report);
}

/* ---- on the leader ---- */

static void list_subnets(struct api *api, struct buf *ret)
{
	struct store_node nodes[NODES_MAX];
	const struct msgpack_object *route;

	for (size_t i = 0, n = store_hosts(api->store, nodes, NODES_MAX); i < n; i++) {
		const struct msgpack_object *routes = controller_report(api, nodes[i].node, SUBNETS_REPORT, "routes");

		for (size_t k = 0; (route = unpack_at(routes, k)); k++) {
			char text[LAN_PREFIX_BYTES_MAX], interface[IFNAMSIZ] = "";
			struct used_subnet used = {0};

			if (!unpack_str(unpack_at(route, 0), text, sizeof text) ||
			    !lan_prefix_parse(text, &used.subnet) || used.subnet.ip.is_v6)
				continue;
			(void)unpack_str(unpack_at(route, 1), interface, sizeof interface);
			(void)unpack_bool(unpack_at(route, 2), &used.is_connected);
			(void)snprintf(used.user, sizeof used.user, "%s%s on node %s",
				       used.is_connected ? "interface " : "a route", used.is_connected ? interface : "",
				       nodes[i].name);
			buf_append(ret, &used, sizeof used);
		}
	}
}

static const struct alert_type alerts[] = {
	{.code = "network-overlap",
	 .severity = ALERT_WARNING,
	 .cause = "A managed network [overlaps](../reference/networks.md#overlapping-subnets) an interface or a route "
		  "of a node or a VPN peer's subnet, which it hides, or has the number of another network.",
	 .remedy = "move the VMs to a new network and delete this one, or change the other subnet"},
	{0},
};

static bool find_twin(struct trouble_list *l, const struct apply_managed *all, size_t i)
{
	for (size_t k = 0; k < i; k++)
		if (all[k].number == all[i].number) {
			trouble_add(l, &alerts[0], all[i].name,
				    "network %s has the number %u of another network, so they share one bridge",
				    all[i].name, all[i].number);
			return true;
		}
	return false;
}

/* A subnet that contains a node's address has its own alert. */
static void find_alerts(struct trouble_list *l)
{
	struct buf managed = {0}, used = {0};
	const struct apply_managed *all;

	subnets_list_managed(l->api, NULL, &managed);
	all = (const void *)managed.data;
	if (managed.len > 0)
		subnets_list_used(l->api, &used);
	for (size_t i = 0; i < managed.len / sizeof *all; i++) {
		const struct used_subnet *user = NULL;
		char text[LAN_PREFIX_BYTES_MAX];
		struct lan_prefix subnet;

		if (find_twin(l, all, i) || !all[i].has_gateway || !subnets_parse(all[i].subnet, &subnet) ||
		    subnets_find_overlap(&used, &subnet, &user) != OVERLAP_CONFLICT ||
		    subnets_contain_node(l->api, &subnet))
			continue;
		lan_prefix_format(&user->subnet, text);
		trouble_add(l, &alerts[0], all[i].name, "subnet %s of network %s overlaps %s of %s", all[i].subnet,
			    all[i].name, text, user->user);
	}
	buf_free(&managed);
	buf_free(&used);
}

const struct feature subnets_feature[] = {{
	.state_bytes = sizeof(struct subnets_state),
	.methods = readdress_methods,
	.objects.amend = readdress_amend,
	.alerts = alerts,
	.find_alerts = find_alerts,
	.objects.list_subnets = list_subnets,
	.core = {.step = core_step, .report = core_report, .close = core_close},
}};
