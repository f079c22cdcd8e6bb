/* SPDX-License-Identifier: Apache-2.0
 * Chooses the partly used packs that a prune rewrites, and rewrites them in batches (B12). All functions are [main]. */
#ifndef KEDGE_REPOSITORY_REPACK_H
#define KEDGE_REPOSITORY_REPACK_H

#include "features/backup/repository/internal.h"

/* The packs that stay after a prune's deletions. Zero-initialize. */
struct repack {
	struct buf packs; /* those that may be worth rewriting */
	uint64_t used_bytes, unused_bytes;
};

/* Adds the pack in the cache's row @pack, of whose @bytes the points need @used_bytes. */
void repack_add(struct repack *plan, int64_t pack, uint64_t used_bytes, uint64_t bytes);
/* Copies the blobs with @marks out of the packs that waste too much, and deletes those packs. Stops early, and sets
 * r->result.more, once the supervisor asks for that. It always completes one batch. */
[[nodiscard]] int repack_run(struct repository *r, struct repack *plan, const struct marks *marks, struct err *e);

#endif
