/* SPDX-License-Identifier: Apache-2.0
 * The MAC addresses of a VM's NICs. */
#ifndef KEDGE_API_VMS_MACS_H
#define KEDGE_API_VMS_MACS_H

#include "store/store.h"

/* [any] Derive the default address of the NIC in @slot from the VM's address @mac. */
void mac_of_slot(const char *mac, uint32_t slot, char ret[18]);
/* [loop] List the addresses of all NICs of @vm, and return their number. */
size_t macs_of_vm(struct store *store, const struct store_vm *vm, char ret[VM_CARDS_MAX][18]);

#endif
