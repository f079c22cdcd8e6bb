/* SPDX-License-Identifier: Apache-2.0
 * The tables `rewinds` and `restored_copies`. They have wall times, because a restored cluster repeats its log indexes.
 */
#include "store/volumes/rewinds.h"

#include "store/internal.h"

/* The time grows even if the clock has gone back. */
void store_rewind_note(struct store *s, const char *volume)
{
	if (s->level >= FEATURE_HARDWARE_4)
		sql_write(&s->q,
			  "INSERT INTO rewinds VALUES(?1,?2) ON CONFLICT(volume) DO UPDATE SET at = max(?2, at + 1)",
			  "su", volume, s->wall);
}

uint64_t store_volume_rewound_at(struct store *s, const char *volume)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT at FROM rewinds WHERE volume=?", "s", volume);
	uint64_t at = 0;

	while (sql_row(&s->q, st))
		at = sql_u64(st, 0);
	return at;
}

void store_copy_note(struct store *s, const char *volume)
{
	if (s->level >= FEATURE_INSTANT_RESTORE)
		sql_write(&s->q, "REPLACE INTO restored_copies VALUES(?,?)", "su", volume, s->wall);
}

uint64_t store_volume_copied_at(struct store *s, const char *volume)
{
	return sql_number(&s->q, sql_query(&s->q, "SELECT at FROM restored_copies WHERE volume=?", "s", volume));
}

void store_vm_history(struct store *s, const struct store_vm *vm, struct buf *ret)
{
	sqlite3_stmt *st = sql_query(
		&s->q,
		"SELECT ifnull(origin, id), fork + ifnull(origin_fork, 0), at FROM volumes INDEXED BY volumes_vm"
		" LEFT JOIN rewinds ON rewinds.volume = id LEFT JOIN origins ON origins.volume = id"
		" WHERE tenant='default' AND vm=? AND disk NOT IN (?,?,?) ORDER BY disk",
		"suuu", vm->spec.name, (uint64_t)VM_ATTACHED_DISK, (uint64_t)VM_DETACHING_DISK,
		(uint64_t)VM_FIRMWARE_DISK);
	char id[VOLUME_NAME_ID];

	buf_printf(ret, "%s", vm->spec.uuid);
	for (bool is_first = true; sql_row(&s->q, st); is_first = false) {
		unsigned long long forked = sql_u64(st, 1), rewound = sql_u64(st, 2);

		sql_str(st, 0, id, sizeof id);
		if (is_first || forked || rewound)
			buf_printf(ret, " %s %llu %llu", id, forked, rewound);
	}
}
