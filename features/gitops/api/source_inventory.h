/* SPDX-License-Identifier: Apache-2.0
 * What a source has applied. It is written in the same log entry as the objects. Everything is [loop]. */
#ifndef KEDGE_API_SOURCE_INVENTORY_H
#define KEDGE_API_SOURCE_INVENTORY_H

#include "agent/api/kinds.h"
#include "features/gitops/gitops.h"

struct inventory {
	char commit[SOURCE_COMMIT_BYTES];
	char directory[SOURCE_TEXT_BYTES_MAX];
	char accepted[SOURCE_COMMIT_BYTES]; /* the last accept-rewrite that was used */
	uint64_t revision;
	uint64_t applied_index; /* an object created after this log entry is a namesake; 0: the entry that stores it */
	size_t n;
	struct resource_key objects[GITOPS_DOCUMENTS_MAX + VMS_MAX]; /* includes those that await pruning */
};

/* The stored map, or NULL. The caller frees @stored and @u. */
const struct msgpack_object *inventory_open(struct api *api, const char *source, struct buf *stored, struct unpack *u);
/* Empty if the source has applied nothing. The caller frees it. */
struct inventory *inventory_load(struct api *api, const char *source);
/* Store it, on the condition that the stored one still has inventory->revision. @stated and @pruned are sequences of
 * packed records (source_history.h). */
void inventory_put(struct api *api, const char *source, const struct inventory *inventory, const struct buf *stated,
		   const struct buf *pruned, struct change *c);
/* Delete it, if @key is a source that has one. */
void inventory_delete(struct api *api, const char *source, struct change *c);

/* Of a document or a change. */
struct resource_key inventory_key_of(const struct msgpack_object *map);
/* For qsort(), of items that begin with a struct resource_key. */
int inventory_compare_keys(const void *left, const void *right);

#endif
