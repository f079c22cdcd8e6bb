/* SPDX-License-Identifier: Apache-2.0
 * The checksums of a replica's sectors: a bounded cache over the file `sums` (V43, docs/internals/disk-format.md).
 *
 * A sector's checksum is known or unknown. A write records it, a read verifies a known one and learns an unknown one.
 * A crash makes those under write intents unknown; one that is then learned with another value is doubted (V45).
 *
 * Any thread may call any function, but no read may overlap a write between its I/O and its sums_apply(). Only
 * sums_apply() without @may_block and sums_status() never wait for the disk. */
#ifndef KEDGE_VOLUME_SUMS_H
#define KEDGE_VOLUME_SUMS_H

#include "volume/replica/format.h"

#define SUMS_PAGE_SECTORS 960U
#define SUMS_UNKNOWN      UINT32_MAX /* no sector has this checksum */

struct sums;

/* The files; the simulator supplies its own. Results are 0 or a negative errno. */
struct sums_files {
	void *ctx;
	/* One page of `sums`. -ENODATA: it was never written. -EAGAIN: not without blocking. */
	int (*read)(void *ctx, uint64_t page, void *ret, bool may_block);
	int (*write)(void *ctx, uint64_t page, const void *content);
	int (*sync)(void *ctx);
	/* The first allocated sector of `data` from @sector on, or UINT64_MAX. */
	uint64_t (*next_data)(void *ctx, uint64_t sector);
	void (*close)(void *ctx);
};

struct sums_options {
	uint64_t id;            /* that the file must have */
	bool is_new;            /* the file is empty */
	bool is_blank;          /* with @is_new: so is `data` */
	uint64_t size;          /* of the volume */
	uint64_t incarnation;   /* of the replica */
	const uint8_t *intents; /* as found on the disk; NULL: none */
	uint64_t file_pages;
	unsigned cache_pages;
};

/* Takes @files, also on failure. -ESTALE: the file is damaged or belongs to other data. */
[[nodiscard]] int sums_open(const struct sums_files *files, const struct sums_options *options, struct sums **ret);
/* Saves nothing. Returns NULL. */
struct sums *sums_free(struct sums *s);

enum sums_action {
	SUMS_RECORD,  /* the sectors were written */
	SUMS_FORGET,  /* their write failed */
	SUMS_VERIFY,  /* they were read */
	SUMS_MATCH,   /* the values are from another replica: an unknown checksum is a mismatch */
	SUMS_CONFIRM, /* the values are from another replica: a doubt ends where they match (V46) */
	SUMS_ACCEPT,  /* likewise, but all doubts end */
};

struct sums_range {
	bool may_write; /* a dirty page may go to the page cache, also where the call must not block */
	enum sums_action action;
	uint64_t first, n;      /* sectors */
	const uint32_t *values; /* their checksums; NULL: all sectors are zeroes, whose checksum is 0 */
	bool is_doubted;        /* result of SUMS_VERIFY; of SUMS_CONFIRM and SUMS_ACCEPT: a doubted sector differs */
};

/* -EBADMSG: a mismatch. -EAGAIN: repeat the call with @may_block. */
int sums_apply(struct sums *s, struct sums_range *range, bool may_block);

/* For a copy of the sectors, in the form that SUMS_RECORD takes. @s may be NULL. */
void sums_get(struct sums *s, uint64_t first, uint64_t n, uint32_t *ret);

/* The first sector from @first on that is known not to be zeroes, or @end. */
uint64_t sums_next_nonzero(struct sums *s, uint64_t first, uint64_t end);
/* The same, but also one that had data before a crash, or is doubted. */
uint64_t sums_next_suspect(struct sums *s, uint64_t first, uint64_t end);

/* Before an intent is cleared, its extent must be saved and then synced. After a failed sync, all later ones fail. */
[[nodiscard]] int sums_save_extent(struct sums *s, uint32_t extent, bool keeps_doubts);
[[nodiscard]] int sums_sync(struct sums *s);

/* All I/O has ended: the next opening in this incarnation may trust everything. */
int sums_leave(struct sums *s, uint64_t incarnation);
/* Write out what has changed, and release the pages that were not used since the last call. */
void sums_tidy(struct sums *s);

/* The first sector from @first on that should be read to learn its checksum, or @end, the end of the volume. */
uint64_t sums_next_unknown(struct sums *s, uint64_t first, uint64_t end);

struct sums_status {
	uint64_t unknown_bytes; /* an upper bound */
	bool has_stale;         /* pages that a crash has outdated were not looked at yet */
	bool needs_tidy;
};

struct sums_status sums_status(struct sums *s);

#endif
