/* SPDX-License-Identifier: Apache-2.0
 * The spool keeps the pack ranges that a restore's checking pass has downloaded, so that the writing pass need not
 * download them again, and does not depend on the target. It is an unlinked file in the cache directory, and holds only
 * encrypted data. */
#ifndef KEDGE_REPOSITORY_SPOOL_H
#define KEDGE_REPOSITORY_SPOOL_H

#include "features/backup/repository/format.h"

#define SPOOL_NONE UINT64_MAX

struct spool_range {
	struct id pack;
	uint64_t start, length;
};

/* Zero-initialize. A spool that is not open stores nothing, but its functions can be called. */
struct spool {
	int fd;
	uint64_t limit, used;
	struct buf entries;
	size_t next;
	_Atomic bool has_failed;
};

/* [main] Creates the spool file, limited to 4 GiB and a tenth of the free space. On failure, the spool stores
 * nothing. */
void spool_open(struct spool *s);
/* [main] Closes the spool file, which deletes it. */
void spool_close(struct spool *s);
/* [main] Begins a pass; with @forget, discards the stored ranges. Both passes must request the same ranges in the same
 * order. */
void spool_rewind(struct spool *s, bool forget);
/* [main] Reserves space for @range in the checking pass. Returns its offset in the spool, or SPOOL_NONE if the spool is
 * full. */
uint64_t spool_reserve(struct spool *s, const struct spool_range *range);
/* [main] Returns the offset of @range, the next range of the writing pass, or SPOOL_NONE if it was not stored. */
uint64_t spool_find(struct spool *s, const struct spool_range *range);

/* [any] Stores @data at the offset @at, unless that is SPOOL_NONE. A failed write disables the spool. */
void spool_write(struct spool *s, uint64_t at, const struct buf *data);
/* [any] Replaces the content of @ret by @length bytes at the offset @at. Returns false for SPOOL_NONE or a failed
 * read. */
bool spool_read(const struct spool *s, uint64_t at, size_t length, struct buf *ret);

#endif
