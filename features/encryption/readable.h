/* SPDX-License-Identifier: Apache-2.0
 * Finds what an encrypted node still stores in plaintext, besides volumes and snapshots. */
#ifndef KEDGE_ENCRYPTION_READABLE_H
#define KEDGE_ENCRYPTION_READABLE_H

#include "base/base.h"

struct store;

/* A part of the node's report. */
struct readable {
	bool is_known;
	uint32_t images;      /* files of images and uploads that await encryption, or being overwritten */
	uint32_t audit_files; /* likewise */
	uint32_t layers;      /* of container images, in the cache of pulls */
	char swap[128];       /* the first swap area that is not encrypted, or "" */
	uint32_t reach;       /* enum overwrite_reach of the default pool */
};

/* [worker] Examine the data directory @dir. The digests of its plain images are appended to @ret_digests. */
void readable_find(const char *dir, struct readable *ret, struct buf *ret_digests);
/* [loop] Add those of @digests that need not be plain. */
void readable_add_images(struct store *store, const struct buf *digests, struct readable *r);

/* [worker] Find the first of the swap areas in @table, the content of /proc/swaps, that can be read from a disk.
 * @devices is /sys/dev/block. */
void readable_find_swap(char *table, const char *devices, struct readable *ret);

#endif
