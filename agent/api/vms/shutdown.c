/* SPDX-License-Identifier: Apache-2.0
 * Plans and shows the shutdowns of VMs. */
#include "agent/api/vms/shutdown.h"

#include "agent/node/shutdown.h"
#include "store/vms/shutdown.h"
#include "agent/api/objects/views.h"

int shutdown_plan_timeout(const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct msgpack_object *given = unpack_key(params, "shutdown_timeout_sec");
	const struct field *f = kind_field(&vm_kind, "shutdown-timeout");
	struct command_vm_shutdown body = {0};
	uint64_t seconds;

	if (!given || unpack_is_nil(given))
		return 0;
	(void)unpack_str(unpack_key(params, "name"), body.vm, sizeof body.vm);
	if (!unpack_u64(given, &seconds) || seconds == 0 || seconds > f->max / USEC_PER_SEC)
		return err_set(e, PROTO_E_INVALID, "vm '%s': the shutdown timeout must be from 1 s to 24 h", body.vm);
	body.timeout = seconds * USEC_PER_SEC;
	change_add(c, &command_vm_shutdown_type, &body);
	return 0;
}

struct fencing {
	const char *vm;
	bool is_stranded;
};

/* This loop's copy of the leases may be older than a thaw. */
static void look_at_lease_cb(void *core, void *arg)
{
	struct fencing *f = arg;

	f->is_stranded = node_vm_is_stranded(((struct api *)core)->node, f->vm);
}

int shutdown_check_fenced(struct api *api, const struct msgpack_object *params, const char *vm, struct err *e)
{
	const struct msgpack_object *given = unpack_key(params, "if_fenced");
	struct fencing f = {.vm = vm};
	bool is_required = false;

	if (given && !unpack_is_nil(given) && !unpack_bool(given, &is_required))
		return err_set(e, PROTO_E_INVALID, "VM '%s': if_fenced must be true or false", vm);
	if (!is_required || !node_find_vm(api->node, vm)) /* the store reports that */
		return 0;
	api_call_core(api, look_at_lease_cb, &f);
	if (f.is_stranded)
		return 0;
	return err_set(e, PROTO_E_CONFLICT, "VM '%s' is not fenced, or can fail over; it was not restarted", vm);
}

struct shutdown_row {
	bool is_stopping, was_forced;
	uint64_t timeout_sec;
};

#define S struct shutdown_row
static const struct result_key shutdown_keys[] = {
	{"shutdown_timeout_sec", RESULT_INTEGER, FROM(timeout_sec), WHEN(is_stopping),
	 .help = "while it shuts down; not in lists"},
	{"forced_off", RESULT_BOOLEAN | OR_ABSENT, FROM(was_forced),
	 .help = "its last shutdown timed out; not in lists"},
	{0},
};
#undef S
const struct result shutdown_result = {"VmShutdown", shutdown_keys};

void shutdown_put(const void *row, struct result_out *out)
{
	const struct shown_vm *s = row;
	struct shutdown_row r = {.is_stopping = s->vm->owner && (!s->vm->spec.run || s->vm->end_gen >= s->vm->gen)};

	if (r.is_stopping)
		r.timeout_sec = node_shutdown_timeout(s->api->node, s->vm->spec.name) / USEC_PER_SEC;
	else
		r.was_forced = store_vm_shutdown(s->api->store, s->vm->spec.name).was_forced;
	result_put_row(out, &r);
}
