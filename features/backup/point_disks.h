/* SPDX-License-Identifier: Apache-2.0
 * Finds the disks of a restore point by their names, and matches them with the disks that the VM has now. The
 * conventions are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_POINT_DISKS_H
#define KEDGE_BACKUP_POINT_DISKS_H

#include "features/backup/internal.h"

/* What a rollback does to each disk of a VM. The bits and indexes are the disks' positions in the VM. */
struct disk_match {
	uint32_t written;
	uint32_t sources[VM_DISKS_MAX]; /* for a written disk, its position in the point */
	struct skipped_disks added;     /* the disks that stay as they are, because the point predates them */
	struct skipped_disks skipped;   /* those that the point leaves out, by their positions there */
};

/* [loop] Matches the @n @disks of the task's VM with those of @point. Returns -EINVAL if the VM lacks a disk that the
 * task is to roll back, or if that disk cannot hold the point's data. */
[[nodiscard]] int point_match_disks(struct task *t, const struct opened_point *point, const struct store_volume *disks,
				    size_t n, struct disk_match *ret);
/* [any] Adds to the task's warning the disks that the rollback leaves alone although it was not told to. */
void point_warn_of_unchanged(struct task *t, const struct disk_match *match);

/* [any] Turns @point into the point of a volume that has only the disk t->spec.disk. */
[[nodiscard]] int point_keep_disk(struct task *t, struct opened_point *point);

/* [loop] Checks that the task's VM can be rolled back to @point, and calls point_match_disks(). Returns -EINVAL if the
 * VM is gone, or if the rollback would destroy an isolated VM's data. */
[[nodiscard]] int rollback_compare(struct task *t, const struct opened_point *point, struct disk_match *ret);
/* Calls point_warn_of_unchanged() in a later attempt, because the warning of the first one was not stored. The rollback
 * has succeeded, so a failure is ignored. */
void rollback_repeat_warning(struct task *t);

#endif
