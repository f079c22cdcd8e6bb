/* SPDX-License-Identifier: Apache-2.0
 * Points whose disks are shadows in each copy of a built-in repository (docs/internals/snapshots.md, B18).
 *
 * Everything is [main]. -EBADMSG means that a shadow is missing or damaged. */
#ifndef KEDGE_FEATURES_BACKUP_REPOSITORY_SHADOWS_SHADOWS_H
#define KEDGE_FEATURES_BACKUP_REPOSITORY_SHADOWS_SHADOWS_H

#include "features/backup/repository/copies/copies.h"
#include "volume/volume.h"

#define PARTIAL_SHADOWS    "partial" /* the directory of unfinished transfers */
#define SHADOW_PIECE_BYTES (1U << 20)
#define DIGEST_EXTENTS_MAX 1024 /* in one call */

struct device;

/* holder.c: the verbs COPY_SHADOW_*, on the copy's node */
int holder_read(struct copy *c, const struct copy_call *call, const struct buf *in, struct buf *ret,
		struct err *e) KEDGE_MUST_CHECK;
int holder_change(struct copy *c, const struct copy_call *call, const struct buf *in, struct err *e) KEDGE_MUST_CHECK;

/* reader.c */
struct copy_call shadow_call(enum copy_verb verb, const struct disk *d, uint64_t offset, uint64_t length);

/* Zero-initialize, and close it in any case. */
struct shadow_reader {
	const struct disk *disk;
	unsigned holders;  /* see shadow_holders() */
	unsigned matching; /* those whose checksums are the point's (B21); all of them if it has no digest */
	struct buf map;
	struct cipher *cipher;
};

int shadow_reader_open(struct shadow_reader *s, const struct disk *d, struct err *e) KEDGE_MUST_CHECK;
/* The same, but it succeeds without a matching copy, for repairs and transfers. */
int shadow_reader_salvage(struct shadow_reader *s, const struct disk *d, struct err *e) KEDGE_MUST_CHECK;
void shadow_reader_close(struct shadow_reader *s);
/* False: the extent with @offset is zeroes. */
bool shadow_reader_has_data(const struct shadow_reader *s, uint64_t offset);
/* The stored bytes of a range within one extent, each sector from a copy that has it intact. If no copy is matching,
 * they may not be the point's. */
int shadow_fetch(const struct shadow_reader *s, uint64_t offset, uint64_t length, uint8_t *ret,
		 struct err *e) KEDGE_MUST_CHECK;
/* Their stored checksums, from the first of @copies, which must not be empty. */
int shadow_fetch_sums(const struct disk *d, unsigned copies, uint64_t offset, uint64_t length, uint32_t *ret,
		      struct err *e) KEDGE_MUST_CHECK;
/* The plaintext of any whole sectors. */
int shadow_reader_read(struct shadow_reader *s, uint64_t offset, uint64_t length, uint8_t *ret,
		       struct err *e) KEDGE_MUST_CHECK;

/* digest.c: B21 */
/* Unless the checksums of @extent are all zero: append its number and their SHA-256. */
void shadow_digest_add(uint32_t extent, const void *sums, struct buf *ret);
/* For the owner: compute the checksums of each copy from its data, and store the first that have the point's digest. */
int shadow_restore_sums(const struct disk *d, struct err *e) KEDGE_MUST_CHECK;
int shadow_digest(const struct disk *d, struct copy *c, struct id *ret, struct err *e) KEDGE_MUST_CHECK;
/* Give the disks of a new point their digests. -ENODATA: the copies differ, and the shadows were deleted. */
int shadows_identify(struct repository *r, struct manifest *m, struct err *e) KEDGE_MUST_CHECK;

/* points.c */
/* For a MIRROR: open the repository and read its points and index, unless that has been done. */
int shadows_load_points(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* The manifest of @p, with only the disks that are shadows. */
int shadows_read_point(struct repository *r, const struct point *p, struct manifest *ret,
		       struct err *e) KEDGE_MUST_CHECK;
int shadows_prepare(struct err *e) KEDGE_MUST_CHECK;
/* A bit for each copy that has the shadow of @d with its full size. */
unsigned shadow_holders(const struct disk *d);
/* Whether any copy has each shadow of @p. */
int shadows_check(struct repository *r, const struct point *p, struct err *e) KEDGE_MUST_CHECK;
/* Replace @ret by a struct disk for each shadow of a point, in the order of their names. */
int shadows_of_points(struct repository *r, struct buf *ret, struct err *e) KEDGE_MUST_CHECK;
/* Delete the files of @directory that are not in the listing @kept. Returns how many there were. */
int shadows_remove_others(struct repository *r, const char *directory, const struct buf *kept,
			  struct err *e) KEDGE_MUST_CHECK;
/* Delete those that no point needs. */
int shadows_collect(struct repository *r, struct err *e) KEDGE_MUST_CHECK;
/* The data in the largest shadow of each volume: the least that they withhold from volumes. */
uint64_t shadows_bytes(const struct repository *r);

/* transfer.c: give each copy the shadows of all points. */
int shadows_equalize(struct repository *r, struct err *e) KEDGE_MUST_CHECK;

/* restore.c: write the chunks that differ. Without @writes, only check that all of them can be read. */
int shadow_restore(const struct disk *d, struct device *to, bool writes, struct err *e) KEDGE_MUST_CHECK;

/* verify.c */

/* Set @r and zero the rest. Blocks that a shadow shares with the last one of its volume are not read again. */
struct shadow_checker {
	struct repository *r;
	int64_t damaged;                 /* files */
	struct buf checked, bad_extents; /* private */
};

/* Treat the shadows of @p as checked. */
void shadow_checker_skip(struct shadow_checker *k, const struct point *p);
void shadow_checker_free(struct shadow_checker *k);
/* Check the digest and the request's sample in every copy. The owner repairs them. -EBADMSG: a part is intact in no
 * copy. */
int shadow_verify(struct shadow_checker *k, const struct disk *d, struct err *e) KEDGE_MUST_CHECK;
/* The same for all disks of @p. */
int shadows_verify(struct shadow_checker *k, const struct point *p, struct err *e) KEDGE_MUST_CHECK;

#endif
