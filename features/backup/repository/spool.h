/* SPDX-License-Identifier: Apache-2.0
 * Keeps the ranges that the checking pass of a restore has fetched, so that the writing pass needs neither a second
 * download nor the target. It is an unlinked file in the cache directory, and holds only encrypted data. */
#ifndef KEDGE_REPOSITORY_SPOOL_H
#define KEDGE_REPOSITORY_SPOOL_H

#include "features/backup/repository/format.h"

#define SPOOL_NONE UINT64_MAX

struct spool_range {
	struct id pack;
	uint64_t start, length;
};

/* Zero-initialize. Until spool_open() succeeds, nothing is kept. */
struct spool {
	int fd;
	uint64_t limit, used;
	struct buf entries;
	size_t next;
	_Atomic bool has_failed;
};

/* [main] */
void spool_open(struct spool *s);
void spool_close(struct spool *s);
/* [main] Begin a pass. Both passes must name the same ranges in the same order. */
void spool_rewind(struct spool *s, bool forget);
/* [main] Where the next range will be kept, or is kept. SPOOL_NONE: nowhere. */
uint64_t spool_reserve(struct spool *s, const struct spool_range *range);
uint64_t spool_find(struct spool *s, const struct spool_range *range);

/* [any] Both accept SPOOL_NONE. */
void spool_write(struct spool *s, uint64_t at, const struct buf *data);
bool spool_read(const struct spool *s, uint64_t at, size_t length, struct buf *ret);

#endif
