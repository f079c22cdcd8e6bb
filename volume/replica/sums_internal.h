/* SPDX-License-Identifier: Apache-2.0
 * What the cache of checksums shares with the rules that use it. */
#ifndef KEDGE_VOLUME_SUMS_INTERNAL_H
#define KEDGE_VOLUME_SUMS_INTERNAL_H

#include "volume/replica/sums.h"

#include <pthread.h>

#define EXTENT_SECTORS ((uint64_t)VOLUME_EXTENT_BYTES / VOLUME_SECTOR_BYTES)

/* As stored, little-endian. */
struct sums_page {
	char magic[8];
	uint32_t crc, number;
	union {
		struct { /* page 0 */
			uint64_t id;
			uint64_t left_in;    /* the incarnation of sums_leave(); 0: it is open, or has crashed */
			uint64_t is_partial; /* checksums may be unknown outside the intents */
		};
		struct {
			uint8_t unknown[SUMS_PAGE_SECTORS / 8], doubted[SUMS_PAGE_SECTORS / 8];
			uint32_t values[SUMS_PAGE_SECTORS];
		};
	};
};

static_assert(sizeof(struct sums_page) == VOLUME_PAGE_BYTES, "a page has no padding");

/* Page @index + 1 of the file. */
struct sums_slot {
	uint32_t index;
	bool is_dirty, is_used;
	struct sums_page page;
};

struct page_set {
	uint8_t *bits;
	uint32_t end, n;
};

/* Locks are taken in the order of their fields. */
struct sums {
	struct sums_files files;
	uint64_t id;
	pthread_mutex_t sync_lock; /* the kernel reports an error to one caller only; also held to write page 0 */
	pthread_mutex_t file_lock; /* held to move a page between the file and its slot */
	pthread_mutex_t lock;      /* of the fields below; never held during I/O */
	int sync_error;
	bool is_partial;               /* as in page 0 */
	struct page_set stale;         /* the file's page may be outdated */
	struct page_set stale_extents; /* but only in these */
	struct page_set due;           /* the page may have unknown checksums */
	unsigned n_slots, n_cached;
	struct sums_slot **slots; /* by index modulo n_slots */
};

void sums_lock(pthread_mutex_t *lock);
void sums_unlock(pthread_mutex_t *lock);

bool page_set_has(const struct page_set *set, uint32_t index);
void page_set_put(struct page_set *set, uint32_t index, bool on);
uint32_t page_set_next(const struct page_set *set, uint32_t from); /* UINT32_MAX: none */

void sums_page_seal(struct sums_page *page, uint32_t number);
bool sums_page_is_intact(struct sums_page *page, uint32_t number);

enum sums_access {
	SUMS_MAY_BLOCK = 1,
	SUMS_SKIP_BLANK = 2, /* -ENODATA for an uncached page whose sectors were never written */
	SUMS_MAY_WRITE = 4,  /* as sums_range.may_write */
};

/* On success, the caller holds @s->lock. @access: enum sums_access. -EAGAIN: it would block. */
int sums_page_get(struct sums *s, uint32_t index, unsigned access, struct sums_slot **ret);
/* Bring the file's page up to date. */
int sums_page_save(struct sums *s, uint32_t index);
/* Write all dirty pages. @releases: also free those that were not used since the last such call. */
int sums_cache_save(struct sums *s, bool releases);

#endif
