/* SPDX-License-Identifier: Apache-2.0
 * Restores from one target share the link to it, so they fill their disks in the order of `ha.priority`. A job learns
 * its VM's priority when it defines the VM, and then stays pending until its turn. */
#ifndef KEDGE_BACKUP_RESTORE_ORDER_H
#define KEDGE_BACKUP_RESTORE_ORDER_H

#include "features/backup/internal.h"

#define JOBS_PER_TARGET 4 /* the limit for concurrent jobs on one node */

/* [loop] Returns whether this node must delay the restore @job, because other restores from @target come first. */
bool restore_must_wait(const struct backups *b, const struct store_job *job, const char *target);
/* [loop] Returns whether the instant restore @t may begin its background copy of the blocks that no client waits
 * for. */
bool restore_may_copy(const struct task *t);

#endif
