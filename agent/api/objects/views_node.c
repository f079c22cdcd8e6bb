/* SPDX-License-Identifier: Apache-2.0
 * The results that describe nodes. The leader has their reports; any other node judges by its own links. */
#include "agent/api/objects/views.h"

#include "agent/api/alerts/troubles.h"
#include "agent/api/cluster/departure.h"
#include "agent/api/requests/scope.h"
#include "agent/node/unreliable.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

#define PROBLEM_BYTES 400

const char *view_node_name(struct api *api, node_id_t node, struct store_node *room)
{
	return node && store_node(api->store, node, room) ? room->name : NULL;
}

static bool leads(struct api *api)
{
	return node_leads(api->node);
}

static const char *state_of(struct api *api, node_id_t node, const struct node_peer_status *s)
{
	const char *up = s->heard && s->info.draining ? "draining" : "up";

	if (leads(api))
		return s->lease ? up : s->silent < api->timing->takeover ? "suspect" : "down";
	return node == api->self || net_peer_is_up(api->net, node) ? up : "down";
}

static const char *role_of(const struct store_node *node, const struct consensus_view *raft)
{
	if (strcmp(node->role, "witness") == 0)
		return "witness";
	for (size_t i = 0; i < raft->n_members; i++)
		if (raft->members[i].node == node->node && raft->members[i].role == CONSENSUS_VOTER)
			return "voter";
	return "standby";
}

static void own_info_cb(void *core, void *info)
{
	guests_info(((struct api *)core)->guests, info);
	volumes_info(((struct api *)core)->volumes, info);
}

void view_look_at(struct api *api, const struct store_node *node, const struct consensus_view *raft,
		  struct node_view *ret)
{
	node_peer_status(api->node, node->node, &ret->status);
	ret->role = role_of(node, raft);
	if (node->node == api->self) {
		api_call_core(api, own_info_cb, &ret->status.info);
		ret->status.info.foreign_bytes = node_own_info(api->node)->foreign_bytes;
		ret->status.info.applied = store_applied(api->store);
		ret->status.info.draining = node_is_draining(api->node);
		ret->status.heard = true;
	}
	ret->state = state_of(api, node->node, &ret->status);
	if (store_node_is_off(node) && strcmp(ret->state, "up") != 0 && strcmp(ret->state, "draining") != 0)
		ret->state = node->sleep == SLEEP_WAKING ? "waking" : "asleep";
}

static const char *guard_of(const struct node_peer_status *s)
{
	return !s->heard ? "unknown" : s->info.guard_realtime ? "realtime" : "normal";
}

struct node_row {
	struct api *api;
	const struct store_node *node;
	const struct node_profile_spec *profile;
	const char *address; /* the record of this node may be older than its kedge.conf */
	const struct store_unreliable *unreliable;
	struct node_view view;
	const char *zone, *sleep, *best_cpu, *guard;
	bool is_leader, shows_load, was_heard, has_clock;
	uint64_t vms, memory_free, takeover_wait_ms, time;
};

static void put_labels(const void *row, struct result_out *out)
{
	const struct node_row *r = row;
	struct pack *p = result_put_value(out);

	pack_map(p);
	for (size_t i = 0; r->profile && i < r->profile->n_labels; i++)
		pack_kv_str(p, r->profile->labels[i].name, r->profile->labels[i].text);
	pack_end(p);
}

static void put_faults(const struct node_row *r, struct result_out *out)
{
	const struct node_peer_status *s = &r->view.status;
	char text[PROBLEM_BYTES];

	if (leads(r->api) && !s->lease) {
		(void)snprintf(text, sizeof text, "no lease for %.1f s", (double)s->silent / (double)USEC_PER_SEC);
		result_put_text(out, text);
	}
	if (strcmp(r->view.role, "witness") == 0 || !s->heard)
		return;
	if (s->info.draining) {
		(void)snprintf(text, sizeof text, TROUBLE_DRAINING, r->node->name);
		result_put_text(out, text);
	} else if (!s->info.runs_vms) {
		result_put_text(out, "the hypervisor is not ready: cannot run VMs");
	}
	if (!s->info.has_engine)
		result_put_text(out, "the volume engine is unresponsive: cannot serve volumes");
	if (s->info.engine_unsound)
		result_put_text(out, TROUBLE_UNSOUND);
	if (!s->info.guard_realtime)
		result_put_text(out, "the guard has no real-time priority and may freeze VMs late under heavy load");
}

static void put_problems(const void *row, struct result_out *out)
{
	const struct node_row *r = row;
	char text[2 * REASON_BYTES_MAX];

	if (!store_node_is_off(r->node))
		put_faults(r, out);
	if (!r->unreliable)
		return;
	(void)snprintf(text, sizeof text, "unreliable, so VMs avoid it: %s", r->unreliable->detail);
	result_put_text(out, text);
}

#define INFO(m) FROM(view.status.info.m)
#define S       struct node_row
static const struct result_key node_load_keys[] = {
	{"vms", RESULT_INTEGER, FROM(vms), .help = "this key and the following ones need a cluster-wide role"},
	{"memory_bytes", RESULT_INTEGER, INFO(memory_bytes)},
	{"memory_free_bytes", RESULT_INTEGER, FROM(memory_free), .help = "what the scheduler can still assign to VMs"},
	{"memory_foreign_bytes", RESULT_INTEGER, INFO(foreign_bytes),
	 .help = "the least that anything but guests has used in 5 minutes"},
	{"cpus", RESULT_INTEGER, INFO(cpus)},
	{"accel", RESULT_STRING, INFO(accel)},
	{"best_cpu", RESULT_STRING | OR_NULL, FROM(best_cpu)},
	{"version", RESULT_STRING, INFO(version), .help = "the hypervisor's"},
	{"guard", RESULT_STRING, FROM(guard), .values = "realtime|normal|unknown|none"},
	{"engine", RESULT_BOOLEAN, INFO(has_engine), .help = "the volume engine responds"},
	{"engine_unsound", RESULT_BOOLEAN, INFO(engine_unsound)},
	{"agent_version", RESULT_STRING | OR_NULL, INFO(agent_version)},
	{"engine_version", RESULT_STRING | OR_NULL, INFO(engine_version)},
	{"guard_version", RESULT_STRING | OR_NULL, INFO(guard_version)},
	{"disk_free_bytes", RESULT_INTEGER, INFO(disk_free)},
	{"disk_room_bytes", RESULT_INTEGER, INFO(disk_room), .help = "the capacity for volumes; 0 if unknown"},
	{"disk_promised_bytes", RESULT_INTEGER, FROM(view.status.promised), .help = "provisioned space"},
	{"applied", RESULT_INTEGER, INFO(applied), .help = "the index of the last applied log entry"},
	{"takeover_wait_ms", RESULT_INTEGER, FROM(takeover_wait_ms)},
	{"unreliable", RESULT_STRING, VIA(unreliable, detail), KNOWN(unreliable), .help = "why VMs avoid it"},
	{"time_us", RESULT_INTEGER, FROM(time), WHEN(has_clock), .help = "a witness's clock, from the leader"},
	{"leased_address", RESULT_BOOLEAN, INFO(has_leased_address), WHEN(has_clock),
	 .help = "a witness's address is leased, from the leader"},
	{"silent_us", RESULT_INTEGER, FROM(view.status.silent), KNOWN(was_heard),
	 .help = "since the leader last received from it"},
	{"problems", RESULT_STRING | AS_LIST, .put = put_problems},
	{0},
};
#undef S
static const struct result node_load_result = {"NodeResources", node_load_keys};

#define S struct node_row
static const struct result_key node_keys[] = {
	{"name", RESULT_STRING, VIA(node, name)},
	{"id", RESULT_INTEGER, VIA(node, node)},
	{"state", RESULT_STRING, FROM(view.state), .values = "up|draining|suspect|down|asleep|waking"},
	{"role", RESULT_STRING, FROM(view.role), .values = "voter|standby|witness"},
	{"address", RESULT_STRING, FROM(address)},
	{"zone", RESULT_STRING, FROM(zone)},
	{"labels", RESULT_MAP, .put = put_labels},
	{"leaving", RESULT_BOOLEAN, VIA(node, leaving)},
	{"sleep", RESULT_STRING, FROM(sleep),
	 .values = "awake|arming|copying|draining|powering-off|asleep|waking|missing"},
	{"leader", RESULT_BOOLEAN, FROM(is_leader)},
	{"", RESULT_KEYS, WHEN(shows_load), .of = &node_load_result},
	{0},
};
#undef S
static const struct result node_result = {"Node", node_keys};

static void put_node(struct api *api, const struct store_node *node, struct result_out *out)
{
	struct node_row r = {.api = api,
			     .node = node,
			     .profile = node_profile(api->node, node->node),
			     .unreliable = node_unreliable(api->node, node->node),
			     .sleep = store_sleep_phase_name(node->sleep),
			     .shows_load = !scope_is_member(api->caller)}; /* the load is that of all projects */
	const struct node_peer_status *s = &r.view.status;
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	view_look_at(api, node, &raft, &r.view);
	r.zone = r.profile ? r.profile->zone : node->zone;
	r.address = node->node == api->self && !net_address_is_all(api->listen) ? api->listen : node->address;
	r.is_leader = raft.leader == node->node;
	r.vms = store_vms_on(api->store, node->node);
	r.memory_free = node_memory_free(api->node, node->node, s->info.memory_bytes);
	r.best_cpu = s->info.cpu_level ? vm_cpu_name(s->info.cpu_level) : nullptr;
	r.guard = store_node_is_witness(node) ? "none" : guard_of(s);
	r.takeover_wait_ms = node_takeover_wait(api->node, node->node, nullptr) / USEC_PER_MS;
	r.has_clock = store_node_is_witness(node) && leads(api) && s->info.wall;
	r.time = clock_wall() + (uint64_t)s->ahead;
	r.was_heard = s->silent != USEC_INFINITY;
	result_put_row(out, &r);
}

static void put_nodes(const void *row, struct result_out *out)
{
	struct api *api = (struct api *)row;
	struct store_node nodes[NODES_MAX];

	for (size_t i = 0, n = store_nodes(api->store, nodes, NODES_MAX); i < n; i++)
		put_node(api, &nodes[i], out);
}

static const struct result_key node_list_keys[] = {
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_nodes, .of = &node_result},
	{0},
};
const struct result node_list_result = {"NodeList", node_list_keys};

struct drain_blocker {
	const char *vm, *reason;
};

#define S struct drain_blocker
static const struct result_key drain_blocker_keys[] = {
	{"vm", RESULT_STRING, FROM(vm)},
	{"reason", RESULT_STRING, FROM(reason)},
	{0},
};
#undef S
static const struct result drain_blocker_result = {"DrainBlocker", drain_blocker_keys};

static void blocker_cb(void *out, const char *vm, const char *reason)
{
	result_put_row(out, &(struct drain_blocker){vm, reason});
}

struct node_details {
	struct api *api;
	struct store_node node;
	const char *departure; /* NULL: this node is not the leader */
	char departure_reason[ANSWER_BYTES_MAX];
};

static void put_named_node(const void *row, struct result_out *out)
{
	const struct node_details *d = row;

	put_node(d->api, &d->node, out);
}

static void put_blockers(const void *row, struct result_out *out)
{
	const struct node_details *d = row;

	node_drain_blockers(d->api->node, d->node.node, blocker_cb, out);
}

#define S struct node_details
static const struct result_key node_details_keys[] = {
	{"node", RESULT_OBJECT, .put = put_named_node, .of = &node_result},
	{"drain_blockers", RESULT_OBJECT | AS_LIST, .put = put_blockers, WHEN(departure), .of = &drain_blocker_result,
	 .help = "VMs that no other node could run; from the leader"},
	{"departure", RESULT_STRING | OR_ABSENT, FROM(departure), .values = "safe|pending|blocked",
	 .help = "whether the others keep the quorum without it; pending until its drain has changed the votes"},
	{"departure_reason", RESULT_STRING | OR_NULL, FROM(departure_reason), WHEN(departure)},
	{0},
};
#undef S
const struct result node_details_result = {"NodeDetails", node_details_keys};

bool view_node(struct api *api, struct pack *p, const char *name)
{
	struct node_details d = {.api = api};

	if (!store_node_named(api->store, name, &d.node))
		return false;
	if (leads(api))
		d.departure = departure_explain(api, &d.node, d.departure_reason);
	result_pack(p, &node_details_result, &d);
	return true;
}
