/* SPDX-License-Identifier: Apache-2.0
 * Lists the disks that backups leave out, because they have `backup: false`. Both kedged and the CLI use this.
 * Any thread may call these functions. */
#ifndef KEDGE_BACKUP_KINDS_SKIPPED_DISKS_H
#define KEDGE_BACKUP_KINDS_SKIPPED_DISKS_H

#include "features/backup/repository/protocol.h"
#include "proto/result.h"

/* Adds the disk @name, which has the position @disk in its VM, to @skipped. */
void skipped_add(struct skipped_disks *skipped, size_t disk, const char *name);

/* The key `skipped_disks`, for RESULT_KEYS. The row is a struct skipped_disks. */
extern const struct result skipped_disks_result;
/* Packs the names of the @skipped disks as the key `skipped_disks`. Packs nothing if there are none. */
void skipped_pack(const struct skipped_disks *skipped, struct pack *p);
/* Returns the disks in the key `skipped_disks` of @map. They are numbered from 0, since the key has no positions. */
struct skipped_disks skipped_unpack(const struct msgpack_object *map);

/* A description of skipped disks, such as "disk video", "disks video, scratch", "disks video and 2 more", or "". */
struct skipped_text {
	char text[REASON_BYTES_MAX];
};
/* Returns the description of the @skipped disks. Names that do not fit are counted instead of being truncated. */
struct skipped_text skipped_describe(const struct skipped_disks *skipped);

#endif
