/* SPDX-License-Identifier: Apache-2.0
 * Lookup files, with which a reader finds a blob in three requests instead of loading the index (B24).
 *
 * A lookup file is a hash table that only suggests a pack. The pack's own header is authoritative, and after errors the
 * reader falls back to index_load(). The file consists of pages, each padded with zeroes and encrypted separately:
 *
 *   buckets   one page each, with a struct lookup_entry per blob; entries that do not fit are left out
 *   packs     a struct lookup_pack per pack
 *
 * The file's name is its hash, with the number of buckets in place of the first four bytes. Numbers are little-endian.
 * All functions are [main]. */
#ifndef KEDGE_REPOSITORY_LOOKUP_H
#define KEDGE_REPOSITORY_LOOKUP_H

#include "features/backup/repository/internal.h"

#include <endian.h>
#include <string.h>

#define LOOKUP_DIRECTORY    "lookup"
#define LOOKUP_PAGE_BYTES   4096U
#define LOOKUP_SEALED_BYTES (LOOKUP_PAGE_BYTES + SEAL_BYTES)
#define LOOKUP_PAGE_ENTRIES (LOOKUP_PAGE_BYTES / sizeof(struct lookup_entry))
#define LOOKUP_BUCKET_BLOBS 384 /* the average per bucket; fewer than one in a billion buckets overflows */
#define LOOKUP_PAGE_PACKS   (LOOKUP_PAGE_BYTES / sizeof(struct lookup_pack))

/* One blob in a bucket page. */
struct lookup_entry {
	uint32_t prefix, pack; /* the first four bytes of the blob's ID; the position of its pack in the file, plus 1 */
};

struct lookup_pack {
	struct id name;
	uint32_t header_offset, header_length;
};

/* Returns the first four bytes of @id as a number. In the name of a lookup file, this is the number of buckets. */
static inline uint32_t lookup_prefix(const struct id *id)
{
	uint32_t prefix;

	memcpy(&prefix, id, sizeof prefix);
	return le32toh(prefix);
}

/* Returns which of @buckets buckets holds the blobs whose IDs begin with @prefix. */
static inline uint32_t lookup_bucket(uint32_t prefix, uint32_t buckets)
{
	return (uint32_t)((uint64_t)prefix * buckets >> 32);
}

/* ---- lookup.c ---- */

/* Starts using lookup files, if the request and its operation allow that and the repository has any. Returns true if
 * so; the caller then need not load the index. */
bool lookup_open(struct repository *r);
/* Returns whether lookup files are in use, which ends when the index is loaded. While they are, a blob that is not in
 * the cache may still exist. */
bool lookup_is_open(const struct repository *r);
/* Returns whether searching the open lookup files for that many @blobs is faster than loading the index. */
bool lookup_is_worthwhile(const struct repository *r, uint64_t blobs);
/* Searches the lookup files for the @n blobs @ids, and adds the packs that it finds to the cache. Does nothing unless
 * lookup_is_open(). */
[[nodiscard]] int lookup_find(struct repository *r, bool is_tree, const struct id *ids, size_t n, struct err *e);
/* Returns whether the error @rc may only be a result of using lookup files instead of the index. If so, call
 * lookup_fall_back(), and try again. */
bool lookup_may_be_cause(const struct repository *r, int rc);
/* Falls back after a failed lookup: lists the lookup files again, and stops trusting the cached packs. If an earlier
 * call has done that with the same files, loads the index. Blob rows that the caller holds become invalid. */
[[nodiscard]] int lookup_fall_back(struct repository *r, struct err *e);

/* ---- lookup_files.c: these need the loaded index. They do not fail the operation; the next one catches up ---- */

/* Writes lookup files for the packs that no lookup file covers, and deletes the files that the new files replace. A
 * failure is reported in r->result.lookup_error. */
void lookup_update(struct repository *r);
/* Reads all lookup files, and deletes the damaged files. */
void lookup_verify(struct repository *r);

#endif
