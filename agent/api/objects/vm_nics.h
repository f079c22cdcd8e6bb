/* SPDX-License-Identifier: Apache-2.0
 * What views and plans say about the NICs of a VM. [loop] */
#ifndef KEDGE_AGENT_API_VM_NICS_H
#define KEDGE_AGENT_API_VM_NICS_H

#include "agent/api/requests/methods.h"

/* Put the MAC addresses of the struct shown_vm @row. */
void vm_nics_put_macs(const void *row, struct result_out *out);

/* Add an effect for each network that @doc adds to the existing @vm, and that leaves it no second node. */
void vm_nics_add_effects(struct api *api, const char *vm, const struct msgpack_object *doc, struct buf *effects);

#endif
