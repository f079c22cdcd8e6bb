/* SPDX-License-Identifier: Apache-2.0
 * Keeps the store below its limit of repositories, so that new subjects always get one. Near the limit, the leader
 * drops the oldest rows of deleted subjects, one at a time. Their repositories stay on the target, where a search finds
 * them. */
#include "features/backup/internal.h"

constexpr usec_t SEARCH_AGAIN_AFTER = 60 * USEC_PER_SEC;

/* Returns whether the store can do without @row: its subject is gone, its data is on a target, and nothing depends on
 * the row to keep that data. */
static bool may_drop(const struct backups *b, const struct store_repository *row)
{
	return !store_target_is_builtin(row->key.target) && !subject_exists(b->config.store, b->config.node, row) &&
	       backups_check_destroy(b, "", row, nullptr) == 0;
}

/* The note has the row's generation, so the store refuses it if a task has claimed the repository meanwhile. */
void records_make_room(struct backups *b, struct buf *ret)
{
	struct command_backup_note note = {.event = BACKUP_DESTROYED};
	const struct store_repository *oldest = nullptr;

	if (b->plan.n_rows <= BACKUP_RECORDS_KEPT || b->plan.level < FEATURE_DISK_RESTORE ||
	    clock_boottime() < b->expiry.next_room)
		return;
	CHECK(b->plan.rows);
	for (const struct store_repository *row = b->plan.rows; row < b->plan.rows + b->plan.n_rows; row++)
		if ((!oldest || row->attempted < oldest->attempted) && may_drop(b, row))
			oldest = row;
	if (!oldest) {
		b->expiry.next_room = clock_boottime() + SEARCH_AGAIN_AFTER;
		return;
	}
	note.key = oldest->key;
	note.gen = oldest->gen;
	text_fit(note.text, sizeof note.text, "the cluster is near its limit of repositories; they stay on the target");
	message_encode(&command_backup_note_type, &note, ret);
}
