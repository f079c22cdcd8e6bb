/* SPDX-License-Identifier: Apache-2.0
 * What a source remembers of earlier commits, so that their result does not depend on which of them it saw. The
 * records are part of the inventory (docs/decisions/0140-source-history.md). Everything is [loop]. */
#ifndef KEDGE_FEATURES_GITOPS_API_SOURCE_HISTORY_H
#define KEDGE_FEATURES_GITOPS_API_SOURCE_HISTORY_H

#include "features/gitops/api/source_inventory.h"

struct source_plan;

struct source_history {
	struct api *api;
	struct stored_inventory {
		struct buf bytes;
		struct unpack opened;
		const struct msgpack_object *root;
	} own, others[SOURCES_MAX];
	struct buf stated_before, stated;                   /* source_fields.c */
	struct buf revived, pruned_before, pruned_diskless; /* source_identity.c */
};

/* ---- source_history.c ---- */

/* Load the records, and amend the documents of @plan from now on. */
void history_begin(struct source_plan *plan);
void history_free(struct source_history *h);
/* Set @key of the packed @map to the packed @value, which is freed. */
void history_set(struct buf *map, const char *key, struct buf *value);
/* The same with a copy of @value, unless that is NULL. */
void history_copy(struct buf *map, const char *key, const struct msgpack_object *value);

/* ---- source_fields.c ---- */

void fields_load(struct source_history *h);
/* Note what the packed @doc states, and reset the fields that it no longer does, unless they were changed by hand. */
void fields_amend(struct source_plan *plan, struct buf *doc);
/* After the last document: note the values that the planned commands give to those fields. */
void fields_finish(struct source_plan *plan);
/* Did the applied commit state this field of a VM, and does the VM still have that value? */
bool fields_is_from_source(const struct source_history *h, const char *vm, const char *field);
/* Did an earlier release write the stored records? */
bool fields_are_outdated(const struct source_history *h);
/* The records to store. */
void fields_pack(struct source_plan *plan, struct buf *ret);

/* ---- source_identity.c ---- */

/* If the packed @doc brings back a pruned VM, add what the VM would have kept. */
void identity_amend(struct source_plan *plan, struct buf *doc);
/* After the last document: drop the records that no revert can use. */
void identity_finish(struct source_plan *plan);
/* Mark a VM as pruned, after the command that deletes it. */
void identity_note_pruned(struct source_plan *plan, const char *name);
/* The records to store, the most valuable first. */
void identity_pack(const struct source_history *h, struct buf *ret);

#endif
