/* SPDX-License-Identifier: Apache-2.0
 * What happens when a target's storage is replaced: a reset, a copy to another target, and rotated disks
 * (FEATURE_TARGET_CHANGES). Functions are [worker] unless they are marked otherwise.
 *
 * Both jobs work on one repository after another. In their spec, source.vm is the target that the user has named, and
 * source.key.target the one that changes. */
#ifndef KEDGE_BACKUP_TARGET_CHANGES_H
#define KEDGE_BACKUP_TARGET_CHANGES_H

#include "features/backup/internal.h"

#define BACKUP_JOB_RESET BACKUP_JOB_PREFIX "-reset"
#define BACKUP_JOB_COPY  BACKUP_JOB_PREFIX "-copy"

/* The store's rows of one target. Set @target, and free() @v. */
struct target_rows {
	char target[NAME_BYTES_MAX];
	bool is_rotated;
	struct target_row {
		struct backup_source source;
		uint32_t points;
		uint64_t stored_bytes;
	} *v;
	size_t n;
};

/* ---- target_reset.c ---- */

/* [loop] Fills in the fields of @ret that name the cluster, and that tell of the target's disks. @row is the
 * repository's. */
void target_describe_location(const struct backups_config *config, const struct backup_target_spec *target,
			      const struct store_repository *row, struct repository_location *ret);
/* Before a backup to rotated disks, finds out whether the attached one may be used, and sets location->is_prepared. */
[[nodiscard]] int target_check_disk(const struct operation *op, struct repository_location *location);

[[nodiscard]] int target_load_rows(struct task *t, struct target_rows *ret);
/* Makes @source the task's repository, which it has not claimed yet. */
[[nodiscard]] int target_select(struct task *t, const struct backup_source *source);
/* [loop] Fails with PROTO_E_CONFLICT if forgetting the repositories of @target would end a hold, or stall a VM. */
[[nodiscard]] int target_check_reset(struct store *store, const char *target, struct err *e);
/* Runs a reset: forgets the repositories that the storage lacks, or prepares a rotated disk. */
int target_reset_run(struct task *t);

/* ---- target_copy.c ---- */

/* Runs a copy of all repositories that the cluster source.cluster has on one target to another. */
int target_copy_run(struct task *t);

#endif
