/* SPDX-License-Identifier: Apache-2.0
 * Restores from one target share its link, so they fill their disks in the order of `ha.priority`. A job learns the
 * priority when it defines its VM, and is then pending until its turn. */
#ifndef KEDGE_BACKUP_RESTORE_ORDER_H
#define KEDGE_BACKUP_RESTORE_ORDER_H

#include "features/backup/internal.h"

#define JOBS_PER_TARGET 4 /* on one node */

/* [loop] Whether this node must not run the restore @job from @target yet. */
bool restore_must_wait(const struct backups *b, const struct store_job *job, const char *target);
/* [loop] Whether the instant restore @t may begin to fetch what no client waits for. */
bool restore_may_copy(const struct task *t);

#endif
