/* SPDX-License-Identifier: Apache-2.0
 * Which nodes hold the repositories of the built-in target (FEATURE_BACKUP; docs/internals/snapshots.md, B14). */
#ifndef KEDGE_STORE_SNAPSHOTS_H
#define KEDGE_STORE_SNAPSHOTS_H

#include "store/backups/backup.h"

#define BUILTIN_TARGET      "builtin"
#define SNAPSHOT_COPIES     2
#define SNAPSHOT_COPIES_MAX 3 /* in the log's format */

enum { COMMAND_SNAPSHOT_COPIES = 195 };

/* The directory UUID.ID on a node. */
struct snapshot_copy {
	uint32_t number; /* of the node; 0 after the last copy */
	uint64_t id;     /* the row's version when its owner began the copy */
};

/* The numbers are in the log. */
enum snapshot_action {
	SNAPSHOT_SET,     /* @copies are complete, and replace the list */
	SNAPSHOT_RELEASE, /* nothing is left to clean up; the repository has no owner until the next claim */
	SNAPSHOT_DROP,    /* forget the repository, so that the nodes erase it */
};

/* Accepted only from the owner. */
struct command_snapshot_copies {
	char uuid[UUID_BYTES];
	uint64_t gen;
	uint32_t action; /* enum snapshot_action or enum former_action */
	struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
};

extern const struct message_type command_snapshot_copies_type;

/* [any] */
bool store_target_is_builtin(const char *target);

/* Everything below is [loop]. Ordered by node. */
size_t store_snapshot_copies(struct store *s, const char *uuid, struct snapshot_copy ret[SNAPSHOT_COPIES_MAX]);
/* Whether the directory of @copy will never be needed again. Once true, it stays true. */
bool store_snapshot_copy_is_obsolete(struct store *s, const char *uuid, const struct snapshot_copy *copy);

/* For store_apply() only. */
void store_apply_snapshot_copies(struct store *s, const struct command_snapshot_copies *c, struct store_result *r);
/* @node is being removed. */
void store_snapshots_leave(struct store *s, uint32_t node);

#endif
