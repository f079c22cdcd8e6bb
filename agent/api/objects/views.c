/* SPDX-License-Identifier: Apache-2.0
 * What is shown of the cluster, in the words of docs/internals/wire.md. On the leader from what the nodes told it;
 * elsewhere from the applied state and the own links. */
#include "agent/api/objects/views.h"

#include "agent/api/vms/attachments.h"
#include "agent/api/apply/declared_volumes.h"
#include "agent/api/cluster/departure.h"
#include "agent/api/requests/methods.h"
#include "agent/api/vms/migration.h"
#include "agent/api/objects/observations.h"
#include "agent/api/cluster/power.h"
#include "agent/api/alerts/routine.h"
#include "agent/api/vms/placement.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/shutdown.h"
#include "agent/api/apply/spec.h"
#include "agent/api/alerts/troubles.h"
#include "agent/api/objects/vm_nics.h"
#include "agent/node/shutdown.h"
#include "agent/node/unreliable.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PROBLEM_BYTES 400

static const char *node_name(struct api *api, node_id_t node, struct store_node *room)
{
	return node && store_node(api->store, node, room) ? room->name : NULL;
}

/* ---- nodes ---- */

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

static void pack_unreliable(struct api *api, struct pack *p, node_id_t node)
{
	const struct store_unreliable *verdict = node_unreliable(api->node, node);
	char text[2 * REASON_BYTES_MAX];

	if (!verdict)
		return;
	(void)snprintf(text, sizeof text, "unreliable, so VMs avoid it: %s", verdict->detail);
	pack_str(p, text);
}

static void pack_node_problems(struct api *api, struct pack *p, const char *name, const struct node_view *v)
{
	char text[PROBLEM_BYTES];

	if (leads(api) && !v->status.lease) {
		(void)snprintf(text, sizeof text, "no lease for %.1f s",
			       (double)v->status.silent / (double)USEC_PER_SEC);
		pack_str(p, text);
	}
	if (strcmp(v->role, "witness") == 0)
		return;
	if (v->status.heard && v->status.info.draining) {
		(void)snprintf(text, sizeof text, TROUBLE_DRAINING, name);
		pack_str(p, text);
	} else if (v->status.heard && !v->status.info.runs_vms) {
		pack_str(p, "the hypervisor is not ready: cannot run VMs");
	}
	if (v->status.heard && !v->status.info.has_engine)
		pack_str(p, "the volume engine is unresponsive: cannot serve volumes");
	if (v->status.heard && v->status.info.engine_unsound)
		pack_str(p, TROUBLE_UNSOUND);
	if (v->status.heard && !v->status.info.guard_realtime)
		pack_str(p, "the guard has no real-time priority and may freeze VMs late under heavy load");
}

/* Each of the three processes of a node is upgraded by itself: it runs on until it is started anew. */
static void pack_version(struct pack *p, const char *key, const char *version)
{
	pack_kv_str(p, key, version[0] ? version : NULL);
}

static void pack_standing(struct api *api, struct pack *p, node_id_t node)
{
	const struct store_unreliable *verdict = node_unreliable(api->node, node);

	pack_kv_u64(p, "takeover_wait_ms", node_takeover_wait(api->node, node, NULL) / USEC_PER_MS);
	pack_kv_str(p, "unreliable", verdict ? verdict->detail : NULL);
}

static void pack_node(struct api *api, struct pack *p, const struct store_node *node, const struct consensus_view *raft)
{
	struct node_view v;

	view_look_at(api, node, raft, &v);
	pack_map(p);
	pack_kv_str(p, "name", node->name);
	pack_kv_u64(p, "id", node->node);
	pack_kv_str(p, "state", v.state);
	pack_kv_str(p, "role", v.role);
	pack_kv_str(p, "address", node->address);
	placement_pack_profile(api, node, p);
	pack_kv_bool(p, "leaving", node->leaving);
	pack_kv_str(p, "sleep", store_sleep_phase_name(node->sleep));
	pack_kv_bool(p, "leader", raft->leader == node->node);
	if (scope_is_member(api->caller)) { /* the load is that of all projects */
		pack_end(p);
		return;
	}
	pack_kv_u64(p, "vms", store_vms_on(api->store, node->node));
	pack_kv_u64(p, "memory_bytes", v.status.info.memory_bytes);
	pack_kv_u64(p, "memory_free_bytes", node_memory_free(api->node, node->node, v.status.info.memory_bytes));
	pack_kv_u64(p, "memory_foreign_bytes", v.status.info.foreign_bytes);
	pack_kv_u64(p, "cpus", v.status.info.cpus);
	pack_kv_str(p, "accel", v.status.info.accel);
	pack_kv_str(p, "best_cpu", v.status.info.cpu_level ? vm_cpu_name(v.status.info.cpu_level) : NULL);
	pack_kv_str(p, "version", v.status.info.version);
	pack_kv_str(p, "guard", store_node_is_witness(node) ? "none" : guard_of(&v.status));
	pack_kv_bool(p, "engine", v.status.info.has_engine);
	pack_kv_bool(p, "engine_unsound", v.status.info.engine_unsound);
	pack_version(p, "agent_version", v.status.info.agent_version);
	pack_version(p, "engine_version", v.status.info.engine_version);
	pack_version(p, "guard_version", v.status.info.guard_version);
	pack_kv_u64(p, "disk_free_bytes", v.status.info.disk_free);
	pack_kv_u64(p, "disk_room_bytes", v.status.info.disk_room);
	pack_kv_u64(p, "disk_promised_bytes", v.status.promised);
	pack_kv_u64(p, "applied", v.status.info.applied);
	pack_standing(api, p, node->node);
	if (store_node_is_witness(node) && leads(api) && v.status.info.wall) {
		pack_kv_u64(p, "time_us", clock_wall() + (uint64_t)v.status.ahead);
		pack_kv_bool(p, "leased_address", v.status.info.has_leased_address);
	}
	pack_key(p, "silent_us");
	if (v.status.silent == USEC_INFINITY)
		pack_nil(p);
	else
		pack_u64(p, v.status.silent);
	pack_key(p, "problems");
	pack_array(p);
	if (!store_node_is_off(node))
		pack_node_problems(api, p, node->name, &v);
	pack_unreliable(api, p, node->node);
	pack_end(p);
	pack_end(p);
}

static void pack_node_list(struct api *api, struct pack *p)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	pack_key(p, "nodes");
	pack_array(p);
	for (size_t i = 0; i < n; i++)
		pack_node(api, p, &nodes[i], &raft);
	pack_end(p);
	free(nodes);
}

void view_nodes(struct api *api, struct pack *p)
{
	pack_map(p);
	pack_node_list(api, p);
	pack_end(p);
}

static void pack_drain_blocker(void *ctx, const char *vm, const char *reason)
{
	pack_map(ctx);
	pack_kv_str(ctx, "vm", vm);
	pack_kv_str(ctx, "reason", reason);
	pack_end(ctx);
}

bool view_node(struct api *api, struct pack *p, const char *name)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_nodes(api->store, nodes, NODES_MAX), i = 0;
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	while (i < n && strcmp(nodes[i].name, name) != 0)
		i++;
	if (i < n) {
		pack_map(p);
		pack_key(p, "node");
		pack_node(api, p, &nodes[i], &raft);
		if (leads(api)) {
			pack_key(p, "drain_blockers");
			pack_array(p);
			node_drain_blockers(api->node, nodes[i].node, pack_drain_blocker, p);
			pack_end(p);
			departure_pack(api, &nodes[i], p);
		}
		pack_end(p);
	}
	free(nodes);
	return i < n;
}

/* ---- VMs ---- */

/* Everything that pack_vm() shows and that does not come from the store must be here: lists are cached by it. */
struct vm_live {
	char state[16], waits[REASON_BYTES_MAX], restart[REASON_BYTES_MAX];
	bool is_settled, is_stranded;
	const char *guest, *migration; /* constants */
	uint32_t percent;
};

static void look_at_vm(struct api *api, const struct store_vm *vm, struct vm_live *ret)
{
	memset(ret, 0, sizeof *ret);
	node_vm_status(api->node, vm, ret->state, ret->waits);
	if (strcmp(ret->state, "running") == 0)
		node_wait(api->node, vm->owner, vm->spec.name, ret->restart);
	else if (strcmp(ret->state, "frozen") == 0 && !ret->waits[0])
		(void)snprintf(ret->waits, sizeof ret->waits, "its node's lease has expired (kedge status)");
	if (strcmp(ret->state, "running") == 0 && !ret->waits[0] && !vm->deleting)
		node_vm_network_fault(api->node, vm->spec.name, ret->waits);
	ret->guest = guest_state_code(observations_judge(api, vm).state);
	ret->is_settled = routine_vm_is_settled(vm, ret->state, ret->waits);
	ret->is_stranded = strcmp(ret->state, "waiting") == 0 && node_vm_is_stranded(api->node, vm->spec.name);
	ret->migration = node_migration_status(api->node, vm, &ret->percent);
}

void view_vm_live(struct api *api, const char *name, struct buf *ret)
{
	const struct store_vm *vm = node_find_vm(api->node, name);
	struct vm_live live;

	if (!vm)
		return;
	look_at_vm(api, vm, &live);
	buf_append(ret, &live, sizeof live);
	attachments_add_live(api, vm, ret);
}

static void pack_reason(struct pack *p, const struct store_vm *vm, const struct vm_live *live)
{
	const char *waits = live->waits;

	pack_kv_str(p, "reason", waits[0] ? waits : vm->deleting ? "being deleted" : vm->reason);
	if (vm->spec.run && !vm->owner)
		pack_kv_str(p, "reason_code", "unplaced");
	else if (live->is_stranded)
		pack_kv_str(p, "reason_code", "fenced");
	pack_kv_bool(p, "program_ended",
		     !waits[0] && !vm->deleting && strncmp(vm->reason, REASON_PROGRAM, strlen(REASON_PROGRAM)) == 0);
}

/* How much is shown of a VM. */
enum detail { WITHOUT_DEFINITION, AS_LISTED, IN_FULL };

static void pack_row_definition(struct pack *p, const struct store_vm *vm)
{
	pack_kv_str(p, "kernel", vm->spec.kernel);
	pack_kv_str(p, "initrd", vm->spec.initrd);
	pack_kv_str(p, "kernel_digest", vm->kernel_digest[0] ? vm->kernel_digest : NULL);
	pack_kv_str(p, "initrd_digest", vm->initrd_digest[0] ? vm->initrd_digest : NULL);
	pack_kv_str(p, "cmdline", vm->spec.cmdline);
	pack_kv_u64(p, "priority", vm->spec.priority);
	pack_kv_str(p, "uuid", vm->spec.uuid);
	pack_kv_str(p, "mac", vm->mac);
}

static void pack_vm(struct api *api, struct pack *p, const struct store_vm *vm, enum detail detail)
{
	bool is_detailed = detail == IN_FULL;
	char answers[REASON_BYTES_MAX], since[32];
	struct store_node room;
	struct vm_live live;

	look_at_vm(api, vm, &live);
	clock_format(vm->since, since, sizeof since);
	pack_map(p);
	pack_kv_str(p, "name", vm->spec.name);
	scope_pack_project(api, "vm", vm->spec.name, p);
	pack_kv_str(p, "want", vm->spec.run ? "running" : "stopped");
	pack_kv_str(p, "state", live.state);
	pack_kv_str(p, "guest", live.guest);
	pack_kv_str(p, "node", node_name(api, vm->owner, &room));
	if (is_detailed)
		attachments_pack(api, vm, p);
	pack_reason(p, vm, &live);
	pack_kv_bool(p, "settled", live.is_settled);
	pack_kv_bool(p, "deleting", vm->deleting);
	if (store_is_isolated(api->store, vm->spec.name))
		pack_kv_bool(p, "isolated", true);
	pack_kv_u64(p, "generation", vm->gen);
	pack_kv_u64(p, "vcpus", vm->spec.vcpus);
	pack_kv_u64(p, "memory_bytes", vm->spec.memory_bytes);
	if (detail != WITHOUT_DEFINITION)
		pack_row_definition(p, vm);
	if (is_detailed) {
		vm_nics_pack_macs(api, vm->spec.name, p);
		shutdown_pack(api, vm, p);
		declared_pack(api, vm, p);
	}
	store_vm_answers(api->store, vm, answers);
	pack_kv_str(p, "answers_at", answers[0] ? answers : NULL);
	pack_kv_str(p, "since", since);
	if (is_detailed)
		observations_pack(api, vm, p);
	pack_kv_u64(p, "fails", vm->fails);
	pack_kv_str(p, "next_start", live.restart[0] ? live.restart : NULL);
	pack_key(p, "migration");
	migration_pack(api, vm, p);
	if (detail != WITHOUT_DEFINITION)
		spec_show_vm(api, vm, p);
	pack_end(p);
}

static bool pack_vm_list(struct api *api, struct listing *l, enum detail detail)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	if (l->next == 0) {
		pack_key(&l->p, "vms");
		pack_array(&l->p);
	}
	while (l->next < n) {
		const struct store_vm *vm = &vms[l->next++];

		if (!vm->is_export && scope_shows(api, api->caller, "vm", vm->spec.name))
			pack_vm(api, &l->p, vm, detail);
		else if (scope_has_console(api, api->caller, vm->spec.name))
			pack_vm(api, &l->p, vm, WITHOUT_DEFINITION);
		if (clock_boottime() >= l->until)
			return false;
	}
	l->next = 0;
	pack_end(&l->p);
	return true;
}

bool view_vms(struct api *api, struct listing *l)
{
	if (l->next == 0)
		pack_map(&l->p);
	if (!pack_vm_list(api, l, AS_LISTED))
		return false;
	pack_end(&l->p);
	return true;
}

static void pack_detaching(struct api *api, struct pack *p, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *volumes = node_detaching(api->node, vm, &n);

	if (n == 0)
		return;
	pack_key(p, "detaching");
	pack_array(p);
	for (size_t i = 0; i < n; i++)
		pack_str(p, volumes[i].name);
	pack_end(p);
}

bool view_vm(struct api *api, struct pack *p, const char *name)
{
	struct store_vm vm;

	if (!store_vm(api->store, name, &vm) || vm.is_export)
		return false;
	pack_map(p);
	pack_key(p, "vm");
	pack_vm(api, p, &vm, IN_FULL);
	pack_detaching(api, p, &vm);
	pack_end(p);
	return true;
}

/* ---- all ---- */

static void pack_cluster(struct api *api, struct pack *p, bool quorum)
{
	struct consensus_view raft;
	struct store_cluster cluster;
	struct store_node room;

	consensus_view(api->consensus, &raft);
	store_cluster(api->store, &cluster);
	pack_kv_str(p, "cluster", cluster.name);
	pack_kv_str(p, "id", api->cluster);
	pack_kv_u64(p, "term", raft.term);
	pack_kv_str(p, "leader", quorum ? node_name(api, raft.leader, &room) : NULL);
	pack_kv_bool(p, "quorum", quorum);
	pack_kv_bool(p, "removed", api->vitals.is_removed);
	pack_node_list(api, p);
}

/* The nodes that are not known to support the next level, while this one does. */
static void pack_awaited(struct api *api, struct pack *p, bool is_waiting)
{
	struct store_node nodes[NODES_MAX];
	uint32_t level = store_level(api->store);
	size_t n = is_waiting && level < CLUSTER_LEVEL ? store_nodes(api->store, nodes, NODES_MAX) : 0;

	pack_key(p, "level_waits_for");
	pack_array(p);
	for (size_t i = 0; i < n; i++)
		if (nodes[i].node != api->self &&
		    (!net_peer_is_up(api->net, nodes[i].node) || net_peer_level(api->net, nodes[i].node) <= level))
			pack_str(p, nodes[i].name);
	pack_end(p);
}

static void pack_own_state(struct api *api, struct pack *p, bool is_local)
{
	usec_t rises = api->level_rises_at(api->ctx);
	bool is_member = scope_is_member(api->caller);
	char time[32];

	pack_kv_str(p, "node", api->name);
	pack_kv_u64(p, "applied", store_applied(api->store));
	if (!is_member)
		pack_kv_u64(p, "hash", store_hash(api->store));
	pack_kv_u64(p, "level", store_level(api->store));
	pack_kv_str(p, "timing", api->timing->profile);
	if (rises)
		clock_format(rises, time, sizeof time);
	pack_kv_str(p, "level_rises", rises ? time : NULL);
	pack_awaited(api, p, !rises && !is_member);
	if (!is_member)
		site_pack_power(api, p);
	pack_kv_bool(p, "stale", is_local);
}

static void pack_empty_list(struct pack *p, const char *key)
{
	pack_key(p, key);
	pack_array(p);
	pack_end(p);
}

bool view_status(struct api *api, struct listing *l, bool is_local, bool quorum, bool is_brief)
{
	enum { CLUSTER, VMS, VOLUMES, TROUBLES, REST };
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	quorum = quorum && raft.leader != 0;
	if (l->part == CLUSTER) {
		pack_map(&l->p);
		pack_cluster(api, &l->p, quorum);
		l->part = VMS;
	}
	if (l->part == VMS && store_awaits_level(api->store)) { /* tables may be missing */
		pack_empty_list(&l->p, "vms");
		pack_empty_list(&l->p, "volumes");
		l->part = TROUBLES;
	}
	if (l->part == VMS) {
		if (!pack_vm_list(api, l, is_brief ? WITHOUT_DEFINITION : AS_LISTED))
			return false;
		l->part = VOLUMES;
	}
	if (l->part == VOLUMES) {
		if (!view_volume_list(api, l))
			return false;
		l->part = TROUBLES;
	}
	if (l->part == TROUBLES) {
		troubles_pack(api, &l->p, quorum);
		l->part = REST;
		if (clock_boottime() >= l->until)
			return false;
	}
	pack_own_state(api, &l->p, is_local);
	pack_end(&l->p);
	return true;
}
