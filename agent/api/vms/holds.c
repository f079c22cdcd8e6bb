/* SPDX-License-Identifier: Apache-2.0
 * Derives the holds from the power record, the patch plans, the migrations, the sets and the drains. */
#include "agent/api/vms/holds.h"

#include "agent/api/api.h"
#include "agent/api/objects/member_status.h"
#include "store/vms/patching.h"

#include <string.h>

static hold_set_t holds_of_site(struct api *api)
{
	struct store_power r;

	store_power(api->store, &r);
	if (!store_power_is_active(&r))
		return 0;
	if (store_power_holds_vms(&r))
		return HOLD_BIT(HOLD_SITE);
	/* A node with nothing to install is confirmed without a drain, which would have recorded its boot. */
	return HOLD_BIT(r.state != POWER_CHECKING && r.boots[r.node] ? HOLD_HOSTS : HOLD_HOSTS_QUEUED);
}

static bool is_draining(struct api *api, node_id_t node)
{
	struct node_peer_status s;

	node_peer_status(api->node, node, &s);
	return s.info.draining;
}

static bool is_drained_out(struct api *api, const struct store_vm *vm)
{
	char state[16], reason[REASON_BYTES_MAX];
	bool has_drain = false;

	for (node_id_t id = 1; id <= NODES_MAX && !has_drain; id++)
		has_drain = node_profile(api->node, id) && is_draining(api, id);
	if (!has_drain || !vm->spec.run)
		return false;
	node_vm_status(api->node, vm, state, reason);
	return strcmp(state, "running") != 0 && (!vm->owner || is_draining(api, vm->owner));
}

hold_set_t holds_of(struct api *api, const struct store_vm *vm)
{
	hold_set_t holds = holds_of_site(api);
	char patched[NAME_BYTES_MAX];

	if (!vm)
		return holds;
	if (store_find_patched(api->store, vm->spec.name, patched))
		holds |= HOLD_BIT(HOLD_PATCH);
	if (migration_is_active(&vm->migration))
		holds |= HOLD_BIT(HOLD_MIGRATION);
	if (vm->owner && is_draining(api, vm->owner))
		holds |= HOLD_BIT(HOLD_DRAIN);
	if (is_drained_out(api, vm))
		holds |= HOLD_BIT(HOLD_DRAINED_OUT);
	if (member_status_of(api, vm->spec.name).phase == SET_DRAINING)
		holds |= HOLD_BIT(HOLD_REMOVAL);
	return holds;
}

static void explain(enum hold hold, const char *vm, struct err *ret)
{
	static const char *const texts[HOLDS] = {
		[HOLD_SITE] = "the end of the site shutdown (kedge site power-status)",
		[HOLD_HOSTS] = "a reboot or an update of the nodes (kedge site power-status)",
		[HOLD_HOSTS_QUEUED] = "a reboot or an update of the nodes (kedge site power-status)",
		[HOLD_DRAINED_OUT] = "a node that is not drained (kedge node undrain)",
		[HOLD_PATCH] = "the patching of vm ",
		[HOLD_MIGRATION] = "the migration of vm ",
		[HOLD_DRAIN] = "the drain of the node of vm ",
		[HOLD_REMOVAL] = "the removal of vm ",
	};

	CHECK(texts[hold] != NULL);
	(void)err_set(ret, PROTO_E_NOT_YET, "waiting for %s%s", texts[hold],
		      texts[hold][strlen(texts[hold]) - 1] == ' ' ? vm : "");
}

void holds_explain_stop(hold_set_t holds, struct err *ret)
{
	enum hold hold = HOLD_SITE;

	CHECK(!hold_clock_runs(holds));
	while (hold_clock_runs(holds & HOLD_BIT(hold)))
		hold++;
	explain(hold, "", ret);
}

/* A window in a time zone that this machine lacks is closed. */
static enum hold ask(enum hold_actor actor, hold_set_t holds, const char *vm, const char *window, struct err *ret_why)
{
	usec_t wall = clock_cluster();
	struct calendar calendar;
	enum hold hold;
	char time[32];

	if (calendar_parse_window(window, &calendar, ret_why) < 0) {
		ret_why->code = PROTO_E_NOT_YET;
		return HOLD_WINDOW;
	}
	hold = hold_obstacle(actor, holds, &calendar, wall);
	if (hold == HOLD_WINDOW) {
		clock_format(calendar_next_open(&calendar, wall), time, sizeof time);
		(void)err_set(ret_why, PROTO_E_NOT_YET, "waiting for its window, which opens at %s", time);
	} else if (hold != HOLD_NONE) {
		explain(hold, vm, ret_why);
	}
	return hold;
}

enum hold holds_ask(struct api *api, enum hold_actor actor, const struct store_vm *vm, const char *window,
		    struct err *ret_why)
{
	return ask(actor, holds_of(api, vm), vm ? vm->spec.name : "", window, ret_why);
}

enum hold holds_ask_all(struct api *api, enum hold_actor actor, const char *window, struct err *ret_why)
{
	char patched[NAME_BYTES_MAX];
	const struct store_vm *held =
		store_find_patched(api->store, NULL, patched) ? node_find_vm(api->node, patched) : NULL;
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	CHECK(actor == ACTOR_HOSTS_DRAIN); /* it waits for no other hold of a single VM than these two */
	for (size_t i = 0; i < n && !held; i++)
		if (migration_is_active(&vms[i].migration))
			held = &vms[i];
	return holds_ask(api, actor, held, window, ret_why);
}
