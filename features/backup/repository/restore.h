/* SPDX-License-Identifier: Apache-2.0
 * The parts that a normal restore and an instant restore share. Functions are [main] unless they are tagged
 * otherwise. */
#ifndef KEDGE_REPOSITORY_RESTORE_H
#define KEDGE_REPOSITORY_RESTORE_H

#include "features/backup/repository/device.h"
#include "features/backup/repository/spool.h"

#define JOBS       TARGET_REQUESTS_MAX
#define JOB_PIECES 256

/* One chunk to restore: its blob, and its position on a destination disk. */
struct piece {
	struct blob blob;
	size_t disk;
	uint64_t chunk;
};

/* One range request to a pack, and the chunks in that range. Each job runs in its own thread. */
struct job {
	struct task task;
	struct restore *restore;
	struct spool_range range;
	uint64_t spooled, gap_bytes; /* the range's offset in the spool, or SPOOL_NONE; its unneeded bytes */
	struct piece pieces[JOB_PIECES];
	size_t n;
	bool has_damage; /* the job has skipped a damaged chunk */
	struct codec codec;
	struct buf sealed, plain;
};

struct restore {
	struct repository *r;
	struct inputs inputs;
	struct manifest point, previous;
	const struct disk *disks[REPOSITORY_DISKS_MAX];
	struct device devices[REPOSITORY_DISKS_MAX];
	bool writes;        /* false during the first pass, which only checks the data */
	bool skips_damage;  /* report damaged chunks to the destination instead of failing (proto/fetch.h) */
	bool locates_later; /* the chunks are found through lookup files, after all of them are scheduled */
	struct spool spool;
	struct job jobs[JOBS];
};

/* Loads the restore point, opens the destination disks, calls @body, and cleans up. Returns the first error. */
[[nodiscard]] int restore_perform(struct repository *r, int (*body)(struct restore *s, struct err *e), struct err *e);
/* Schedules the blob @id to be written as chunk number @chunk of @disk, by adding a row to the SQL table `work`. A
 * chunk with @is_zero needs no blob. -EBADMSG: the index lacks the blob. */
[[nodiscard]] int restore_plan_chunk(struct restore *s, size_t disk, uint64_t chunk, const struct id *id, bool is_zero,
				     struct err *e);
/* Downloads and checks all scheduled chunks that are not zeroes, and the disks that are shadows. Also writes them if
 * s->writes is set. */
[[nodiscard]] int restore_fetch_all(struct restore *s, struct err *e);
/* [any] Tells the destination of an instant restore that a chunk is damaged, by a TRIM request (R6). */
[[nodiscard]] int restore_note_damage(struct restore *s, size_t disk, uint64_t chunk, struct err *e);

#endif
