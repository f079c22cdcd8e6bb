/* SPDX-License-Identifier: Apache-2.0
 * Jobs that are not those of backups lock volumes as a restore does. From FEATURE_DIRECT_IMPORTS on, such a job can
 * send a COMMAND_RESTORE_BEGIN for each of several VMs. Its COMMAND_RESTORE_END covers all of them, and takes effect
 * while the job is active too. */
#ifndef KEDGE_STORE_RESTORE_H
#define KEDGE_STORE_RESTORE_H

#include "store/store.h"

/* [loop] As store_restoring(), for the job's first VM whose name sorts after @vm. NULL: its first one. */
size_t store_restoring_after(struct store *s, const char *job, const char *vm,
			     struct store_restoring ret[VM_DISKS_MAX]);

#endif
