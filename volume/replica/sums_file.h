/* SPDX-License-Identifier: Apache-2.0
 * Checksums on real files: the hash function, and `sums` beside the `data` of a replica. */
#ifndef KEDGE_VOLUME_SUMS_FILE_H
#define KEDGE_VOLUME_SUMS_FILE_H

#include "volume/replica/sums.h"

#define SUMS_FILE "sums"

/* [any] One checksum for each sector of @data. */
void sums_compute(const void *data, uint64_t length, uint32_t *ret);
/* [any] Does each sector of @data have its checksum in @values, unless that is SUMS_UNKNOWN? */
bool sums_match(const uint32_t *values, const void *data, uint64_t length);

/* [worker] sums_open() in the directory @folder. @data stays the caller's, and must outlive the result. With is_new,
 * any existing file is replaced. */
[[nodiscard]] int sums_file_open(int folder, int data, struct sums_options options, struct sums **ret);

struct volume_replica;

/* [any] Tell replica_move_note() of all later writes. Returns the descriptor of the file, which stays that of @s. */
int sums_file_report_writes(struct sums *s, struct volume_replica *r);

/* [worker] SUMS_VERIFY or SUMS_MATCH for the sector at @offset. -EBADMSG: a mismatch. 1: it is doubted. */
int sums_check(struct sums *s, enum sums_action action, uint64_t offset, const void *data);

/* [worker] SEEK_DATA on @data up to @end, where a hole that should not be one counts as data. @s may be NULL. */
uint64_t sums_next_data(struct sums *s, int data, uint64_t offset, uint64_t end);

/* [worker] V64: how far the checksums agree that the hole from @offset to @end has lost no data. It may stop early. */
uint64_t sums_hole_end(struct sums *s, uint64_t offset, uint64_t end);

#endif
