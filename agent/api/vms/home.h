/* SPDX-License-Identifier: Apache-2.0
 * Remembers the node from which a drain has moved a VM. Everything is [loop]. */
#ifndef KEDGE_API_VMS_HOME_H
#define KEDGE_API_VMS_HOME_H

#include "agent/api/requests/methods.h"
#include "store/vms/home.h"

struct vm_home {
	uint64_t node;
	uint64_t since; /* cluster time */
	char uuid[UUID_BYTES];
};

/* All zero if @vm has none. */
struct vm_home home_of(struct store *store, const struct store_vm *vm);
/* Make its present node the home of @vm, unless an earlier drain has moved it here. */
void home_remember(struct api *api, const struct store_vm *vm, struct change *c);
/* Remove the record of the name @vm, if there is one. */
void home_forget(struct api *api, const char *vm, struct change *c);

#endif
