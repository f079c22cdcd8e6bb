/* SPDX-License-Identifier: Apache-2.0
 * The method node.selftest: the named node checks its hardware on a worker thread. */
#include "agent/api/feature.h"

#include "agent/api/requests/params.h"
#include "agent/service/service.h"
#include "features/selftest/api/checks.h"
#include "net/lan/lan.h"
#include "net/lan/ports.h"
#include "net/leased.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

extern const struct feature selftest_feature[];

struct run {
	uv_work_t work;
	struct api *api;
	struct request *request;
	struct node_profile_spec profile;
	struct store_node peers[NODES_MAX];
	size_t n_peers;
	struct buf result;
	struct pack pack;
	unsigned position;
	usec_t ended;
};

#define S struct run
static const struct result_key checks_keys[] = {
	{"checks", RESULT_OBJECT | AS_STREAM, .of = &node_check_result},
	{"time_us", RESULT_INTEGER, FROM(ended), .help = "the node's clock, since 1970"},
	{0},
};
#undef S
static const struct result checks_result = {"NodeCheckList", checks_keys};

static void check_kvm(const struct peer_node_info *info, struct pack *p)
{
	if (strcmp(info->accel, "kvm") == 0)
		check_pack(p, "kvm", CHECK_PASSED, NULL, "guests use KVM");
	else
		check_pack(p, "kvm", CHECK_FAILED,
			   "enable VT-x or AMD-V in the firmware, and leave accel = auto in kedge.conf", "%s",
			   info->no_kvm[0] ? info->no_kvm : "guests do not use KVM");
}

/* Each node needs its own link, because the witness matters only when the other one is down. */
static void check_witness(struct api *api, const struct store_node *witness, struct pack *p)
{
	usec_t round_trip = net_peer_round_trip(api->net, witness->node), allowed = api->timing->round_trip;
	const char *problem = net_peer_problem(api->net, witness->node);

	if (!net_peer_is_up(api->net, witness->node))
		check_pack(p, "witness", CHECK_FAILED, "start it, and allow connections from this node to its address",
			   "%s is unreachable at %s", witness->name, problem ? problem : witness->address);
	else
		check_pack(p, "witness",
			   round_trip > allowed       ? CHECK_FAILED
			   : round_trip > allowed / 2 ? CHECK_WARNING
						      : CHECK_PASSED,
			   allowed < timing_wan.round_trip ? "run kedge timing set wan" : "use a closer witness",
			   "%.1f ms to %s and back; timing profile %s allows %llu ms", (double)round_trip / USEC_PER_MS,
			   witness->name, api->timing->profile, (unsigned long long)(allowed / USEC_PER_MS));
}

static void check_witnesses(struct api *api, struct pack *p)
{
	struct store_node nodes[NODES_MAX];

	for (size_t i = 0, n = store_nodes(api->store, nodes, NODES_MAX); i < n; i++)
		if (store_node_is_witness(&nodes[i]))
			check_witness(api, &nodes[i], p);
}

static void run_cb(uv_work_t *work)
{
	struct run *r = work->data;
	char volumes[PATH_BYTES_MAX + 16];
	struct lan_place lan;
	struct lan_ports ports;
	struct err e = {0};

	(void)snprintf(volumes, sizeof volumes, "%s/volumes", r->api->dir);
	check_split_locks("/proc", &r->pack);
	check_file_systems(r->api->dir, &r->pack);
	check_sync(r->api->dir, &r->pack);
	check_sync(volumes, &r->pack);
	for (uint32_t i = 0; i < r->profile.n_links; i++) {
		check_speed(r->profile.links[i].interface, &r->pack);
		check_offloads(r->profile.links[i].interface, &r->pack);
		check_link(r->profile.links[i].interface, r->peers, r->n_peers, &r->pack);
	}
	if (net_address_is_leased(r->api->listen))
		check_pack(&r->pack, "address", CHECK_WARNING, NET_LEASED_REMEDY, "%s " NET_LEASED_TEXT,
			   r->api->listen);
	if (lan_find(r->api->listen, &lan, &e) < 0) {
		check_pack(&r->pack, "network", CHECK_WARNING, "put the node's address on a wired interface", "%s",
			   e.text);
		return;
	}
	check_speed(lan.card, &r->pack);
	lan_ports_find(r->api->listen, &ports);
	for (size_t i = 0; i < ports.n; i++)
		check_offloads(ports.v[i].name, &r->pack);
	check_mtu(lan.card, r->peers, r->n_peers, &r->pack);
}

static void done_cb(uv_work_t *work, int)
{
	struct run *r = work->data;

	r->ended = clock_wall();
	(void)result_pack_until(&r->pack, &checks_result, r, &r->position);
	*(bool *)feature_state(r->api, selftest_feature) = false;
	ctl_answer(r->request, 0, NULL, &r->result);
	buf_free(&r->result);
	free(r);
}

static void method_selftest(struct api *api, struct request *request)
{
	bool *is_running = feature_state(api, selftest_feature);
	struct run *r;

	if (*is_running) {
		ctl_answer(request, PROTO_E_CONFLICT, "another self-test is running on this node; try again later",
			   NULL);
		return;
	}
	*is_running = true;
	r = xcalloc(1, sizeof *r);
	*r = (struct run){.work.data = r, .api = api, .request = request, .pack.out = &r->result};
	if (!kind_load(api, &node_profile_ops, api->name, &r->profile))
		r->profile.n_links = 0;
	for (size_t i = 0, n = store_hosts(api->store, r->peers, NODES_MAX); i < n; i++)
		if (r->peers[i].node != api->self && net_peer_is_up(api->net, r->peers[i].node))
			r->peers[r->n_peers++] = r->peers[i];
	(void)result_pack_until(&r->pack, &checks_result, r, &r->position);
	if (node_own_info(api->node)->memory_bytes)
		check_kvm(node_own_info(api->node), &r->pack);
	check_witnesses(api, &r->pack);
	CHECK(service_queue_work(api->loop, &r->work, run_cb, done_cb) == 0);
}

static const struct method methods[] = {
	{"node.selftest", METHOD_NODE, VERB_OPERATE, "node", params_node, .is_strict = true, .local = method_selftest,
	 .summary = "Check the node's KVM, disks and network", .result = &checks_result},
	{0},
};

const struct feature selftest_feature[] = {{.state_bytes = sizeof(bool), .methods = methods}};
