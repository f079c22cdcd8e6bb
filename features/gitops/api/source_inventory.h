/* SPDX-License-Identifier: Apache-2.0
 * What a source has applied. It is written in the same log entry as the objects. Everything is [loop]. */
#ifndef KEDGE_API_SOURCE_INVENTORY_H
#define KEDGE_API_SOURCE_INVENTORY_H

#include "agent/api/kinds.h"
#include "features/gitops/gitops.h"

/* What a revert needs besides the document. The MAC addresses follow from the UUID. */
struct pruned_vm {
	char name[NAME_BYTES_MAX], uuid[UUID_BYTES];
	char volume[VOLUME_NAME_ID]; /* the ID of its first disk */
};

struct inventory {
	char commit[SOURCE_COMMIT_BYTES];
	char directory[SOURCE_TEXT_BYTES_MAX];
	char accepted[SOURCE_COMMIT_BYTES]; /* the last accept-rewrite that was used */
	uint64_t revision;
	uint64_t applied_index; /* an object created after this log entry is a namesake; 0: the entry that stores it */
	size_t n;
	struct resource_key objects[GITOPS_DOCUMENTS_MAX + VMS_MAX]; /* includes those that await pruning */
	size_t n_pruned;
	struct pruned_vm pruned[VMS_MAX]; /* the oldest first */
};

/* Empty if the source has applied nothing. The caller frees it. */
struct inventory *inventory_load(struct api *api, const char *source);
/* Store it, on the condition that the stored one still has inventory->revision. */
void inventory_put(struct api *api, const char *source, const struct inventory *inventory, struct change *c);
/* Delete it, if @key is a source that has one. */
void inventory_delete(struct api *api, const char *source, struct change *c);

/* ---- source_identity.c ---- */

/* Note the identity of a VM that is being pruned. */
void inventory_remember_vm(struct api *api, struct inventory *inventory, const char *name);
/* Give each pruned VM that @c creates with its former first disk its UUID again. */
void inventory_revive_vms(struct api *api, struct inventory *inventory, struct change *c);

#endif
