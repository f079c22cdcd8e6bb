/* SPDX-License-Identifier: Apache-2.0
 * The methods and the view of live migrations. */
#include "agent/api/vms/migration.h"

#include "agent/api/objects/effects.h"
#include "agent/api/objects/controller.h"
#include "agent/api/vms/home.h"
#include "proto/resource/resource.h"
#include "agent/api/objects/views.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct param params_move[] = {
	{"name", PARAM_STRING, "the VM's name", .required = true},
	{"to", PARAM_STRING, .help = "the target node; by default, the best one"},
	{"deadline_sec", PARAM_INTEGER, .help = "the time limit of the memory copy in seconds; 600 by default"},
	{0},
};

static const struct store_vm *find_vm(struct api *api, const struct msgpack_object *params, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	const struct store_vm *vm;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	vm = node_find_vm(api->node, name);
	if (vm && !vm->is_export)
		return vm;
	(void)err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found", name);
	return NULL;
}

static node_id_t find_target(struct api *api, const struct store_vm *vm, struct node_migration_wish wish,
			     char ret_reason[ANSWER_BYTES_MAX])
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);

	spec_of_vm(api->store, vm->spec.name, spec);
	wish.is_baseline = vm_cpu_level(spec->cpu) > 0;
	free(spec);
	return node_migration_target(api->node, vm, &wish, ret_reason);
}

/* Returns the target, or 0 and the reason. */
static node_id_t plan(struct api *api, const struct store_vm *vm, struct node_migration_wish wish,
		      char ret_reason[ANSWER_BYTES_MAX])
{
	char state[16], waits[REASON_BYTES_MAX];
	size_t n_detaching;
	const struct store_volume *detaching = node_detaching(api->node, vm, &n_detaching);

	node_vm_status(api->node, vm, state, waits);
	if (node_holds_vms(api->node))
		(void)snprintf(ret_reason, ANSWER_BYTES_MAX, "a site shutdown is in effect (kedge site power-status)");
	else if (migration_is_active(&vm->migration))
		(void)snprintf(ret_reason, ANSWER_BYTES_MAX, "it is already being moved (kedge vm show %s)",
			       vm->spec.name);
	else if (strcmp(state, "running") != 0)
		(void)snprintf(ret_reason, ANSWER_BYTES_MAX, "it is %s; only a running VM can be migrated", state);
	else if (node_vm_device(api->node, vm->spec.name))
		(void)snprintf(ret_reason, ANSWER_BYTES_MAX,
			       "its passthrough device '%s' prevents live migration; a drain restarts it elsewhere",
			       node_vm_device(api->node, vm->spec.name));
	else if (n_detaching > 0)
		(void)snprintf(ret_reason, ANSWER_BYTES_MAX, "its guest has not released the removed disk %s yet",
			       detaching->name);
	else
		return find_target(api, vm, wish, ret_reason);
	return 0;
}

static void begin(const struct store_vm *vm, struct command_migration_begin body, struct change *c)
{
	memcpy(body.vm, vm->spec.name, sizeof body.vm);
	body.gen = vm->gen;
	change_add(c, &command_migration_begin_type, &body);
}

int method_vm_move(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct store_vm *vm = find_vm(api, params, e);
	uint64_t seconds = 0;
	char to[NAME_BYTES_MAX] = "", reason[ANSWER_BYTES_MAX];
	struct node_migration_wish wish = {0};
	struct store_node node;
	node_id_t target;

	if (!vm)
		return e->code;
	if (unpack_key(params, "deadline_sec") && (!unpack_u64(unpack_key(params, "deadline_sec"), &seconds) ||
						   seconds < 1 || seconds > MIGRATION_TIME_LIMIT_MAX / USEC_PER_SEC))
		return err_set(e, PROTO_E_INVALID, "the deadline must be from 1 s to 24 h");
	(void)unpack_str(unpack_key(params, "to"), to, sizeof to);
	wish.to = method_find_node(api, to);
	if (unpack_key(params, "to") && wish.to == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", to);
	target = plan(api, vm, wish, reason);
	if (target == 0 && !controller_is_informed(api))
		return err_set(e, PROTO_E_NO_LEADER, "the leader has just changed; repeat the request");
	if (target == 0)
		return err_set(e, PROTO_E_CONFLICT, "cannot move VM '%s': %s", vm->spec.name, reason);
	begin(vm, (struct command_migration_begin){.target = target, .time_limit = seconds * USEC_PER_SEC}, c);
	if (home_of(api->store, vm).node != target) /* a return that fails is tried again */
		home_forget(api, vm->spec.name, c);
	if (store_node(api->store, target, &node))
		effect_add(c->effects, EFFECT_MOVE, "vm", vm->spec.name, "is migrated live to %s", node.name);
	return 0;
}

int method_vm_cancel_move(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct store_vm *vm = find_vm(api, params, e);
	struct command_migration_update body = {.state = MIGRATION_FAILED};

	if (!vm)
		return e->code;
	if (!migration_is_pending(&vm->migration))
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' is not being moved", vm->spec.name);
	memcpy(body.vm, vm->spec.name, sizeof body.vm);
	body.id = vm->migration.id;
	(void)snprintf(body.reason, sizeof body.reason, "cancelled by %.100s", api->caller->name);
	change_add(c, &command_migration_update_type, &body);
	return 0;
}

/* A drain copies no disks: that could take hours, and would outlast the maintenance. */
static const struct node_migration_wish for_drain = {.needs_replicas = true};

bool migration_can_evacuate(struct api *api, const struct store_vm *vm, char ret_reason[ANSWER_BYTES_MAX])
{
	return migration_is_active(&vm->migration) || plan(api, vm, for_drain, ret_reason) != 0;
}

/* Could a refusal pass within seconds? Not if each other node is draining, down or without the VM's disks. */
static bool may_find_target(struct api *api, const struct store_vm *vm)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX), n_disks;
	const struct store_volume *disks = node_guest_disks(api->node, vm, &n_disks);

	for (size_t i = 0; i < n && !node_vm_device(api->node, vm->spec.name); i++) {
		struct node_peer_status s;
		bool may;

		node_peer_status(api->node, nodes[i].node, &s);
		may = nodes[i].node != vm->owner && s.silent < api->timing->takeover &&
		      (!s.heard || (!s.info.draining && s.info.memory_bytes));
		for (size_t k = 0; k < n_disks && may; k++)
			may = disks[k].is_claim || store_volume_on(&disks[k], nodes[i].node);
		if (may)
			return true;
	}
	return false;
}

/* PROTO_E_CONFLICT is worth another request, and PROTO_E_INVALID is not. */
int method_vm_evacuate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct store_vm *vm = find_vm(api, params, e);
	char reason[ANSWER_BYTES_MAX];
	uint64_t gen = 0;
	struct node_peer_status owner;
	node_id_t target;

	if (!vm)
		return e->code;
	(void)unpack_u64(unpack_key(params, "gen"), &gen);
	if (vm->gen != gen || migration_is_active(&vm->migration))
		return 0;
	target = plan(api, vm, for_drain, reason);
	if (target == 0)
		return err_set(e, may_find_target(api, vm) ? PROTO_E_CONFLICT : PROTO_E_INVALID, "%s", reason);
	node_peer_status(api->node, vm->owner, &owner);
	begin(vm,
	      (struct command_migration_begin){.target = target,
					       .is_drain = owner.info.draining || !owner.info.disk_fails},
	      c);
	if (owner.info.draining)
		home_remember(api, vm, c);
	return 0;
}

struct migration_row {
	const struct store_migration *stored;
	struct store_node rooms[2];
	const char *from, *to, *state;
	uint32_t percent;
	bool is_done, has_ended;
	uint64_t pause_ms, duration_ms;
};

#define S struct migration_row
static const struct result_key migration_keys[] = {
	{"id", RESULT_INTEGER, VIA(stored, id)},
	{"from", RESULT_STRING | OR_NULL, FROM(from)},
	{"to", RESULT_STRING | OR_NULL, FROM(to)},
	{"state", RESULT_STRING, FROM(state), .values = "syncing|queued|copying|switching|done|failed"},
	{"percent", RESULT_INTEGER, FROM(percent), .help = "of the replicas while syncing, and then of the memory"},
	{"reason", RESULT_STRING | OR_NULL, VIA(stored, reason)},
	{"pause_ms", RESULT_INTEGER, FROM(pause_ms), KNOWN(is_done)},
	{"duration_ms", RESULT_INTEGER, FROM(duration_ms), KNOWN(has_ended)},
	{0},
};
#undef S
const struct result migration_result = {"Migration", migration_keys};

/* False: @vm has never migrated. */
static bool describe_migration(struct api *api, const struct store_vm *vm, struct migration_row *r)
{
	const struct store_migration *m = r->stored = &vm->migration;

	r->state = node_migration_status(api->node, vm, &r->percent);
	if (!r->state)
		return false;
	r->from = view_node_name(api, m->source, &r->rooms[0]);
	r->to = view_node_name(api, m->target, &r->rooms[1]);
	r->is_done = m->state == MIGRATION_DONE;
	r->has_ended = m->ended >= m->started;
	r->pause_ms = m->pause / USEC_PER_MS;
	r->duration_ms = (m->ended - m->started) / USEC_PER_MS;
	return true;
}

void migration_put(const void *row, struct result_out *out)
{
	const struct shown_vm *s = row;
	struct migration_row r;

	if (describe_migration(s->api, s->vm, &r))
		result_put_row(out, &r);
}

int method_vm_moving(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct migration_row row;
	struct store_vm vm;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (!store_vm(api->store, name, &vm))
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found", name);
	if (describe_migration(api, &vm, &row))
		result_pack(out, &migration_result, &row);
	else
		pack_nil(out);
	return 0;
}
