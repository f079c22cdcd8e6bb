/* SPDX-License-Identifier: Apache-2.0
 * The operations that copy a repository to another target, and that follow rotated disks. Functions are [main]. */
#ifndef KEDGE_REPOSITORY_TRANSFER_H
#define KEDGE_REPOSITORY_TRANSFER_H

#include "features/backup/repository/internal.h"

/* ---- transfer.c ---- */

/* Runs SEND. -EBADMSG: all files were sent, but some of them are damaged. -ENOLINK: the receiver has ended. */
[[nodiscard]] int send_run(struct repository *r, struct err *e);
/* Runs RECEIVE. -ENOLINK: the sender has ended. */
[[nodiscard]] int receive_run(struct repository *r, struct err *e);

/* ---- open.c ---- */

/* Makes the target's path a copy of the repository with @key and the sealed @config, unless it already is one. -EINVAL:
 * the path has another repository. */
[[nodiscard]] int repository_install(struct repository *r, const struct key *key, const struct buf *config,
				     struct err *e);

/* ---- rotation.c ---- */

/* Runs LABEL. */
[[nodiscard]] int label_run(struct repository *r, struct err *e);
/* Returns whether another disk would explain the missing points, but the target is not known to have rotated ones. */
bool rotation_is_possible(const struct repository *r);
/* Returns false unless the target's disks are rotated. Otherwise discards what the state says about the previous disk,
 * so that loading the points adopts those of the attached one. */
bool rotation_forget_disk(struct repository *r);
/* Calls rotation_forget_disk() if the attached disk lacks the state's newest point. */
[[nodiscard]] int rotation_check_newest(struct repository *r, struct err *e);
/* Completes points_load() on rotated disks: adopts the points that the state does not know, and makes the numbers of
 * new points continue those of all disks. */
[[nodiscard]] int rotation_adopt_points(struct repository *r, struct err *e);

#endif
