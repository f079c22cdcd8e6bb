/* SPDX-License-Identifier: Apache-2.0
 * Lookup files, with which a reader finds a blob in three requests instead of loading the index (B24).
 *
 * They only suggest packs. A pack's own header says what it holds, and whatever goes wrong ends in index_load().
 * A file is a series of pages that are sealed one by one, and padded with zeroes:
 *
 *   buckets   struct lookup_entry of the blobs whose prefix leads there; what does not fit is left out
 *   packs     struct lookup_pack
 *
 * Its name is its hash, with the number of buckets in place of the first four bytes. Numbers are little-endian.
 * Everything is [main]. */
#ifndef KEDGE_REPOSITORY_LOOKUP_H
#define KEDGE_REPOSITORY_LOOKUP_H

#include "features/backup/repository/internal.h"

#include <endian.h>
#include <string.h>

#define LOOKUP_DIRECTORY    "lookup"
#define LOOKUP_PAGE_BYTES   4096U
#define LOOKUP_SEALED_BYTES (LOOKUP_PAGE_BYTES + SEAL_BYTES)
#define LOOKUP_PAGE_ENTRIES (LOOKUP_PAGE_BYTES / sizeof(struct lookup_entry))
#define LOOKUP_PAGE_PACKS   (LOOKUP_PAGE_BYTES / sizeof(struct lookup_pack))

struct lookup_entry {
	uint32_t prefix, pack; /* the pack's position in the file, plus 1 */
};

struct lookup_pack {
	struct id name;
	uint32_t header_offset, header_length;
};

/* Of a file's name, this is the number of its buckets. */
static inline uint32_t lookup_prefix(const struct id *id)
{
	uint32_t prefix;

	memcpy(&prefix, id, sizeof prefix);
	return le32toh(prefix);
}

static inline uint32_t lookup_bucket(uint32_t prefix, uint32_t buckets)
{
	return (uint32_t)((uint64_t)prefix * buckets >> 32);
}

/* ---- lookup.c ---- */

/* Whether the operation can begin without the index. */
bool lookup_open(struct repository *r);
/* Until the index is loaded. Meanwhile, a blob that the cache lacks may still exist. */
bool lookup_is_open(const struct repository *r);
/* Add the packs with these blobs to the cache, as far as they can be found. It does nothing unless lookup_is_open(). */
int lookup_find(struct repository *r, bool is_tree, const struct id *ids, size_t n, struct err *e) KEDGE_MUST_CHECK;
/* Whether the error @rc may only be due to the missing index. Then call lookup_retreat(), and try again. */
bool lookup_may_explain(const struct repository *r, int rc);
/* The first time, start again without what was cached. The second time, load the index. Rows of blobs become invalid.
 */
int lookup_retreat(struct repository *r, struct err *e) KEDGE_MUST_CHECK;

/* ---- lookup_files.c: both need the index, and leave a failure to the next run ---- */

/* Write files for the packs that none has, and delete those that they replace. */
void lookup_update(struct repository *r);
/* Delete the files that are damaged. */
void lookup_verify(struct repository *r);

#endif
