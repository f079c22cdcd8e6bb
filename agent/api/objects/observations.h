/* SPDX-License-Identifier: Apache-2.0
 * What nodes observe of their guests, and what a VM's details show of it. Everything is [loop]. */
#ifndef KEDGE_AGENT_API_OBSERVATIONS_H
#define KEDGE_AGENT_API_OBSERVATIONS_H

#include "agent/api/requests/methods.h"
#include "store/history/guest_state.h"

int method_vm_observed(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* Put the row of guest_boot_result for the struct shown_vm @row. */
extern const struct result guest_boot_result;
void observations_put_boot(const void *row, struct result_out *out);

/* From the store alone, so every node gives the same answer. */
struct guest_verdict observations_judge(struct api *api, const struct store_vm *vm);

#endif
