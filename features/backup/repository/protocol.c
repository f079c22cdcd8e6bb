/* SPDX-License-Identifier: Apache-2.0
 * The encodings of kedge-backup's messages, and helpers that both sides of the protocol use. */
#include "features/backup/repository/protocol.h"

#include <stdlib.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number, ...)                                            \
	static const struct message_field var##_fields[] = {__VA_ARGS__}; \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct repository_request
TYPE(repository_request, REPOSITORY_REQUEST, F(U32, operation), F(STR, cache), F(U64, generation), F(U64, revision),
     F(BIN, state), F(STR, point), F(STR, previous), F(STR, spare), F(U32, keep.last), F(U32, keep.hourly),
     F(U32, keep.daily), F(U32, keep.weekly), F(U32, keep.monthly), F(U32, keep.yearly), F(U64, keep.within_sec),
     F(BOOL, accept_loss), F(U32, read_percent), F(U64, bytes_per_sec), F(U64, quota_bytes), F(U64, repack_bytes),
     F(U32, patience_sec), F(BOOL, wants_shadows), F(U64, held_before), F(BOOL, wants_digests), F(BOOL, reads_changes),
     F(U64, deltas_before), F(BOOL, shares_link), F(STR, reader), F(U32, first_slice), F(BOOL, lists_clusters),
     F(BOOL, wants_lookup), F(BIN, needed), F(BOOL, shortens), F(BOOL, reads_new), F(U32, many_points),
     F(U32, query.newest), F(BOOL, query.named), F(STR, query.prefix), F(U32, query.page), F(U64, query.before));
#undef T

#define T struct repository_location
TYPE(repository_location, REPOSITORY_LOCATION, F(U32, target), F(STR, url), F(STR, path), F(STR, region),
     F(STR, account), F(STR, secret), F(STR, password), F(BIN, ca), F(STR, proxy), F(STR, no_proxy), F(U32, copies),
     F(U64, as_of), F(BOOL, is_awaited), F(STR, name), F(STR, cluster), F(BOOL, is_rotated), F(BOOL, is_prepared),
     F(STR, newest), F(BOOL, lists_in_state));
#undef T

#define T struct repository_copy
TYPE(repository_copy, REPOSITORY_COPY, F(STR, directory), F(STR, node), F(BOOL, is_new), F(BIN, keys), F(U64, former));
#undef T

#define T struct repository_ready
TYPE(repository_ready, REPOSITORY_READY, F(BOOL, has_base), F(BOOL, is_unprotected), F(BOOL, takes_shadows));
#undef T

#define T struct repository_disk
TYPE(repository_disk, REPOSITORY_DISK, F(STR, name), F(STR, export), F(BOOL, is_view), F(U32, holds), F(U64, bytes),
     F(U64, data_bytes), F(STR, shadow), F(STR, key), F(BOOL, skips_lost), F(BOOL, is_blank));
#undef T

#define T struct repository_file
TYPE(repository_file, REPOSITORY_FILE, F(STR, name), F(U64, bytes));
#undef T

#define T struct repository_point
#define POINT_FIELDS                                                                                                   \
	F(STR, id), F(U64, number), F(U64, time), F(STR, vm), F(STR, name), F(STR, note), F(BOOL, frozen),             \
		F(U64, bytes), F(U64, added_bytes), F(BOOL, damaged), F(BOOL, freeze_failed), F(BOOL, has_shadows),    \
		F(U64, lost_bytes), F(STR, utc_offset), F(U32, skipped.set), F(STR, skipped.names), F(U32, keep.last), \
		F(U32, keep.hourly), F(U32, keep.daily), F(U32, keep.weekly), F(U32, keep.monthly),                    \
		F(U32, keep.yearly), F(U64, keep_erased_sec), F(BOOL, is_extra), F(BOOL, inherits_keep),               \
		F(BOOL, keeps_all)
TYPE(repository_start, REPOSITORY_START, POINT_FIELDS);
/* This encoding is also stored on the target, in the ledger. */
TYPE(repository_point, REPOSITORY_POINT, POINT_FIELDS);
#undef T

/* This encoding is also stored on the target, as the header of a delta. */
#define T struct repository_step
TYPE(repository_step, REPOSITORY_STEP, F(U32, action), F(BOOL, is_found), F(U64, delta.chain), F(U64, delta.number),
     F(U64, delta.term), F(STR, delta.newest), F(U64, delta.time), F(STR, delta.reader), F(U64, delta.reader_time),
     F(STR, delta.sizes), F(U32, delta.parts), F(U64, delta.bytes), F(BOOL, delta.is_waiting), F(STR, error));
#undef T

#define T struct repository_entry
TYPE(repository_entry, REPOSITORY_ENTRY, F(STR, name));
#undef T

#define T struct repository_progress
TYPE(repository_progress, REPOSITORY_PROGRESS, F(U64, done), F(U64, total), F(U64, sent), F(U64, received));
#undef T

#define T struct repository_commit
TYPE(repository_commit, REPOSITORY_COMMIT, F(U64, revision), F(BIN, state), F(STR, base), F(U32, points),
     F(STR, newest), F(U64, newest_time), F(U64, stored_bytes), F(U64, number), F(BIN, changes));
#undef T

#define T struct repository_answer
TYPE(repository_answer, REPOSITORY_ANSWER, F(BOOL, committed), F(BOOL, must_yield));
#undef T

#define T              struct repository_result
#define B(kind, field) F(kind, space.bucket.field)
#define BUCKET_FIELDS                                                                                                \
	B(BOOL, is_known), B(BOOL, has_read_lifecycle), B(STR, expiry_rule), B(U32, expiry_days), B(BOOL, archives), \
		B(BOOL, has_versions), B(U32, versions_days), B(BOOL, can_erase_versions), B(BOOL, is_lock_enabled), \
		B(U32, lock_days), B(STR, lock_mode), B(BOOL, extends_lock), B(U64, credentials_expire)
TYPE(repository_result, REPOSITORY_RESULT, F(U32, outcome), F(STR, error), F(STR, point), F(U64, done), F(U64, sent),
     F(U64, received), F(U64, freed_bytes), F(U32, forgotten), F(BOOL, more), F(BOOL, is_untouched), F(U64, lost_bytes),
     F(BOOL, has_damage), F(U32, slices), F(U64, space.total_bytes), F(U64, space.free_bytes),
     F(STR, space.recycle_bin), F(BOOL, space.is_bin_unproven), F(STR, lookup_error), F(U32, held), BUCKET_FIELDS,
     F(U64, omitted), F(U64, latest));
#undef T

const char *const repository_keep_names[REPOSITORY_KEEP_RULES] = {"last",   "hourly",  "daily",
								  "weekly", "monthly", "yearly"};

bool repository_keep_expires(const struct repository_keep *keep)
{
	bool expires = keep->within_sec > 0;

	for (size_t i = 0; i < REPOSITORY_KEEP_RULES; i++)
		expires |= keep->counts[i] > 0;
	return expires;
}

bool repository_is_cluster(const char *name)
{
	static const char pattern[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
	size_t n = 0;

	while (pattern[n] && name[n] && strchr(pattern[n] == '-' ? "-" : "0123456789abcdef", name[n]))
		n++;
	return !pattern[n] && !name[n];
}

uint32_t repository_chunk_bytes(uint64_t disk_bytes)
{
	if (disk_bytes <= 256ULL << 30)
		return 64u << 10;
	return disk_bytes <= 1ULL << 40 ? 256u << 10 : 1u << 20;
}

uint64_t repository_delta_disk_bytes(const struct repository_delta *delta, size_t disk)
{
	const char *at = delta->sizes;

	for (; disk > 0 && strchr(at, ' '); disk--)
		at = strchr(at, ' ') + 1;
	return disk == 0 ? strtoull(at, NULL, 10) : 0;
}
