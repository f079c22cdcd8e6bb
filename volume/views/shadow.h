/* SPDX-License-Identifier: Apache-2.0
 * The file of a shadow: the extents of a volume as of a mark, followed by their checksums
 * (docs/internals/snapshots.md).
 *
 * Functions with a descriptor are [worker], and return 0 or a negative errno. */
#ifndef KEDGE_VOLUME_SHADOW_H
#define KEDGE_VOLUME_SHADOW_H

#include "volume/replica/format.h"

#define SHADOW_EXTENT_SECTORS (VOLUME_EXTENT_BYTES / VOLUME_SECTOR_BYTES)
#define SHADOW_RECORD_BYTES   (SHADOW_EXTENT_SECTORS * sizeof(uint32_t)) /* the checksums of an extent */
#define SHADOW_MODE 0666 /* the engine and kedge-backup share no user; the directories above keep others out */

struct shadow {
	int fd;
	uint32_t extents;
};

/* The size of the file, and the reverse; 0: no shadow has that size. */
uint64_t shadow_bytes(uint32_t extents);
uint32_t shadow_extents(uint64_t bytes);
/* Where the checksum of the sector at @offset is. */
uint64_t shadow_sum_offset(uint32_t extents, uint64_t offset);
/* That checksum, in the byte order of the file. */
uint32_t shadow_stored_sum(const void *sector);

/* Whether the file system of @fd is XFS or Btrfs, with suitable blocks. Does not wait for the disk. */
bool shadow_may_be_supported(int fd);
/* Whether it has reflinks. @directory must be writable. */
bool shadow_is_supported(int directory);

/* Read-only; the caller closes @ret->fd. -EBADMSG: it has the wrong size. */
[[nodiscard]] int shadow_open(int directory, const char *name, struct shadow *ret);
/* Set the bit of each extent that may be other than zeroes. */
[[nodiscard]] int shadow_map(const struct shadow *s, uint8_t *ret);

/* These take whole sectors within one extent. */
[[nodiscard]] int shadow_get_sums(const struct shadow *s, uint64_t offset, uint64_t length, uint32_t *ret);
[[nodiscard]] int shadow_put_sums(const struct shadow *s, uint64_t offset, uint64_t length, const uint32_t *sums);
/* -EBADMSG: a checksum does not match. */
[[nodiscard]] int shadow_read(const struct shadow *s, uint64_t offset, uint64_t length, void *ret);

/* Reflink a range to the same offset in another file, with its holes. */
[[nodiscard]] int shadow_share(int from, int to, uint64_t offset, uint64_t length);
/* Only check that @s can be reflinked into @to. */
[[nodiscard]] int shadow_may_share(const struct shadow *s, int to);

#endif
