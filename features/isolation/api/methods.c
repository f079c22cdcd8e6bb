/* SPDX-License-Identifier: Apache-2.0
 * The methods that begin, show, confirm and end an isolation. */
#include "features/isolation/api/isolation.h"

#include "agent/api/objects/effects.h"
#include "store/objects/owners.h"
#include "store/vms/condition.h"

#include <stdio.h>
#include <time.h>

static const struct store_vm *find_vm(struct api *api, const struct msgpack_object *params, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	const struct store_vm *vm =
		unpack_str(unpack_key(params, "name"), name, sizeof name) ? node_find_vm(api->node, name) : NULL;

	if (vm && !vm->is_export)
		return vm;
	(void)err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", name);
	return NULL;
}

static bool is_admin(struct api *api)
{
	return authorize(api->caller, VERB_ADMINISTER, "node", NULL);
}

static bool can_have_snapshot(struct api *api, const struct store_vm *vm)
{
	switch (store_vm_condition(api->store, vm)) {
	case VM_IS_ORDINARY:
	case VM_IS_ISOLATED:
	case VM_IS_RESTORING: /* it is taken when the restore ends */
		return true;
	case VM_IS_EXPORT:
	case VM_IS_DELETING:
	case VM_IS_ISOLATED_STANDBY:
	case VM_IS_TEST_COPY:
	case VM_IS_STANDBY:
		break;
	}
	return false;
}

static bool lacks_snapshot(struct api *api, const struct isolation *i)
{
	struct store_job job;

	return !i->snapshot[0] || (store_job(api->store, i->job, &job) && job.state > JOB_SUCCEEDED);
}

static void plan_snapshot(struct isolation *i)
{
	time_t seconds = (time_t)(clock_cluster() / USEC_PER_SEC);

	i->job[0] = '\0';
	(void)strftime(i->snapshot, sizeof i->snapshot, "isolated-%Y%m%d-%H%M%S", gmtime_r(&seconds, &(struct tm){0}));
}

/* A repetition only makes up for the snapshot, or lets an admin take the isolation over. */
static int isolate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct store_vm *vm = find_vm(api, params, e);
	struct command_resource_put put = {.project = PROJECT_DEFAULT};
	bool no_snapshot = false;
	struct buf status = {0};
	struct isolation i;
	size_t n_disks;

	if (!vm)
		return e->code;
	i = isolation_load(api, vm->spec.name);
	(void)unpack_bool(unpack_key(params, "no_snapshot"), &no_snapshot);
	(void)node_disks(api->node, vm, &n_disks);
	if (n_disks > 0 && !no_snapshot && can_have_snapshot(api, vm) && lacks_snapshot(api, &i))
		plan_snapshot(&i);
	put.key = resource_key(ISOLATION_KIND, vm->spec.name);
	if (i.since && (i.needs_admin || !is_admin(api))) {
		controller_add_status(api, c, &put.key, &isolation_type, &i);
		return 0;
	}
	if (!i.since)
		effect_add(c->effects, EFFECT_STOP, "vm", vm->spec.name,
			   "loses its network traffic, and keeps running");
	i.since = i.since ? i.since : clock_cluster();
	i.needs_admin = is_admin(api);
	text_fit(i.by, sizeof i.by, api->caller->name);
	store_status_pack(&isolation_type, &i, &status);
	change_add(c, &command_resource_put_type, &put);
	change_add(c, &command_resource_own_type,
		   &(struct command_resource_own){put.key, .status = {status.data, status.len}});
	buf_free(&status);
	return 0;
}

static int reconnect(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct store_vm *vm = find_vm(api, params, e);
	struct isolation i;

	if (!vm)
		return e->code;
	i = isolation_load(api, vm->spec.name);
	if (i.needs_admin && !is_admin(api))
		return err_set(e, PROTO_E_DENIED, "an admin has isolated VM '%s', so only an admin can reconnect it",
			       vm->spec.name);
	if (i.since)
		change_add(c, &command_resource_delete_type,
			   &(struct command_resource_delete){resource_key(ISOLATION_KIND, vm->spec.name)});
	return 0;
}

struct isolation_row {
	const char *name;
	struct isolation isolation;
	bool is_in_effect, awaits_restore, has_passthrough;
};

#define S struct isolation_row
static const struct result_key isolation_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"isolated", RESULT_BOOLEAN, FROM(isolation.since)},
	{"in_effect", RESULT_BOOLEAN, FROM(is_in_effect)},
	{"since", RESULT_TIME | OR_NULL, FROM(isolation.since)},
	{"by", RESULT_STRING, FROM(isolation.by), KNOWN(isolation.since)},
	{"snapshot", RESULT_STRING | OR_NULL, FROM(isolation.snapshot)},
	{"job", RESULT_STRING | OR_NULL, FROM(isolation.job), .help = "that takes the snapshot"},
	{"awaits_restore", RESULT_BOOLEAN, FROM(awaits_restore)},
	{"has_passthrough", RESULT_BOOLEAN, FROM(has_passthrough)},
	{0},
};
#undef S
static const struct result isolation_result = {"IsolationDetails", isolation_keys};

static int show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const struct store_vm *vm = find_vm(api, params, e);
	struct isolation_row row;
	struct vm_spec spec;

	if (!vm)
		return e->code;
	row.name = vm->spec.name;
	row.isolation = isolation_load(api, row.name);
	row.is_in_effect = isolation_is_in_effect(api, row.name);
	row.awaits_restore = isolation_awaits_restore(api, row.name, &row.isolation);
	spec_of_vm(api->store, row.name, &spec);
	row.has_passthrough = spec.n_passthrough > 0;
	result_pack(out, &isolation_result, &row);
	return 0;
}

/* `since` tells a later isolation of the same guest apart. */
static int confirm(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct store_vm *vm = find_vm(api, params, e);
	struct resource_key key;
	struct isolation i;
	uint64_t since;

	if (!vm)
		return e->code;
	key = resource_key(ISOLATION_KIND, vm->spec.name);
	i = isolation_load(api, key.name);
	if (i.since && unpack_u64(unpack_key(params, "since"), &since) && since == i.since &&
	    unpack_u64(unpack_key(params, "gen"), &i.confirmed) && i.confirmed == vm->gen)
		controller_add_status(api, c, &key, &isolation_type, &i);
	return 0;
}

static const struct param params_isolate[] = {
	{"name", PARAM_STRING, "the VM", .required = true},
	{"no_snapshot", PARAM_BOOLEAN, .help = "do not take a snapshot"},
	{0},
};

#define NAMED .is_strict = true, .scope = SCOPE_NAMED
const struct method isolation_methods[] = {
	{"vm.isolate", METHOD_DERIVED, VERB_OPERATE, "vm", params_isolate, NAMED, .change = isolate,
	 .summary = "Cut the VM's network traffic and take a snapshot"},
	{"vm.reconnect", METHOD_DERIVED, VERB_OPERATE, "vm", params_name, NAMED, .change = reconnect,
	 .summary = "End the VM's isolation"},
	{"vm.isolation", METHOD_READ, VERB_READ, "vm", params_name, NAMED, .read = show, .result = &isolation_result,
	 .summary = "Read whether the VM's isolation is in effect"},
	{"isolation.confirm", METHOD_DERIVED, VERB_REPORT, "vm", .is_internal = true, .change = confirm},
	{0},
};
