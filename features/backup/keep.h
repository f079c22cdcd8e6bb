/* SPDX-License-Identifier: Apache-2.0
 * Passes the retention of the backup policies to new points and to prunes (B26). Functions are [worker]. */
#ifndef KEDGE_BACKUP_KEEP_H
#define KEDGE_BACKUP_KEEP_H

#include "features/backup/internal.h"

/* Records in the new @point the retention that applies to the task's repository now. */
[[nodiscard]] int keep_describe_point(struct task *t, struct repository_point *point);
/* Completes the @request of a prune with what the retention keeps. @needed is the storage for request->needed. If the
 * task shortens the retention, returns -EINVAL unless the policies have the one that was confirmed. A dry run
 * confirms none, and finds the policies' retention in t->spec.retention afterwards. */
[[nodiscard]] int keep_complete_prune(struct task *t, struct repository_request *request, struct buf *needed);
/* [any] Writes a message about the @held points that only an earlier retention keeps, or "" if there are none. */
void keep_describe_held(uint32_t held, char ret[BACKUP_TEXT_BYTES_MAX]);

#endif
