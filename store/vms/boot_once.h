/* SPDX-License-Identifier: Apache-2.0
 * The image from which a VM boots once (FEATURE_SAME_MACHINE). The VM's next placement begins that boot, and the MOVE
 * after it ends it, so a restart, a stop and a failover all return to the VM's own boot order. */
#ifndef KEDGE_STORE_BOOT_ONCE_H
#define KEDGE_STORE_BOOT_ONCE_H

#include "store/store.h"

constexpr uint32_t COMMAND_VM_BOOT = 352;

struct command_vm_boot {
	char vm[NAME_BYTES_MAX], image[NAME_BYTES_MAX];
};

extern const struct message_type command_vm_boot_type;

struct boot_once {
	char image[NAME_BYTES_MAX]; /* "": the VM boots as it is defined */
	bool has_begun;
};

/* [any loop, with its own store] */
struct boot_once store_boot_once(struct store *s, const char *vm);

/* For store_apply() only. */
void store_apply_vm_boot(struct store *s, const struct command_vm_boot *c, struct store_result *r);
/* Begins or ends the boot at a MOVE of @vm to the node @to, which is 0 for a stop. */
void store_boot_once_move(struct store *s, const struct store_vm *vm, uint32_t to);
/* Drops a boot that has not begun, or with @even_if_begun any. */
void store_boot_once_forget(struct store *s, const char *vm, bool even_if_begun);

#endif
