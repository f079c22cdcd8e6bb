/* SPDX-License-Identifier: Apache-2.0
 * A container whose boot files predate 0.10.0 cannot start with a blank mount. */
#ifndef KEDGE_BACKUP_SKIPPED_MOUNTS_H
#define KEDGE_BACKUP_SKIPPED_MOUNTS_H

#include "features/backup/internal.h"

/* [worker] Warn if the point that @t has taken is of such a container, and leaves out a mount. Returns whether it is.
 */
bool skipped_mounts_warn(struct task *t);

#endif
