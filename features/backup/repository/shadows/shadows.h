/* SPDX-License-Identifier: Apache-2.0
 * kedge-backup's handling of shadows (docs/internals/snapshots.md, B18). A shadow is a file with the content and the
 * sector checksums of one disk in a snapshot. It is created as a reflink of the volume, and is stored in each copy of a
 * built-in repository. The restore point records a digest of the checksums (B21).
 *
 * All functions run on the main thread. -EBADMSG means that a shadow is missing or damaged. */
#ifndef KEDGE_FEATURES_BACKUP_REPOSITORY_SHADOWS_SHADOWS_H
#define KEDGE_FEATURES_BACKUP_REPOSITORY_SHADOWS_SHADOWS_H

#include "features/backup/repository/copies/copies.h"
#include "volume/volume.h"

#define PARTIAL_SHADOWS      "partial" /* the directory for shadows whose transfer is unfinished */
#define SHADOW_PIECE_BYTES   (1U << 20)
#define SHADOW_EXTENT_PIECES (VOLUME_EXTENT_BYTES / SHADOW_PIECE_BYTES)
#define DIGEST_EXTENTS_MAX   1024 /* the most extents that one COPY_SHADOW_DIGEST request covers */

struct device;

/* ---- holder.c: performs the requests COPY_SHADOW_* on a local copy ---- */

/* Performs a request that only reads shadows. @in is the request's payload, and @ret receives the response's
 * payload. */
[[nodiscard]] int holder_read(struct copy *c, const struct copy_call *call, const struct buf *in, struct buf *ret,
			      struct err *e);
/* Performs a request that creates or changes a shadow. The caller has checked that the current owner sent it. */
[[nodiscard]] int holder_change(struct copy *c, const struct copy_call *call, const struct buf *in, struct err *e);
/* Creates the directory @name for shadows below the directory @at, durably. Returns 0 or a negative errno. */
int holder_make_directory(int at, const char *name);
/* Appends the SHA-256 of each block of the @n bytes at @data to @ret. */
void shadow_hash_blocks(const uint8_t *data, size_t n, struct buf *ret);
/* Returns the ID of the fallback base for the volume of @shadow. That file is the volume's newest shadow from an older
 * copy on the same node (B25). It belongs to no restore point, and the next collection deletes it. */
struct id shadow_fallback_base(const struct id *shadow);
/* Returns the file name of @base, which is a restore point's shadow or a fallback base. */
struct target_name shadow_base_name(const struct id *base);

/* ---- reader.c ---- */

/* Returns the request @verb for a range of the shadow of the disk @d. */
struct copy_call shadow_call(enum copy_verb verb, const struct disk *d, uint64_t offset, uint64_t length);

/* Reads one shadow from all copies. Zero-initialize, and call shadow_reader_close() even if opening has failed. */
struct shadow_reader {
	const struct disk *disk;
	unsigned holders;  /* a bit for each copy that has the shadow, from shadow_holders() */
	unsigned matching; /* the holders whose checksums match the point's digest, if it has one (B21) */
	struct buf map;
	struct cipher *cipher;
};

/* Opens the shadow of the disk @d for reading. -EBADMSG: no copy has the shadow with checksums that match its
 * digest. */
[[nodiscard]] int shadow_reader_open(struct shadow_reader *s, const struct disk *d, struct err *e);
/* Like shadow_reader_open(), but also succeeds if no copy's checksums match the digest. For repairs and transfers. */
[[nodiscard]] int shadow_reader_salvage(struct shadow_reader *s, const struct disk *d, struct err *e);
/* Frees the memory and the cipher of the reader @s. */
void shadow_reader_close(struct shadow_reader *s);
/* Returns true if the extent that contains @offset may have data, and false if that extent is all zeroes. */
bool shadow_reader_has_data(const struct shadow_reader *s, uint64_t offset);
/* Reads a range within one extent into @ret, without decrypting it. Each sector comes from a copy that has it intact.
 * If no copy matches the digest (s->matching is 0), the data may differ from what the snapshot had. */
[[nodiscard]] int shadow_fetch(const struct shadow_reader *s, uint64_t offset, uint64_t length, uint8_t *ret,
			       struct err *e);
/* Reads the stored checksums of a range of sectors into @ret. Uses the first copy in the bitmap @copies, which must not
 * be 0. */
[[nodiscard]] int shadow_fetch_sums(const struct disk *d, unsigned copies, uint64_t offset, uint64_t length,
				    uint32_t *ret, struct err *e);
/* Reads any range of whole sectors into @ret, and decrypts it if the disk is encrypted. */
[[nodiscard]] int shadow_reader_read(struct shadow_reader *s, uint64_t offset, uint64_t length, uint8_t *ret,
				     struct err *e);

/* ---- digest.c: the digest of a shadow's checksums (B21) ---- */

/* Appends the number @extent and the SHA-256 of the extent's checksums @sums to @ret, which is the input of a digest.
 * Appends nothing if the checksums are all zero. */
void shadow_digest_add(uint32_t extent, const void *sums, struct buf *ret);
/* Rebuilds the checksums of a shadow if no copy matches its digest; only for the owner. Computes checksums from the
 * data of each copy in turn, and stores them in the first copy whose result matches the digest. */
[[nodiscard]] int shadow_rebuild_sums(const struct disk *d, struct err *e);
/* Computes the digest of the checksums that the copy @c has stored for the shadow of @d. */
[[nodiscard]] int shadow_digest(const struct disk *d, struct copy *c, struct id *ret, struct err *e);
/* Sets the digest of each shadow in @m, the manifest of a new restore point. -ENODATA: the copies disagree about a
 * digest, and the new shadows were deleted. */
[[nodiscard]] int shadows_compute_digests(struct repository *r, struct manifest *m, struct err *e);

/* ---- points.c ---- */

/* Opens the repository and loads its restore points and index, unless it is open already. REPOSITORY_MIRROR needs this,
 * because that operation starts without opening the repository. */
[[nodiscard]] int shadows_load_points(struct repository *r, struct err *e);
/* Reads the manifest of the restore point @p into @ret, and keeps only the disks that are stored as shadows. */
[[nodiscard]] int shadows_read_point(struct repository *r, const struct point *p, struct manifest *ret, struct err *e);
/* Creates the directory for shadows in every copy. Fails if a copy's file system has no reflinks. */
[[nodiscard]] int shadows_prepare(struct err *e);
/* Returns a bitmap of the copies that have the shadow of the disk @d in its full size. */
unsigned shadow_holders(const struct disk *d);
/* Checks that each shadow of the restore point @p exists, in its full size, in at least one copy. Reads no disk
 * data. */
[[nodiscard]] int shadows_check(struct repository *r, const struct point *p, struct err *e);
/* Replaces @ret by an array of struct disk, with the shadows of all restore points, sorted by name. A name begins with
 * the volume's ID, so the shadows of one volume are adjacent. */
[[nodiscard]] int shadows_of_points(struct repository *r, struct buf *ret, struct err *e);
/* Deletes the files of @directory that are not in the sorted listing @kept. Returns the number of deleted files, or a
 * negative error. */
[[nodiscard]] int shadows_remove_others(struct repository *r, const char *directory, const struct buf *kept,
					struct err *e);
/* Deletes unfinished transfers, and the shadows that no restore point needs. */
[[nodiscard]] int shadows_collect(struct repository *r, struct err *e);
/* Returns the allocated bytes of the largest shadow of each volume, summed up. Shadows share blocks, so this is a lower
 * bound of the space that they withhold from volumes. Returns 0 after an error. */
uint64_t shadows_bytes(const struct repository *r);

/* ---- transfer.c ---- */

/* Sends each copy the shadows of restore points that it lacks. */
[[nodiscard]] int shadows_equalize(struct repository *r, struct err *e);

/* ---- restore.c ---- */

/* Restores the shadow of the disk @d to the device @to, and writes only the blocks that differ. Without @writes, only
 * checks that the whole shadow can be read. */
[[nodiscard]] int shadow_restore(const struct disk *d, struct device *to, bool writes, struct err *e);

/* ---- verify.c ---- */

/* The state of a verification of several shadows. Blocks that a shadow shares with the previously checked shadow of its
 * volume are not read again. Set @r, and zero the other fields. */
struct shadow_checker {
	struct repository *r;
	int64_t damaged;                 /* the number of damaged shadow files, counted per copy */
	struct buf checked, bad_extents; /* private to verify.c */
};

/* Treats the shadows of the restore point @p as verified, so that later checks skip the blocks shared with them. */
void shadow_checker_skip(struct shadow_checker *k, const struct point *p);
/* Treats the shadow of the disk @d as verified. */
void shadow_checker_skip_disk(struct shadow_checker *k, const struct disk *d);
/* Frees the memory of the checker @k. */
void shadow_checker_free(struct shadow_checker *k);
/* Verifies the shadow of the disk @d in every copy: its digest, and the request's `read_percent` of its extents. The
 * owner also repairs the damage. -EBADMSG: part of the shadow is intact in no copy. */
[[nodiscard]] int shadow_verify(struct shadow_checker *k, const struct disk *d, struct err *e);
/* Calls shadow_verify() for each shadow of the restore point @p. */
[[nodiscard]] int shadows_verify(struct shadow_checker *k, const struct point *p, struct err *e);

#endif
