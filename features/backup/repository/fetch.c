/* SPDX-License-Identifier: Apache-2.0
 * The operations of a restore whose volumes are in use (proto/fetch.h). One writes the maps. Then two run side by side:
 * one copies everything that is absent, in the order of packs, and the other only what clients are waiting for. */
#include "features/backup/repository/restore.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define MAP_PIECE_BYTES (64u << 10)
#define POLL_BUSY       USEC_PER_MS
#define POLL_IDLE       (10 * USEC_PER_MS)
#define BUSY_FOR        USEC_PER_SEC

static uint64_t map_offset(const struct restore *s, size_t i)
{
	return fetch_map_offset(s->inputs.disks[i].bytes);
}

static int check_disks(const struct restore *s, struct err *e)
{
	for (size_t i = 0; i < s->inputs.n_disks; i++) {
		const struct disk *disk = s->disks[i];
		uint64_t bytes = s->inputs.disks[i].bytes;

		if (disk->is_shadow || disk->chunk_bytes % FETCH_BLOCK_BYTES != 0 || disk->bytes > bytes ||
		    s->devices[i].bytes != fetch_map_end(bytes) + FETCH_WANTED_MAX * sizeof(uint64_t))
			return err_set(e, -EINVAL, "disk %s cannot be restored with --instant", disk->name);
	}
	return 0;
}

/* ---- writing the map ---- */

static void mark_chunk(const struct disk *disk, uint64_t chunk, uint8_t *map)
{
	uint64_t offset = chunk * disk->chunk_bytes, end = offset + disk_chunk_length(disk, chunk);

	for (; offset < end; offset += FETCH_BLOCK_BYTES)
		fetch_set_bit(map, offset / FETCH_BLOCK_BYTES, true);
}

/* The empty parts of a sparse disk share one tree, which is looked at once. */
static int build_map(struct restore *s, const struct disk *disk, uint8_t *map, struct err *e)
{
	const struct zero_ids zero = zero_ids(disk);
	struct cursor cursor = {.r = s->r, .disk = disk};
	struct id empty = {{0}}, tree, id;
	int rc = 0;

	for (uint64_t first = 0; rc == 0 && first < zero.chunks; first += DISK_FANOUT) {
		bool has_data = false;

		progress.activity++;
		rc = cursor_tree(&cursor, 0, first, &tree, e);
		if (rc < 0 || id_equal(&tree, &empty))
			continue;
		for (uint64_t chunk = first; rc == 0 && chunk < first + DISK_FANOUT && chunk < zero.chunks; chunk++) {
			rc = cursor_chunk(&cursor, chunk, &id, e);
			if (rc < 0 || id_equal(&id, zero_id(&zero, chunk)))
				continue;
			mark_chunk(disk, chunk, map);
			has_data = true;
		}
		empty = has_data ? empty : tree;
	}
	cursor_free(&cursor);
	return rc;
}

/* Every attempt writes the same bytes to a new volume. */
static int write_maps(struct restore *s, struct err *e)
{
	int rc = check_disks(s, e);

	for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++) {
		uint64_t bytes = fetch_map_bytes(s->inputs.disks[i].bytes);
		uint8_t *map = xcalloc(1, bytes);

		rc = build_map(s, s->disks[i], map, e);
		for (uint64_t at = 0; rc == 0 && at < bytes; at += MAP_PIECE_BYTES)
			if (memcmp(map + at, zeroes(), MAP_PIECE_BYTES) != 0)
				rc = device_write(&s->devices[i], map_offset(s, i) + at, map + at, MAP_PIECE_BYTES, e);
		if (rc == 0)
			rc = device_flush(&s->devices[i], e);
		free(map);
	}
	return rc;
}

int fetch_map_run(struct repository *r, struct err *e)
{
	return restore_perform(r, write_maps, e);
}

/* ---- filling ---- */

/* R6: only what the repository certainly cannot supply is damaged. */
static int plan_block(struct restore *s, size_t i, struct cursor *cursor, uint64_t chunk, struct err *e)
{
	const struct disk *disk = s->disks[i];
	struct id id;
	int rc;

	if (chunk >= disk_chunks(disk))
		return err_set(e, -EINVAL, "the map of disk %s does not belong to the point", disk->name);
	rc = cursor_chunk(cursor, chunk, &id, e);
	if (rc == 0)
		rc = restore_plan_chunk(s, i, chunk, &id, false, e);
	return rc == -EBADMSG ? restore_note_damage(s, i, chunk, e) : rc;
}

static int plan_absent(struct restore *s, size_t i, struct err *e)
{
	const uint64_t per_chunk = s->disks[i]->chunk_bytes / FETCH_BLOCK_BYTES;
	const uint64_t bytes = fetch_map_bytes(s->inputs.disks[i].bytes);
	struct cursor cursor = {.r = s->r, .disk = s->disks[i]};
	uint8_t *piece = xcalloc(1, MAP_PIECE_BYTES);
	uint64_t planned = UINT64_MAX;
	int rc = 0;

	for (uint64_t at = 0; rc == 0 && at < bytes; at += MAP_PIECE_BYTES) {
		rc = device_read_at(&s->devices[i], map_offset(s, i) + at, piece, MAP_PIECE_BYTES, e);
		if (rc != 0 || memcmp(piece, zeroes(), MAP_PIECE_BYTES) == 0)
			continue;
		for (uint64_t bit = 0; rc == 0 && bit < 8 * MAP_PIECE_BYTES; bit++)
			if (fetch_bit(piece, bit) && planned != (8 * at + bit) / per_chunk) {
				planned = (8 * at + bit) / per_chunk;
				rc = plan_block(s, i, &cursor, planned, e);
			}
	}
	cursor_free(&cursor);
	free(piece);
	return rc;
}

static int copy_absent(struct restore *s, struct err *e)
{
	int rc = check_disks(s, e);

	s->writes = s->skips_damage = true;
	for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++)
		rc = plan_absent(s, i, e);
	return rc < 0 ? rc : restore_fetch_all(s, e);
}

int fetch_absent_run(struct repository *r, struct err *e)
{
	return restore_perform(r, copy_absent, e);
}

static int compare_numbers(const void *a, const void *b)
{
	return (*(const uint64_t *)a > *(const uint64_t *)b) - (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* Adds to @n_wanted and @n_complete. */
static int plan_wanted(struct restore *s, size_t i, struct cursor *cursor, size_t *n_wanted, size_t *n_complete,
		       struct err *e)
{
	const uint64_t per_chunk = s->disks[i]->chunk_bytes / FETCH_BLOCK_BYTES;
	uint64_t wanted[FETCH_WANTED_MAX];
	int rc = device_read_at(&s->devices[i], fetch_map_end(s->inputs.disks[i].bytes), wanted, sizeof wanted, e);
	size_t n = 0;

	if (rc < 0 || wanted[0] == FETCH_NOTHING_ABSENT) {
		*n_complete += rc == 0;
		return rc;
	}
	for (; n < FETCH_WANTED_MAX && wanted[n]; n++)
		wanted[n] = (wanted[n] - 1) / per_chunk;
	qsort(wanted, n, sizeof *wanted, compare_numbers);
	for (size_t k = 0; rc == 0 && k < n; k++)
		if (k == 0 || wanted[k] != wanted[k - 1])
			rc = plan_block(s, i, cursor, wanted[k], e);
	*n_wanted += n;
	return rc;
}

/* R10: unless it ends with the restore, its lock stays for the successor. */
static int copy_wanted(struct restore *s, struct err *e)
{
	struct cursor cursors[REPOSITORY_DISKS_MAX];
	int rc = check_disks(s, e);
	size_t n_complete = 0;
	usec_t busy_until = 0;

	s->writes = s->skips_damage = true;
	s->r->lock.outlasts = true;
	for (size_t i = 0; i < s->inputs.n_disks; i++)
		cursors[i] = (struct cursor){.r = s->r, .disk = s->disks[i]};
	while (rc == 0 && n_complete < s->inputs.n_disks) {
		size_t n_wanted = n_complete = 0;

		for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++)
			rc = plan_wanted(s, i, &cursors[i], &n_wanted, &n_complete, e);
		if (rc < 0 || n_wanted == 0) {
			supervisor_sleep(clock_boottime() < busy_until ? POLL_BUSY : POLL_IDLE);
			continue;
		}
		rc = restore_fetch_all(s, e);
		(void)CACHE_RUN(s->r->cache, "DELETE FROM work", "");
		busy_until = clock_boottime() + BUSY_FOR;
	}
	for (size_t i = 0; i < s->inputs.n_disks; i++)
		cursor_free(&cursors[i]);
	s->r->lock.outlasts = rc < 0;
	return rc;
}

int fetch_wanted_run(struct repository *r, struct err *e)
{
	return restore_perform(r, copy_wanted, e);
}
