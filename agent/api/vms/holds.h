/* SPDX-License-Identifier: Apache-2.0
 * Reads from the applied state who holds a VM, for agent/scheduler/holds.h. Everything is [loop], on the leader.
 *
 * Ask in the step that builds the entry which begins the work: in a controller, or in a METHOD_DERIVED method. Such an
 * entry is logged only if nothing was applied meanwhile (T3), so of two actors that begin together, one asks again. */
#ifndef KEDGE_AGENT_API_VMS_HOLDS_H
#define KEDGE_AGENT_API_VMS_HOLDS_H

#include "agent/scheduler/holds.h"

struct api;
struct store_vm;

/* With NULL for @vm, only the holds that apply to every VM. */
hold_set_t holds_of(struct api *api, const struct store_vm *vm);

/* What @actor must wait for before it begins on @vm now; HOLD_NONE: nothing. Otherwise @ret_why is PROTO_E_NOT_YET,
 * with a text that starts with "waiting for". @vm: as above. @window: "" is always open. */
enum hold holds_ask(struct api *api, enum hold_actor actor, const struct store_vm *vm, const char *window,
		    struct err *ret_why);
/* The same for an actor that disturbs all VMs. */
enum hold holds_ask_all(struct api *api, enum hold_actor actor, const char *window, struct err *ret_why);

/* Set @ret as above for the first of @holds, which stop the clock. */
void holds_explain_stop(hold_set_t holds, struct err *ret);

#endif
