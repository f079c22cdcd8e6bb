/* SPDX-License-Identifier: Apache-2.0
 * Dates the nodes' observations of their guests, and shows a guest's state and its last boot. */
#include "agent/api/objects/observations.h"

#include "store/history/interruptions.h"
#include "agent/api/objects/views.h"

/* A request may have waited for a leader, and the sender's clock may be wrong. */
static usec_t time_of_sending(struct api *api, const struct msgpack_object *params)
{
	struct node_peer_status status = {0};
	char name[NAME_BYTES_MAX] = "";
	usec_t now = clock_cluster(), sent = 0;
	node_id_t node;

	(void)unpack_str(unpack_key(params, "node"), name, sizeof name);
	node = method_find_node(api, name);
	if (node)
		node_peer_status(api->node, node, &status);
	if (!status.info.wall || !unpack_u64(unpack_key(params, "wall"), &sent))
		return now;
	sent -= (usec_t)status.ahead;
	return now - sent < 60 * USEC_PER_SEC ? sent : now;
}

/* In the request, the time of an observation is its age. */
int method_vm_observed(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	usec_t sent = time_of_sending(api, params);
	struct command_vm_observed body;
	const uint8_t *p;
	size_t n, used;

	if (!unpack_bin(unpack_key(params, "observations"), &p, &n))
		return err_set(e, PROTO_E_INVALID, "the request needs observations");
	for (; n > 0; p += used, n -= used) {
		if (message_decode(&command_vm_observed_type, p, n, &body, &used) < 0)
			return err_set(e, PROTO_E_INVALID, "an observation is malformed");
		body.at = body.at ? time_between(body.at, sent) : 0;
		change_add(c, &command_vm_observed_type, &body);
	}
	return 0;
}

/* Without one, no interruption is recorded. */
static bool has_leader(struct api *api)
{
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	return raft.leader != 0;
}

/* A check that was removed gives no further sign. */
static bool gives_signs(struct api *api, const struct store_vm *vm, unsigned signs)
{
	struct health_check check;

	if (signs != SIGN_CHECK)
		return signs != 0;
	health_check_of(api->store, vm->spec.name, &check);
	return check.type != HEALTH_NONE;
}

/* A container's image may have a check, whose times the node does not know. */
static usec_t boot_time_of(struct api *api, const struct store_vm *vm)
{
	struct health_check check;

	health_check_of(api->store, vm->spec.name, &check);
	return check.type == HEALTH_NONE || check.type == HEALTH_IMAGE ? 0 : check.start_period;
}

struct guest_verdict observations_judge(struct api *api, const struct store_vm *vm)
{
	struct guest_record guest;
	struct interruption open;
	uint64_t id;
	unsigned signs;

	if (!vm->spec.run || !vm->owner)
		return (struct guest_verdict){.state = vm->spec.run ? GUEST_DOWN : GUEST_STOPPED};
	signs = store_guest_signs(api->store, vm->spec.uuid, &id);
	if (!store_interruption(api->store, id, &open) || !store_guest(api->store, vm->spec.uuid, &guest))
		return (struct guest_verdict){.state = has_leader(api) && gives_signs(api, vm, signs) ? GUEST_UP
												      : GUEST_UNKNOWN};
	return guest_state_during(&guest, &open, boot_time_of(api, vm), clock_cluster());
}

struct boot_row {
	usec_t booted, time;
	const char *cause, *text;
	bool is_planned;
};

#define S struct boot_row
static const struct result_key restart_keys[] = {
	{"time", RESULT_TIME, FROM(time)},
	{"cause", RESULT_STRING, FROM(cause)},
	{"text", RESULT_STRING, FROM(text)},
	{"planned", RESULT_BOOLEAN, FROM(is_planned)},
	{0},
};
#undef S
static const struct result restart_result = {"Restart", restart_keys};

#define S struct boot_row
static const struct result_key guest_boot_keys[] = {
	{"booted", RESULT_TIME | OR_NULL, FROM(booted), .help = "when the running guest booted; not in lists"},
	{"last_restart", RESULT_OBJECT, KNOWN(time), .of = &restart_result, .help = "not in lists"},
	{0},
};
#undef S
const struct result guest_boot_result = {"GuestBoot", guest_boot_keys};

void observations_put_boot(const void *row, struct result_out *out)
{
	const struct shown_vm *s = row;
	struct guest_record guest = {0};
	struct interruption open = {0};
	struct boot_row r = {0};

	(void)store_guest(s->api->store, s->vm->spec.uuid, &guest);
	(void)store_interruption(s->api->store, guest.open, &open);
	if (guest.booted && guest.boot_cause)
		r = (struct boot_row){.time = guest.booted,
				      .cause = cause_code(guest.boot_cause),
				      .text = cause_text(guest.boot_cause),
				      .is_planned = cause_is_planned(guest.boot_cause)};
	r.booted = s->vm->owner && (!open.id || open.booted) ? guest.booted : 0;
	result_put_row(out, &r);
}
