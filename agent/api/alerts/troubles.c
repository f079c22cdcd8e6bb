/* SPDX-License-Identifier: Apache-2.0
 * What is wrong, found from what the leader was told, or elsewhere from the applied state and the own links. */
#include "agent/api/alerts/troubles.h"

#include "agent/api/cluster/certs.h"
#include "agent/api/alerts/clocks.h"
#include "agent/api/alerts/defects.h"
#include "agent/api/cluster/departure.h"
#include "agent/api/feature.h"
#include "agent/api/kinds.h"
#include "agent/api/alerts/findings.h"
#include "agent/api/vms/hotplug.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/cluster/members.h"
#include "agent/api/vms/networks.h"
#include "agent/api/alerts/level_alerts.h"
#include "agent/api/alerts/no_quorum.h"
#include "agent/api/alerts/outdated.h"
#include "agent/api/vms/passthrough.h"
#include "agent/api/vms/placement.h"
#include "agent/api/vms/qos.h"
#include "agent/api/cluster/power.h"
#include "agent/api/alerts/routine.h"
#include "agent/api/requests/scope.h"
#include "agent/api/alerts/silences.h"
#include "agent/api/alerts/space.h"
#include "agent/api/apply/spec.h"
#include "agent/api/objects/views.h"
#include "agent/node/links.h"
#include "agent/api/standby/promise.h"
#include "proto/resource/resource.h"
#include "agent/scheduler/scheduler.h"
#include "store/objects/counts.h"
#include "store/vms/failures.h"
#include "net/leased.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SILENT (1500 * USEC_PER_MS)

/* ---- nodes ---- */

static void silent_node(struct trouble_list *l, const struct store_node *node, const struct node_view *v)
{
	struct api *api = l->api;
	const char *problem = l->api->peer_problem(l->api->ctx, node->node);
	const char *why = net_peer_problem(api->net, node->node);
	struct trouble *t;

	if (level_alerts_add_outdated(l, node))
		return;
	if (problem) {
		trouble_add(l, &core_alerts[ALERT_NODE_QUARANTINED], node->name, "node %s is quarantined: %s",
			    node->name, problem);
		return;
	}
	if (api->out_problem(api->ctx) && (net_peer_refuses(api->net, node->node) || api->vitals.is_removed))
		return; /* it is up: this node is what is wrong */
	if (node->sleep != SLEEP_MISSING && routine_node_was_shut_down(api, node)) {
		t = trouble_add(l, &core_alerts[ALERT_NODE_SHUT_DOWN], node->name, "node %s was shut down", node->name);
		t->begins = "was shut down";
	} else {
		t = trouble_add(l, &core_alerts[ALERT_NODE_DOWN], node->name, "node %s is %s%s%s%s", node->name,
				v->state, why ? " (" : "", why ? why : "", why ? ")" : "");
		t->begins = "is unreachable";
		t->is_expected = routine_node_is_joining(node, &v->status);
	}
	t->at_once = v->status.silent >= SILENT; /* a new leader hears from all within a moment */
	if (!l->quorum)                          /* removing a node needs a quorum */
		text_fit(t->remedy, sizeof t->remedy,
			 no_quorum_address_remedy(api)
				 ? "it may be running: this node's own address has changed"
				 : "power it on, or check the network and firewalls between the nodes");
	if (features_lock_of(api->store, node).may_be_locked) {
		size_t n = strlen(t->remedy);

		text_fit(t->remedy + n, sizeof t->remedy - n,
			 "; if it is on, it may be locked: run `kedge status` on it");
	}
}

/* One whose configuration says `uri = none` tells of no memory: it votes, and that is all it shall do. */
static bool shall_run_vms(const struct node_view *v)
{
	return v->status.info.memory_bytes > 0 && strcmp(v->role, "witness") != 0;
}

static void find_of_host(struct trouble_list *l, const struct store_node *node, const struct peer_node_info *info)
{
	const struct scheduler_node host = {.memory_bytes = info->memory_bytes, .foreign_bytes = info->foreign_bytes};
	uint64_t bytes = 0, budget = scheduler_node_budget(&host);
	char cause[FAILURE_CAUSE_BYTES];
	size_t n, guests = 0;
	const struct store_vm *vms = node_vms(l->api->node, &n);

	if (node->failing_gen && store_failure_cause(l->api->store, node->node, cause))
		trouble_add(l, &core_alerts[ALERT_NODE_FAILS_VMS], node->name, "node %s cannot run %s", node->name,
			    cause);
	if (info->no_kvm[0] && info->runs_vms)
		trouble_add(l, &core_alerts[ALERT_KVM_UNAVAILABLE], node->name, "node %s emulates its guests (%s)",
			    node->name, info->no_kvm);
	for (size_t i = 0; i < n; i++)
		if (vms[i].owner == node->node && !vms[i].is_export) {
			bytes += vms[i].spec.memory_bytes + vms[i].excess_memory_bytes;
			guests++;
		}
	if (info->memory_bytes > 0 && scheduler_node_excess(&host, bytes, guests))
		trouble_add(l, &core_alerts[ALERT_MEMORY_OVERCOMMITTED], node->name,
			    "node %s: its VMs need %llu MiB of memory, but its budget is %llu MiB%s", node->name,
			    (unsigned long long)(scheduler_memory_needed(bytes, guests) >> 20),
			    (unsigned long long)(budget >> 20),
			    budget < scheduler_memory_budget(info->memory_bytes) ? " because of other programs" : "");
}

static void find_of_readiness(struct trouble_list *l, const struct store_node *node, const struct node_view *v)
{
	struct trouble *t;

	if (node->sleep == SLEEP_DRAINING)
		return;
	if (v->status.info.draining) {
		t = trouble_add(l, &core_alerts[ALERT_NODE_DRAINED], node->name,
				"node %s is drained and accepts no VMs%s", node->name,
				v->status.info.is_last_resort ? " that can run elsewhere" : "");
		if (departure_is_needed(l->api, node))
			text_fit(t->remedy, sizeof t->remedy,
				 "do not power it off yet, because the quorum depends on it; `kedge node drain` waits "
				 "until "
				 "it does not");
		t->at_once = true; /* the next leader recognizes a shutdown by this record */
	} else if (!v->status.info.runs_vms && shall_run_vms(v)) {
		t = trouble_add(l, &core_alerts[ALERT_HYPERVISOR_NOT_READY], node->name, "node %s cannot run VMs: %s",
				node->name,
				v->status.info.no_kvm[0] ? v->status.info.no_kvm : "the hypervisor is not ready");
		t->is_expected = routine_node_is_new(node);
	}
}

static void find_of_node(struct trouble_list *l, const struct store_node *node, const struct consensus_view *raft)
{
	struct node_peer_status told; /* by itself */
	struct node_view v;

	view_look_at(l->api, node, raft, &v);
	if (node->leaving)
		trouble_add(l, &core_alerts[ALERT_NODE_LEAVING], node->name, "node %s is being removed", node->name);
	if (store_node_is_off(node) || l->api->vitals.crashes[node->node].is_crashing)
		return;
	if (strcmp(v.state, "up") != 0 && strcmp(v.state, "draining") != 0) {
		silent_node(l, node, &v);
		return;
	}
	if (!v.status.heard)
		return;
	find_of_readiness(l, node, &v);
	find_of_host(l, node, &v.status.info);
	space_find_alerts(l, node, &v.status);
	node_peer_status(l->api->node, node->node, &told);
	if (told.info.disk_hangs)
		trouble_add(l, &core_alerts[ALERT_DISK_UNRESPONSIVE], node->name,
			    "node %s: disk is unresponsive; its VMs may stall", node->name);
	if (told.info.is_stalled)
		trouble_add(l, &core_alerts[ALERT_REQUESTS_STALLED], node->name,
			    "node %s: requests, backups and other background work are stalled; its VMs are unaffected",
			    node->name);
	if (told.info.slow_sync_ms)
		trouble_add(l, &core_alerts[ALERT_DISK_SLOW], node->name,
			    "node %s: disk is slow (%u ms per sync); VMs may freeze during a leader election",
			    node->name, told.info.slow_sync_ms);
	if (told.info.has_leased_address)
		trouble_add(l, &core_alerts[ALERT_NODE_ADDRESS_LEASED], node->name,
			    "node %s: its address " NET_LEASED_TEXT, node->name);
	if (told.info.other_name[0])
		trouble_add(l, &core_alerts[ALERT_NODE_NAME_MISMATCH], node->name,
			    "node %s: the name '%s' in its kedge.conf is ignored because nodes cannot be renamed",
			    node->name, told.info.other_name);
	if (v.status.info.engine_unsound)
		trouble_add(l, &core_alerts[ALERT_ENGINE_UNHEALTHY], node->name, "node %s: %s", node->name,
			    TROUBLE_UNSOUND);
}

/* ---- links ---- */

static void slow_link(struct trouble_list *l, const struct store_node *a, const struct store_node *b, usec_t takes)
{
	const struct timing *t = l->api->timing;
	char pair[16], key[ALERT_KEY_BYTES_MAX];
	struct trouble *trouble;

	if (a->node > b->node) { /* both ends may tell of it */
		slow_link(l, b, a, takes);
		return;
	}
	(void)snprintf(pair, sizeof pair, "%u-%u", a->node, b->node);
	alert_key(&core_alerts[ALERT_LINK_SLOW], pair, key);
	for (size_t i = 0; i < l->n; i++)
		if (strcmp(l->v[i].key, key) == 0)
			return;
	trouble = trouble_add(l, &core_alerts[ALERT_LINK_SLOW], pair,
			      "the link between %s and %s is too slow: round-trip time is %llu ms, but timing profile "
			      "%s allows %llu ms; VMs may freeze and elections may fail",
			      a->name, b->name, (unsigned long long)(takes / USEC_PER_MS), t->profile,
			      (unsigned long long)(t->round_trip / USEC_PER_MS));
	memcpy(trouble->object, b->name, sizeof trouble->object);
}

/* Those of this node, which it knows without a leader, and the slowest one of each node that tells. */
static void find_of_links(struct trouble_list *l, const struct store_node *nodes, size_t n)
{
	struct store_node self, other;
	usec_t takes;

	for (size_t i = 0; i < n && store_node(l->api->store, l->api->self, &self); i++) {
		takes = l->api->slow_link(l->api->ctx, nodes[i].node);
		if (takes)
			slow_link(l, &self, &nodes[i], takes);
	}
	for (size_t i = 0; i < n; i++) {
		struct node_peer_status s;

		node_peer_status(l->api->node, nodes[i].node, &s);
		if (s.heard && s.lease && s.info.slow_node && store_node(l->api->store, s.info.slow_node, &other))
			slow_link(l, &nodes[i], &other, s.info.slow_us);
	}
}

/* ---- networks ---- */

/* Does @node run VMs, and cannot guests use @network there? */
static bool lacks(const struct api *api, const struct store_node *node, const char *network, char ret[REASON_BYTES_MAX])
{
	struct node_peer_status s;

	node_peer_status(api->node, node->node, &s);
	node_network_problem(api->node, node->node, network, ret);
	return s.heard && s.info.runs_vms && ret[0];
}

static bool is_used(const struct api *api, const char *network)
{
	char vm[1][NAME_BYTES_MAX];

	return store_network_vms(api->store, network, vm, 1) > 0;
}

static void find_of_lan(struct trouble_list *l, const struct store_node *nodes, size_t n)
{
	char problem[REASON_BYTES_MAX];

	for (size_t i = 0; i < n && is_used(l->api, LAN); i++)
		if (lacks(l->api, &nodes[i], LAN, problem))
			trouble_add(l, &core_alerts[ALERT_LAN_UNAVAILABLE], nodes[i].name,
				    "guests have no network on node %s: %s", nodes[i].name, problem);
}

/* VMs with cards in it do not run on these nodes. */
static void find_of_network(struct trouble_list *l, const char *network, const struct store_node *nodes, size_t n)
{
	char problem[REASON_BYTES_MAX], first[REASON_BYTES_MAX] = "", more[32] = "";
	const char *node = NULL;
	size_t count = 0;

	for (size_t i = 0; i < n; i++) {
		if (!lacks(l->api, &nodes[i], network, problem))
			continue;
		if (count++ == 0) {
			node = nodes[i].name;
			memcpy(first, problem, sizeof first);
		}
	}
	if (count == 0 || !is_used(l->api, network))
		return;
	if (count > 1)
		(void)snprintf(more, sizeof more, " and %zu more", count - 1);
	trouble_add(l, &core_alerts[ALERT_NETWORK_UNAVAILABLE], network,
		    "guests cannot use network %s on node %s%s: %s", network, node, more, first);
}

/* Said once, for whoever thinks that nobody listens between the nodes. */
static void find_of_cipher(struct trouble_list *l, const char *network, const char *node)
{
	struct lan_network n;

	if (network_on(l->api->store, network, node, &n) && n.number && !n.encrypt && is_used(l->api, network))
		trouble_add(l, &core_alerts[ALERT_NETWORK_UNENCRYPTED], network,
			    "network %s is not encrypted between the nodes", network);
}

/* Of @answers, those of the same version as @given; 0: that is among them. */
static size_t count_others(const char *answers, const char *given)
{
	size_t n = 0, length;

	for (const char *at = answers; *at; at += length + strspn(at + length, ", ")) {
		length = strcspn(at, ", ");
		if (length == strlen(given) && strncmp(at, given, length) == 0)
			return 0;
		n += (memchr(at, ':', length) != NULL) == (strchr(given, ':') != NULL);
	}
	return n;
}

/* Its guard drops what a guest says under another address than its file gives it, as one by DHCP may be. */
static void find_of_addresses(struct trouble_list *l)
{
	struct store *store = l->api->store;
	size_t n = 0, n_vms, others;
	const struct store_vm *vms = node_vms(l->api->node, &n_vms);
	struct lan_given *given;

	if (l->api->addresses_agreed == store_changes(store))
		return;
	l->api->addresses_agreed = node_changes(l->api->node); /* its rows may lag behind the store */
	given = xcalloc(n_vms * VM_CARDS_MAX + 1, sizeof *given);
	for (size_t i = 0; i < n_vms; i++)
		if (vms[i].spec.run)
			n += networks_given_to(store, vms[i].spec.name, given + n);
	for (size_t i = 0; i < n; i++) {
		char answers[REASON_BYTES_MAX];
		struct vm_spec spec;
		struct store_vm vm;

		if (!store_vm(store, given[i].vm, &vm) || !vm.spec.run)
			continue;
		store_vm_answers(store, &vm, answers);
		others = count_others(answers, given[i].address);
		if (others == 0)
			continue;
		spec_of_vm(store, given[i].vm, &spec);
		if (others < spec.n_networks) /* it may be that of another card */
			continue;
		l->api->addresses_agreed = 0;
		trouble_add(l, &core_alerts[ALERT_VM_ADDRESS_MISMATCH], given[i].vm,
			    "vm %s uses the address %s, but its NIC only allows %s", given[i].vm, answers,
			    given[i].address);
	}
	free(given);
}

/* Equal states at an equal index is what replication promises; anything else is an alarm. */
static void find_of_state(struct trouble_list *l, const struct store_node *node)
{
	struct store *store = l->api->store;
	struct node_peer_status s;

	node_peer_status(l->api->node, node->node, &s);
	if (!s.heard || s.info.hash_version != STORE_HASH_VERSION || s.info.applied != store_applied(store) ||
	    s.info.state_hash == store_hash(store))
		return;
	trouble_add(l, &core_alerts[ALERT_STATE_DIVERGED], node->name,
		    "the state of node %s has diverged from the leader's at log index %llu", node->name,
		    (unsigned long long)s.info.applied);
}

/* ---- VMs and volumes ---- */

/* A start passes, and so does a restart; not the next one of many. */
static enum alert_severity severity_of(struct api *api, const struct store_vm *vm, const char *state, const char *waits)
{
	bool passes = strcmp(state, "starting") == 0 || (strcmp(state, "stopping") == 0 && !waits[0]);

	return (passes || node_waits_by_rule(api->node, vm->spec.name)) && vm->fails < 2 ? ALERT_WARNING
											 : ALERT_CRITICAL;
}

static bool keeps_restarting(const struct store_vm *vm, const char *state)
{
	return !vm->is_export && strcmp(state, "running") == 0 && store_fails_next(vm, clock_cluster()) > 3;
}

static void find_of_vm(struct trouble_list *l, const struct store_vm *vm)
{
	char state[16], waits[REASON_BYTES_MAX];
	const char *name = vm->is_export ? vm->spec.name + strlen(STORE_EXPORT) : vm->spec.name;

	node_vm_status(l->api->node, vm, state, waits);
	if (!vm->spec.run || strcmp(state, "unknown") == 0 || routine_vm_is_starting(l->api, vm, state, waits))
		return;
	if (keeps_restarting(vm, state))
		trouble_add(l, &core_alerts[ALERT_VM_RESTARTING], name, "vm %s has failed %u times in a row: %s", name,
			    vm->fails, vm->reason);
	if (strcmp(state, "running") != 0) {
		const char *why = !waits[0] && vm->fails > 0 ? vm->reason : waits;
		struct trouble *t = trouble_add(
			l, vm->is_export ? &core_alerts[ALERT_EXPORT_UNAVAILABLE] : &core_alerts[ALERT_VM_NOT_RUNNING],
			name, "%s %s should be running but is %s%s%s", vm->is_export ? "export" : "vm", name, state,
			why[0] ? ": " : "", why);

		t->severity = severity_of(l->api, vm, state, waits);
		return;
	}
	node_disks_apart(l->api->node, vm, waits);
	if (waits[0] && !vm->is_export && !routine_vm_is_provisioning(l->api, vm))
		trouble_add(l, &core_alerts[ALERT_VM_NO_FAILOVER], name, "vm %s cannot run on any other node: %s", name,
			    waits);
}

/* Their own alerts say all that there is to do. */
static bool awaits_only_absent_nodes(struct api *api, const struct store_volume *v)
{
	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		if (!method_node_is_down(api, r->node))
			return false;
	return v->deleting;
}

static void find_of_volume(struct trouble_list *l, const struct store_volume *v)
{
	char problem[REASON_BYTES_MAX], since[32];

	findings_find_alerts(l, v);
	if (outdated_find_kept(l, v) && !v->degraded)
		return;
	node_volume_problem(l->api->node, v, problem);
	if (problem[0] == '\0' || routine_volume_is_provisioning(l->api, v) || awaits_only_absent_nodes(l->api, v) ||
	    node_volume_is_only_aside(l->api->node, v))
		return;
	clock_format(v->degraded, since, sizeof since);
	trouble_add(l, &core_alerts[ALERT_VOLUME_DEGRADED], v->name, "volume %s: %s%s%s", v->name, problem,
		    v->degraded ? ", since " : "", v->degraded ? since : "");
}

/* ---- all ---- */

/* Reports the first limit of which 80% are used. Small limits are left out, because they are reached on purpose. */
static void find_of_limits(struct trouble_list *l)
{
	const struct alert_type *type = &core_alerts[ALERT_STATE_NEARLY_FULL];
	const char *quota = store_nearly_full(l->api->store, 80);
	const struct kind_ops *ops;

	if (quota) {
		trouble_add(l, type, "", "the cluster state is near its limit of %s", quota);
		return;
	}
	for (size_t i = 0; (ops = kind_ops_at(i)); i++) {
		if (ops->limit >= 256 &&
		    store_count_resources(l->api->store, ops->kind->name) * 5 >= ops->limit * 4ULL) {
			trouble_add(l, type, "", "the cluster state is near its limit of %u objects of the kind %s",
				    ops->limit, ops->kind->name);
			return;
		}
	}
}

static void find_all(struct trouble_list *l)
{
	struct api *api = l->api;
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n_nodes = store_nodes(api->store, nodes, NODES_MAX), n_vms, n_volumes;
	const struct store_vm *vms = node_vms(api->node, &n_vms);
	char networks[NETWORKS_MAX][NAME_BYTES_MAX];
	size_t n_networks = store_networks(api->store, networks, NETWORKS_MAX);
	const struct store_volume *volumes = node_volumes(api->node, &n_volumes);
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	defects_find_alerts(l);
	for (size_t i = 0; i < n_nodes; i++)
		find_of_node(l, &nodes[i], &raft);
	clocks_find_alerts(l, nodes, n_nodes);
	find_of_links(l, nodes, n_nodes);
	find_of_lan(l, nodes, n_nodes);
	for (size_t i = 0; i < n_networks; i++) {
		find_of_network(l, networks[i], nodes, n_nodes);
		find_of_cipher(l, networks[i], api->name);
	}
	find_of_limits(l);
	find_of_addresses(l);
	placement_find_alerts(l); /* a feature may know a better remedy */
	FEATURES_WITH (find_alerts)
		(*f)->find_alerts(l);
	jobs_find_alerts(l);
	site_find_alerts(l);
	hotplug_find_alerts(l);
	passthrough_find_alerts(l);
	qos_find_alerts(l);
	certs_find_alerts(l);
	for (size_t i = 0; i < n_nodes && node_leads(api->node); i++)
		find_of_state(l, &nodes[i]);
	for (size_t i = 0; i < n_vms && !node_holds_vms(api->node); i++)
		find_of_vm(l, &vms[i]);
	for (size_t i = 0; i < n_volumes; i++)
		find_of_volume(l, &volumes[i]);
	free(nodes);
}

size_t troubles_find(struct api *api, bool quorum, struct trouble **ret)
{
	struct trouble_list l = {.api = api, .quorum = quorum};
	bool awaits_level = store_awaits_level(api->store);

	if (api->out_problem(api->ctx))
		trouble_add(&l, &core_alerts[ALERT_NODE_REJECTED], api->name, "%s", api->out_problem(api->ctx));
	else if (awaits_level && store_node(api->store, api->self, &(struct store_node){0}))
		level_alerts_add_awaited(&l);
	else if (!quorum)
		no_quorum_add_alert(&l);
	else if (api->is_leader_silent)
		trouble_add(&l, &core_alerts[ALERT_LEADER_UNRESPONSIVE], "",
			    "the leader grants leases but is not responding to requests; VMs are unaffected");
	if (awaits_level)
		level_alerts_find_obstacles(&l);
	else if (!api->vitals.is_removed) /* its copy of the state is obsolete */
		find_all(&l);
	if (!awaits_level)
		trouble_drop_drills(&l);
	*ret = l.v;
	return l.n;
}

/* ---- shown ---- */

struct store_alert *troubles_as_recorded(const struct trouble *v, size_t n)
{
	struct store_alert *alerts = xcalloc(n + 1, sizeof *alerts);

	for (size_t i = 0; i < n; i++) {
		memcpy(alerts[i].key, v[i].key, sizeof v[i].key);
		memcpy(alerts[i].object, v[i].object, sizeof v[i].object);
		alerts[i].severity = v[i].severity;
	}
	return alerts;
}
