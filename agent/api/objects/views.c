/* SPDX-License-Identifier: Apache-2.0
 * What is shown of the cluster, in the words of docs/internals/wire.md. On the leader from what the nodes told it;
 * elsewhere from the applied state and the own links. */
#include "agent/api/objects/views.h"

#include "agent/api/vms/attachments.h"
#include "agent/api/apply/declared_volumes.h"
#include "agent/api/requests/methods.h"
#include "agent/api/vms/migration.h"
#include "agent/api/objects/observations.h"
#include "agent/api/cluster/power.h"
#include "agent/api/alerts/routine.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/rescue.h"
#include "agent/api/vms/shutdown.h"
#include "store/volumes/volume_tuning.h"
#include "agent/api/apply/spec.h"
#include "agent/api/alerts/troubles.h"
#include "agent/api/objects/vm_nics.h"
#include "agent/node/shutdown.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- VMs ---- */

/* Everything that VmStatus shows and that does not come from the store must be here: lists are cached by it. */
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

/* How much is shown of a VM. */
enum detail { WITHOUT_DEFINITION, WITH_BLANK_DEFINITION, AS_LISTED, IN_FULL };

struct vm_row {
	struct shown_vm shown;
	const struct store_vm *vm;
	struct vm_live live;
	struct store_node room;
	char project[NAME_BYTES_MAX], answers[REASON_BYTES_MAX];
	const char *want, *node, *reason, *reason_code;
	bool has_definition, has_blank_definition, is_detailed, has_program_ended, is_isolated;
};

#define S struct store_vm
static const struct result_key definition_keys[] = {
	{"kernel", RESULT_STRING, FROM(spec.kernel)},
	{"initrd", RESULT_STRING, FROM(spec.initrd)},
	{"kernel_digest", RESULT_STRING | OR_NULL, FROM(kernel_digest)},
	{"initrd_digest", RESULT_STRING | OR_NULL, FROM(initrd_digest)},
	{"cmdline", RESULT_STRING, FROM(spec.cmdline)},
	{"priority", RESULT_INTEGER, FROM(spec.priority)},
	{"uuid", RESULT_STRING, FROM(spec.uuid)},
	{"mac", RESULT_STRING, FROM(mac), .help = "of the first NIC"},
	{0},
};
#undef S
static const struct result definition_result = {"VmDefinition", definition_keys};

/* Only a client that asks for a brief status gets no definition, so these keys are not optional. */
static void put_serials(const void *row, struct result_out *out)
{
	const struct shown_vm *s = row;
	struct disk_name names[VM_DISKS_MAX];
	size_t n;
	const struct store_volume *disks = node_disks(s->api->node, s->vm, &n);

	n = store_guest_serials(s->api->store, disks, n, names);
	for (size_t i = 0; i < n; i++)
		result_put_text(out, names[i].serial);
}

static void put_definition(const void *row, struct result_out *out)
{
	static struct store_vm blank; /* not const, which would store its zeroes in the program */
	const struct vm_row *r = row;

	if (r->has_definition || r->has_blank_definition)
		result_put_row(out, r->has_definition ? r->vm : &blank);
}

static void put_fields(const void *row, struct result_out *out)
{
	const struct vm_row *r = row;

	if (r->has_definition || r->has_blank_definition)
		spec_put_vm(r->shown.api, r->has_definition ? r->vm : nullptr, out);
}

#define S struct vm_row
static const struct result_key vm_status_keys[] = {
	{"name", RESULT_STRING, VIA(vm, spec.name), COLUMN(1, "VM")},
	{"project", RESULT_STRING | OR_NULL, FROM(project)},
	{"want", RESULT_STRING, FROM(want), .values = "running|stopped", COLUMN(2, "WANT")},
	{"state", RESULT_STRING, FROM(live.state), .values = "stopped|starting|running|frozen|stopping|waiting|unknown",
	 COLUMN(3, "STATE")},
	{"guest", RESULT_STRING, FROM(live.guest), .values = "stopped|down|unknown|booting|not-responding|up",
	 .help = "the state of the system inside"},
	{"node", RESULT_STRING | OR_NULL, FROM(node), COLUMN(4, "NODE")},
	{"attachments", RESULT_OBJECT | AS_LIST | OR_ABSENT, .put = attachments_put, WHEN(is_detailed),
	 .of = &vm_attachment_result, .help = "not in lists"},
	{"reason", RESULT_STRING, FROM(reason), COLUMN(8, "REASON", COLUMN_OWN),
	 .help = "what it waits for, or its last event"},
	{"reason_code", RESULT_STRING | OR_ABSENT, FROM(reason_code),
	 .help = "`unplaced`: it should run, but has no node and no guest; `fenced`: it is frozen or off, and cannot "
		 "fail over"},
	{"program_ended", RESULT_BOOLEAN, FROM(has_program_ended),
	 .help = "`reason` describes how a container's program ended"},
	{"settled", RESULT_BOOLEAN, FROM(live.is_settled),
	 .help = "it runs and has not crashed recently, so `reason` is past"},
	{"deleting", RESULT_BOOLEAN, VIA(vm, deleting), .help = "it disappears once it has stopped"},
	{"isolated", RESULT_BOOLEAN | OR_ABSENT, FROM(is_isolated)},
	{"generation", RESULT_INTEGER, VIA(vm, gen)},
	{"vcpus", RESULT_INTEGER, VIA(vm, spec.vcpus), COLUMN(5, "VCPUS")},
	{"memory_bytes", RESULT_INTEGER, VIA(vm, spec.memory_bytes), COLUMN(6, "MEMORY", COLUMN_SIZE)},
	{"", RESULT_KEYS, .put = put_definition, .of = &definition_result},
	{"macs", RESULT_STRING | AS_LIST, .put = vm_nics_put_macs, WHEN(is_detailed),
	 .help = "of all NICs; not in lists"},
	{"disk_serials", RESULT_STRING | AS_LIST | MAY_LACK, .put = put_serials, WHEN(is_detailed),
	 .help = "of its disks, as the guest sees them; not in lists"},
	{"", RESULT_KEYS, .put = shutdown_put, WHEN(is_detailed), .of = &shutdown_result},
	{"unmounted_volumes", RESULT_STRING | OR_ABSENT, .put = declared_put_unmounted, WHEN(is_detailed),
	 .help = "paths that a container's image declares, and that have no disk; not in lists"},
	{"answers_at", RESULT_STRING | OR_NULL, FROM(answers), COLUMN(7, "ADDRESS"), .help = "the guest's IP address"},
	{"since", RESULT_TIME, VIA(vm, since)},
	{"", RESULT_KEYS, .put = observations_put_boot, WHEN(is_detailed), .of = &guest_boot_result},
	{"boot_image", RESULT_STRING | OR_ABSENT, .put = rescue_put_image, WHEN(is_detailed),
	 .help = "the ISO image from which it boots once; not in lists"},
	{"fails", RESULT_INTEGER, VIA(vm, fails), .help = "failures in a row"},
	{"next_start", RESULT_STRING | OR_NULL, FROM(live.restart), .help = "the changes that wait for the next start"},
	{"migration", RESULT_OBJECT | OR_NULL, .put = migration_put, .of = &migration_result,
	 .help = "the current or last live migration"},
	{"", RESULT_KEYS, .put = put_fields, .of = &spec_vm_result},
	{0},
};
#undef S
const struct result vm_status_result = {"VmStatus", vm_status_keys};

static void describe_vm(struct api *api, const struct store_vm *vm, enum detail detail, struct vm_row *r)
{
	*r = (struct vm_row){.shown = {api, vm},
			     .vm = vm,
			     .want = vm->spec.run ? "running" : "stopped",
			     .has_definition = detail >= AS_LISTED,
			     .has_blank_definition = detail == WITH_BLANK_DEFINITION,
			     .is_detailed = detail == IN_FULL,
			     .is_isolated = store_is_isolated(api->store, vm->spec.name)};
	look_at_vm(api, vm, &r->live);
	(void)store_project_of(api->store, "vm", vm->spec.name, r->project);
	store_vm_answers(api->store, vm, r->answers);
	r->node = view_node_name(api, vm->owner, &r->room);
	r->reason = r->live.waits[0] ? r->live.waits : vm->deleting ? "being deleted" : vm->reason;
	r->reason_code = vm->spec.run && !vm->owner ? "unplaced" : r->live.is_stranded ? "fenced" : nullptr;
	r->has_program_ended =
		r->reason == vm->reason && strncmp(vm->reason, REASON_PROGRAM, strlen(REASON_PROGRAM)) == 0;
}

static void pack_vm(struct api *api, struct pack *p, const struct store_vm *vm, enum detail detail)
{
	struct vm_row row;

	describe_vm(api, vm, detail, &row);
	result_pack(p, &vm_status_result, &row);
}

void view_vm_status(struct api *api, const char *name, struct pack *p)
{
	struct store_vm vm;

	CHECK(store_vm(api->store, name, &vm) && !vm.is_export);
	pack_vm(api, p, &vm, IN_FULL);
}

static bool pack_vm_items(struct api *api, struct listing *l, enum detail detail)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	while (l->next < n) {
		const struct store_vm *vm = &vms[l->next++];

		if (!vm->is_export && scope_shows(api, api->caller, "vm", vm->spec.name))
			pack_vm(api, &l->p, vm, detail);
		else if (scope_has_console(api, api->caller, vm->spec.name))
			pack_vm(api, &l->p, vm, WITH_BLANK_DEFINITION);
		if (clock_boottime() >= l->until)
			return false;
	}
	l->next = 0;
	return true;
}

static const struct result_key vm_list_keys[] = {
	{"vms", RESULT_OBJECT | AS_STREAM, .of = &vm_status_result},
	{0},
};
const struct result vm_list_result = {"VmStatusList", vm_list_keys};

bool view_vms(struct api *api, struct listing *l)
{
	if (l->position == 0)
		(void)result_pack_until(&l->p, &vm_list_result, nullptr, &l->position);
	return pack_vm_items(api, l, AS_LISTED) && result_pack_until(&l->p, &vm_list_result, nullptr, &l->position);
}

static void put_detaching(const void *row, struct result_out *out)
{
	const struct shown_vm *s = row;
	size_t n;
	const struct store_volume *volumes = node_detaching(s->api->node, s->vm, &n);

	for (size_t i = 0; i < n; i++)
		result_put_text(out, volumes[i].name);
}

static const struct result_key vm_details_keys[] = {
	{"vm", RESULT_OBJECT, .of = &vm_status_result},
	{"detaching", RESULT_STRING | AS_LIST | OR_ABSENT, .put = put_detaching,
	 .help = "removed disks that the guest has not released"},
	{0},
};
const struct result vm_details_result = {"VmDetails", vm_details_keys};

bool view_vm(struct api *api, struct pack *p, const char *name)
{
	struct store_vm vm;
	struct vm_row row;

	if (!store_vm(api->store, name, &vm) || vm.is_export)
		return false;
	describe_vm(api, &vm, IN_FULL, &row);
	result_pack(p, &vm_details_result, &row);
	return true;
}

/* ---- all ---- */

struct own_state {
	struct api *api;
	uint64_t applied, hash, level;
	const char *timing;
	usec_t level_rises;
	bool shows_all, is_local;
};

/* Puts the nodes that are not known to support the next level, while this one does. */
static void put_awaited(const void *row, struct result_out *out)
{
	const struct own_state *s = row;
	struct api *api = s->api;
	struct store_node nodes[NODES_MAX];
	size_t n = s->shows_all && !s->level_rises && s->level < CLUSTER_LEVEL
			   ? store_nodes(api->store, nodes, NODES_MAX)
			   : 0;

	for (size_t i = 0; i < n; i++)
		if (nodes[i].node != api->self &&
		    (!net_peer_is_up(api->net, nodes[i].node) || net_peer_level(api->net, nodes[i].node) <= s->level))
			result_put_text(out, nodes[i].name);
}

#define S struct own_state
static const struct result_key own_state_keys[] = {
	{"node", RESULT_STRING, VIA(api, name),
	 .help = "the responding node, whose state `applied`, `hash` and `stale` describe"},
	{"applied", RESULT_INTEGER, FROM(applied)},
	{"hash", RESULT_UINT64, FROM(hash), WHEN(shows_all), .help = "of its state"},
	{"level", RESULT_INTEGER, FROM(level), .help = "the cluster feature level"},
	{"timing", RESULT_STRING, FROM(timing)},
	{"level_rises", RESULT_TIME | OR_NULL, FROM(level_rises)},
	{"level_waits_for", RESULT_STRING | AS_LIST, .put = put_awaited, .help = "nodes"},
	{"", RESULT_KEYS, BEHIND(api), WHEN(shows_all), .of = &site_power_result},
	{"stale", RESULT_BOOLEAN, FROM(is_local)},
	{0},
};
#undef S
static const struct result own_state_result = {"OwnState", own_state_keys};

static void pack_own_state(struct api *api, struct pack *p, bool is_local)
{
	bool shows_all = !scope_is_member(api->caller);

	result_pack_keys(p, &own_state_result,
			 &(struct own_state){api, store_applied(api->store), shows_all ? store_hash(api->store) : 0,
					     store_level(api->store), api->timing->profile,
					     api->level_rises_at(api->ctx), shows_all, is_local});
}

struct cluster_row {
	struct api *api;
	struct store_cluster cluster;
	uint64_t term;
	const char *leader;
	bool has_quorum;
};

#define S struct cluster_row
static const struct result_key cluster_status_keys[] = {
	{"cluster", RESULT_STRING, FROM(cluster.name)},
	{"id", RESULT_STRING, VIA(api, cluster)},
	{"term", RESULT_INTEGER, FROM(term)},
	{"leader", RESULT_STRING | OR_NULL, FROM(leader)},
	{"quorum", RESULT_BOOLEAN, FROM(has_quorum)},
	{"removed", RESULT_BOOLEAN, VIA(api, vitals.is_removed), .help = "the responding node is no longer a member"},
	{"", RESULT_KEYS, BEHIND(api), .of = &node_list_result},
	{"vms", RESULT_OBJECT | AS_STREAM, .of = &vm_status_result},
	{"volumes", RESULT_OBJECT | AS_STREAM, .of = &volume_status_result},
	{"", RESULT_KEYS | AS_STREAM, .of = &troubles_result},
	{"", RESULT_KEYS | AS_STREAM, .of = &own_state_result},
	{0},
};
#undef S
const struct result cluster_status_result = {"ClusterStatus", cluster_status_keys};

static void begin_status(struct api *api, struct listing *l, const struct consensus_view *raft, bool quorum)
{
	struct cluster_row row = {.api = api, .term = raft->term, .has_quorum = quorum};
	struct store_node room;

	store_cluster(api->store, &row.cluster);
	row.leader = quorum ? view_node_name(api, raft->leader, &room) : nullptr;
	(void)result_pack_until(&l->p, &cluster_status_result, &row, &l->position);
}

/* Moves on to the next AS_STREAM key of the table, which is the next part. True: there is none. */
static bool end_part(struct listing *l)
{
	l->part++;
	return result_pack_until(&l->p, &cluster_status_result, nullptr, &l->position);
}

bool view_status(struct api *api, struct listing *l, bool is_local, bool quorum, bool is_brief)
{
	enum { VMS, VOLUMES, TROUBLES };
	bool has_tables = !store_awaits_level(api->store);
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	quorum = quorum && raft.leader != 0;
	if (l->position == 0)
		begin_status(api, l, &raft, quorum);
	if (l->part == VMS) {
		if (has_tables && !pack_vm_items(api, l, is_brief ? WITHOUT_DEFINITION : AS_LISTED))
			return false;
		(void)end_part(l);
	}
	if (l->part == VOLUMES) {
		if (has_tables && !view_volume_items(api, l))
			return false;
		(void)end_part(l);
	}
	if (l->part == TROUBLES) {
		troubles_pack(api, &l->p, quorum);
		(void)end_part(l);
		if (clock_boottime() >= l->until)
			return false;
	}
	pack_own_state(api, &l->p, is_local);
	CHECK(end_part(l));
	return true;
}
