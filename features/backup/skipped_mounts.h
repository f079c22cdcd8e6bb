/* SPDX-License-Identifier: Apache-2.0
 * Warns of containers that could not start after a restore: boot files from before release 0.10.0 cannot format a
 * mounted disk that was restored blank. */
#ifndef KEDGE_BACKUP_SKIPPED_MOUNTS_H
#define KEDGE_BACKUP_SKIPPED_MOUNTS_H

#include "features/backup/internal.h"

/* [worker] Adds a warning to @t, and returns true, if its backup leaves out a mounted disk of a container with boot
 * files from before release 0.10.0. */
bool skipped_mounts_warn(struct task *t);

#endif
