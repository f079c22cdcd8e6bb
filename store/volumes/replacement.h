/* SPDX-License-Identifier: Apache-2.0
 * New volumes that an instant rollback puts in the place of a VM's disks (FEATURE_REPLACED_DISKS;
 * docs/internals/instant-restore.md, R11). Everything is [loop].
 *
 * Until the exchange, the row of such a volume in `restoring` has no VM, and has the ID of that disk as its `uuid`. */
#ifndef KEDGE_STORE_REPLACEMENT_H
#define KEDGE_STORE_REPLACEMENT_H

#include "store/store.h"

enum { COMMAND_RESTORE_REPLACE = 262 };

/* In the entry that creates the volume @name. It is locked, and deleted if the job ends before the exchange. */
struct command_restore_replace {
	char job[NAME_BYTES_MAX];
	uint32_t attempt;
	char name[NAME_BYTES_MAX], original[VOLUME_NAME_ID];
	uint32_t disk; /* its position in the point */
};

extern const struct message_type command_restore_replace_type;

static inline bool store_is_replacement(const struct store_restoring *row)
{
	return !row->vm[0] && row->uuid[0];
}

/* 0, or -EINVAL with the reason why the volumes of @job cannot take the place of their disks. */
[[nodiscard]] int store_check_replacements(struct store *s, const char *job, struct err *e);

/* For the store only. The exchange gives the rows of @job their VM, which is to start. */
void store_apply_restore_replace(struct store *s, const struct command_restore_replace *c, struct store_result *r);
void store_exchange_replacements(struct store *s, const char *job, struct store_result *r);

#endif
