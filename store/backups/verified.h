/* SPDX-License-Identifier: Apache-2.0
 * When the data of each repository was last verified (FEATURE_VERIFIED_AGE). A repository's packs form slices by their
 * names, and scheduled verifications read these in turn. Everything is [loop]. */
#ifndef KEDGE_STORE_BACKUPS_VERIFIED_H
#define KEDGE_STORE_BACKUPS_VERIFIED_H

#include "store/backups/backup.h"

#define COMMAND_BACKUP_SLICES 281
#define VERIFIED_SLICES       100 /* part of the stored format */

/* A verification has found @count slices intact, from @first on and wrapping around. */
struct command_backup_slices {
	struct repository_key key;
	uint32_t first, count;
};
extern const struct message_type command_backup_slices_type;

/* The slice that was verified least recently. */
uint32_t store_next_slice(struct store *s, const struct repository_key *key);
/* The time since which all data of @row has been written or read back. Times after @wall are ignored. 0: the
 * repository has no points, or no time is valid. */
usec_t store_verified_since(struct store *s, const struct store_repository *row, usec_t wall);

/* Whether any repository on @target has points. */
bool store_target_has_points(struct store *s, const char *target);

/* For store_apply() only. */
void store_apply_backup_slices(struct store *s, const struct command_backup_slices *c, struct store_result *r);
/* Delete the rows whose repositories are gone. */
void store_slices_tidy(struct store *s);

#endif
