/* SPDX-License-Identifier: Apache-2.0
 * The effects of struct node_env that create a QEMU. Their context is the agent. Everything is [loop]. */
#ifndef KEDGE_AGENT_VM_START_H
#define KEDGE_AGENT_VM_START_H

#include "store/store.h"

void vm_start_cb(void *ctx, const struct store_vm *vm);
bool vm_describe_cb(void *ctx, const struct store_vm *vm, struct buf *ret);
int vm_verify_cb(void *ctx, const struct store_vm *vm);
void vm_promote_cb(void *ctx, const struct store_vm *vm);
bool vm_rehearse_cb(void *ctx, const struct store_vm *vm);
void rehearsal_cancel_cb(void *ctx);

#endif
