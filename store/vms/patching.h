/* SPDX-License-Identifier: Apache-2.0
 * The part of a patch plan's stored status that the core reads. */
#ifndef KEDGE_STORE_PATCHING_H
#define KEDGE_STORE_PATCHING_H

#include "store/store.h"

#define PATCH_PLANS_MAX 64

/* Stored. */
enum patch_phase {
	PATCH_IDLE,
	PATCH_DONE,
	PATCH_FAILED,
	PATCH_HALTED, /* it failed after a guest had changed, so the schedule must not spread the update */
	PATCH_CHOOSING,
	PATCH_CHECKING,
	PATCH_PREPARING,
	PATCH_SNAPSHOT,
	PATCH_INSTALLING,
	PATCH_REBOOTING,
	PATCH_VERIFYING,
	PATCH_PRUNING,
	PATCH_STOPPING,
	PATCH_RESTORING,
	PATCH_STARTING,
	PATCH_RECHECKING,
	PATCH_DRAINING,   /* precedes PATCH_SNAPSHOT */
	PATCH_DISCARDING, /* the snapshot of an update that is postponed */
	PATCH_PHASES,
};

/* Has a plan chosen @vm, or any VM if that is NULL, and not finished with it? @ret is its name. */
bool store_find_patched(struct store *s, const char *vm, char ret[NAME_BYTES_MAX]);
/* Is a plan installing updates in @vm, or rebooting it? */
bool store_is_being_patched(struct store *s, const char *vm);
/* Does a plan need @vm to stay stopped? */
bool store_is_being_rolled_back(struct store *s, const char *vm);
/* The VMs that load balancers shall avoid. The remaining names are zeroed. */
void store_drained_for_patching(struct store *s, char ret[PATCH_PLANS_MAX][NAME_BYTES_MAX]);

#endif
