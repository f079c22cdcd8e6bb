/* SPDX-License-Identifier: Apache-2.0
 * What restores (restore.c) share with rollbacks (rollback.c): writing a point to the locked disks of a job. The
 * conventions are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_FILL_H
#define KEDGE_BACKUP_FILL_H

#include "features/backup/internal.h"

#include <errno.h>

/* A point whose data the disks are known to contain. That holds only while each disk keeps the primary noted here. */
struct held {
	char point[DIGEST_BYTES_MAX];
	uint32_t disks; /* a bit for each disk that has the same position there and in the job's point */
	uint32_t primary_since[VM_DISKS_MAX];
};

/* The unfilled disks of the job whose primary is this node. */
struct fill {
	usec_t deadline;
	struct held held;
	bool is_resumed; /* an earlier attempt may have written to new disks */
	size_t n;
	struct repository_disk disks[VM_DISKS_MAX];
	struct command_restore_filled filled[VM_DISKS_MAX];
	bool has_data; /* the point has data for some disk; the other disks have an empty name */
	bool has_others;
	bool may_have_written;
};

/* Turns any error but -ECANCELED into -EINVAL, so that a change that the leader has refused fails the job. A superseded
 * attempt is refused too, but its report is ignored anyway. */
static inline int as_permanent(int rc)
{
	return rc < 0 && rc != -ECANCELED ? -EINVAL : rc;
}

/* [any] Returns the command that unlocks the volume @v of the task's job. */
struct command_restore_filled fill_command(const struct task *t, const struct store_volume *v);
/* [any] Appends the commands that unlock the disks in @fill. */
void fill_add_commands(const struct fill *fill, struct buf *ret);
/* [any] Appends the command with which @volume gets disk number @disk of the point, whatever its own position is. */
void restore_add_source(const struct task *t, const char *volume, uint32_t disk, struct buf *ret);
/* Writes the job's disks whose primary is this node, and adds their unlocking to t->effect. Returns -EREMOTE if other
 * nodes have disks left to fill. */
[[nodiscard]] int fill_disks(struct task *t, struct fill *fill);

#endif
