/* SPDX-License-Identifier: Apache-2.0
 * Jobs that are not those of backups lock volumes as a restore does. From FEATURE_DIRECT_IMPORTS on, such a job can
 * send a COMMAND_RESTORE_BEGIN for each of several VMs. Its COMMAND_RESTORE_END covers all of them, and takes effect
 * while the job is active too. */
#ifndef KEDGE_STORE_RESTORE_H
#define KEDGE_STORE_RESTORE_H

#include "store/store.h"

enum { COMMAND_RESTORE_SOURCE = 263 };

/* In the entry that locks the volume @name: it gets disk number @disk of the point, instead of the one at its own
 * position (FEATURE_DISK_RESTORE). */
struct command_restore_source {
	char job[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	uint32_t disk;
};

extern const struct message_type command_restore_source_type;

/* For the store only. */
void store_apply_restore_source(struct store *s, const struct command_restore_source *c, struct store_result *r);

/* [loop] As store_restoring(), for the job's first VM whose name sorts after @vm. NULL: its first one. */
size_t store_restoring_after(struct store *s, const char *job, const char *vm,
			     struct store_restoring ret[VM_DISKS_MAX]);

#endif
