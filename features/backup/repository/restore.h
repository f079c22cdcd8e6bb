/* SPDX-License-Identifier: Apache-2.0
 * What the operations that write the disks of a point share. Everything is [main] unless it says otherwise. */
#ifndef KEDGE_REPOSITORY_RESTORE_H
#define KEDGE_REPOSITORY_RESTORE_H

#include "features/backup/repository/device.h"
#include "features/backup/repository/spool.h"

#define JOBS       TARGET_REQUESTS_MAX
#define JOB_PIECES 256

struct piece {
	struct blob blob;
	size_t disk;
	uint64_t chunk;
};

/* One ranged read of a pack. */
struct job {
	struct task task;
	struct restore *restore;
	struct spool_range range;
	uint64_t spooled, gap_bytes;
	struct piece pieces[JOB_PIECES];
	size_t n;
	bool has_damage; /* that it has skipped */
	struct codec codec;
	struct buf sealed, plain;
};

struct restore {
	struct repository *r;
	struct inputs inputs;
	struct manifest point, previous;
	const struct disk *disks[REPOSITORY_DISKS_MAX];
	struct device devices[REPOSITORY_DISKS_MAX];
	bool writes;       /* otherwise this pass only checks */
	bool skips_damage; /* and reports it to the destination (proto/fetch.h) */
	struct spool spool;
	struct job jobs[JOBS];
};

/* Open the point and the destinations, and call @body. */
int restore_perform(struct repository *r, int (*body)(struct restore *s, struct err *e),
		    struct err *e) KEDGE_MUST_CHECK;
/* Add a row to the table `work`. -EBADMSG: the index lacks the chunk. */
int restore_plan_chunk(struct restore *s, size_t disk, uint64_t chunk, const struct id *id, bool is_zero,
		       struct err *e) KEDGE_MUST_CHECK;
/* Read the chunks of that table. */
int restore_fetch_all(struct restore *s, struct err *e) KEDGE_MUST_CHECK;
/* [any] */
int restore_note_damage(struct restore *s, size_t disk, uint64_t chunk, struct err *e) KEDGE_MUST_CHECK;

#endif
