/* SPDX-License-Identifier: Apache-2.0
 * The three operations of an instant restore, during which the volumes are already in use (proto/fetch.h).
 *
 * FETCH_MAP writes each volume's map of absent blocks. Then two processes run at the same time: FETCH_ABSENT copies all
 * absent blocks in the order of their packs, and FETCH_WANTED copies the blocks that clients wait for. */
#include "features/backup/repository/restore.h"

#include "features/backup/repository/lookup.h"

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

/* Fails unless each disk is stored as chunks, fits its volume, and has an export with the layout of proto/fetch.h. */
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

/* Marks the blocks of all non-zero chunks of @disk as absent in @map. The empty ranges of a sparse disk share one tree,
 * which is skipped once it is known to be empty. */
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

/* Marks all blocks of @disk as absent, because reading its trees would delay the VM's start in proportion to the disk's
 * size. The blocks of zeroes are found later (R1). */
static void mark_all(const struct disk *disk, uint8_t *map)
{
	const uint64_t blocks = fetch_round_up(disk->bytes, FETCH_BLOCK_BYTES) / FETCH_BLOCK_BYTES;

	memset(map, UINT8_MAX, blocks / 8);
	for (uint64_t block = blocks / 8 * 8; block < blocks; block++)
		fetch_set_bit(map, block, true);
}

/* Writes and flushes the map of each disk. All-zero parts of a map are skipped, because the volume is new. Bits that an
 * earlier attempt has left there are harmless: those blocks are zeroes in the restore point. */
static int write_maps(struct restore *s, struct err *e)
{
	int rc = check_disks(s, e);

	for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++) {
		uint64_t bytes = fetch_map_bytes(s->inputs.disks[i].bytes);
		uint8_t *map = xcalloc(1, bytes);

		if (lookup_is_open(s->r))
			mark_all(s->disks[i], map);
		else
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

/* ---- filling absent blocks ---- */

/* Schedules the chunks of one disk for download, in ascending order. */
struct planner {
	struct restore *s;
	size_t disk;
	struct cursor cursor;
	struct zero_ids zero;
	uint64_t next; /* chunks with a lower number have been handled */
};

static struct planner planner_of(struct restore *s, size_t i)
{
	return (struct planner){s, i, {.r = s->r, .disk = s->disks[i]}, zero_ids(s->disks[i]), 0};
}

/* Tells the volume that @chunk is all zeroes. The same request covers the all-zero chunks that directly follow in the
 * same tree. */
static int report_zeroes(struct planner *p, uint64_t chunk, struct err *e)
{
	const struct disk *disk = p->cursor.disk;
	struct id id;

	while (p->next % DISK_FANOUT && p->next < p->zero.chunks && cursor_chunk(&p->cursor, p->next, &id, e) == 0 &&
	       id_equal(&id, zero_id(&p->zero, p->next)))
		p->next++;
	return device_zero(&p->s->devices[p->disk], chunk * disk->chunk_bytes,
			   (p->next - 1 - chunk) * disk->chunk_bytes + disk_chunk_length(disk, p->next - 1), e);
}

/* Schedules the download of @chunk, or tells the volume that the chunk is zeroes or damaged. A chunk is reported as
 * damaged only if the loaded index lacks it, because a miss in the lookup files proves nothing (R6). */
static int plan_chunk(struct planner *p, uint64_t chunk, struct err *e)
{
	struct id id;
	int rc;

	if (chunk < p->next)
		return 0;
	if (chunk >= p->zero.chunks)
		return err_set(e, -EINVAL, "the map of disk %s does not belong to the point", p->cursor.disk->name);
	p->next = chunk + 1;
	rc = cursor_chunk(&p->cursor, chunk, &id, e);
	if (rc == 0 && id_equal(&id, zero_id(&p->zero, chunk)))
		return report_zeroes(p, chunk, e);
	if (rc == 0)
		rc = restore_plan_chunk(p->s, p->disk, chunk, &id, false, e);
	return rc == -EBADMSG && !lookup_is_open(p->s->r) ? restore_note_damage(p->s, p->disk, chunk, e) : rc;
}

/* Reads the map of disk @i, and schedules every chunk that has an absent block. */
static int plan_absent(struct restore *s, size_t i, struct err *e)
{
	const uint64_t per_chunk = s->disks[i]->chunk_bytes / FETCH_BLOCK_BYTES;
	const uint64_t bytes = fetch_map_bytes(s->inputs.disks[i].bytes);
	struct planner p = planner_of(s, i);
	uint8_t *piece = xcalloc(1, MAP_PIECE_BYTES);
	int rc = 0;

	for (uint64_t at = 0; rc == 0 && at < bytes; at += MAP_PIECE_BYTES) {
		rc = device_read_at(&s->devices[i], map_offset(s, i) + at, piece, MAP_PIECE_BYTES, e);
		if (rc != 0 || memcmp(piece, zeroes(), MAP_PIECE_BYTES) == 0)
			continue;
		for (uint64_t bit = 0; rc == 0 && bit < 8 * MAP_PIECE_BYTES; bit++)
			if (fetch_bit(piece, bit))
				rc = plan_chunk(&p, (8 * at + bit) / per_chunk, e);
	}
	cursor_free(&p.cursor);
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

/* Searches the lookup files for all @n @chunks at once, which takes as few round trips as searching for one chunk. */
static int look_up(struct planner *p, const uint64_t *chunks, size_t n, struct err *e)
{
	struct id ids[FETCH_WANTED_MAX];
	size_t n_ids = 0;

	for (size_t k = 0; k < n && lookup_is_open(p->s->r); k++) {
		int rc = cursor_chunk(&p->cursor, chunks[k], &ids[n_ids], e);

		if (rc < 0)
			return rc == -EBADMSG ? 0 : rc;
		n_ids += !id_equal(&ids[n_ids], zero_id(&p->zero, chunks[k]));
	}
	return lookup_find(p->s->r, false, ids, n_ids, e);
}

/* The result of polling all disks: the number of blocks that clients wait for, and of disks that are complete. */
struct demand {
	size_t n_wanted, n_complete;
};

/* Reads which blocks the clients of one disk wait for, schedules their chunks, and updates @demand. */
static int plan_wanted(struct planner *p, struct demand *demand, struct err *e)
{
	struct restore *s = p->s;
	const uint64_t per_chunk = p->cursor.disk->chunk_bytes / FETCH_BLOCK_BYTES;
	uint64_t wanted[FETCH_WANTED_MAX];
	int rc = device_read_at(&s->devices[p->disk], fetch_map_end(s->inputs.disks[p->disk].bytes), wanted,
				sizeof wanted, e);
	size_t n = 0;

	if (rc < 0 || wanted[0] == FETCH_NOTHING_ABSENT) {
		demand->n_complete += rc == 0;
		return rc;
	}
	for (; n < FETCH_WANTED_MAX && wanted[n]; n++)
		wanted[n] = (wanted[n] - 1) / per_chunk;
	qsort(wanted, n, sizeof *wanted, compare_numbers);
	p->next = 0;
	rc = look_up(p, wanted, n, e);
	for (size_t k = 0; rc == 0 && k < n; k++)
		rc = plan_chunk(p, wanted[k], e);
	demand->n_wanted += n;
	return rc;
}

/* Polls all disks once, and copies the blocks that clients wait for. If lookup_fall_back() has invalidated the
 * scheduled rows meanwhile, nothing is copied; the next poll returns the same blocks. */
static int serve_wanted(struct restore *s, struct planner *planners, struct demand *ret, struct err *e)
{
	const unsigned retreats = s->r->retreats;
	int rc = 0;

	*ret = (struct demand){0};
	for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++)
		rc = plan_wanted(&planners[i], ret, e);
	if (ret->n_wanted == 0)
		return rc;
	s->skips_damage = !lookup_is_open(s->r);
	if (rc == 0 && retreats == s->r->retreats)
		rc = restore_fetch_all(s, e);
	(void)CACHE_RUN(s->r->cache, "DELETE FROM work", "");
	return lookup_may_be_cause(s->r, rc) ? lookup_fall_back(s->r, e) : rc;
}

/* Polls for wanted blocks and copies them, until no disk has absent blocks. If the process is interrupted or fails, its
 * lock file stays, and protects the restore point until the next process starts (R10). */
static int copy_wanted(struct restore *s, struct err *e)
{
	struct planner planners[REPOSITORY_DISKS_MAX];
	struct demand demand = {0};
	int rc = check_disks(s, e);
	usec_t busy_until = 0;

	if (rc < 0)
		return rc;
	s->r->lock.outlasts = true;
	s->writes = true;
	for (size_t i = 0; i < s->inputs.n_disks; i++)
		planners[i] = planner_of(s, i);
	while (rc == 0 && demand.n_complete < s->inputs.n_disks) {
		rc = serve_wanted(s, planners, &demand, e);
		if (demand.n_wanted > 0)
			busy_until = clock_boottime() + BUSY_FOR;
		else
			supervisor_sleep(clock_boottime() < busy_until ? POLL_BUSY : POLL_IDLE);
	}
	for (size_t i = 0; i < s->inputs.n_disks; i++)
		cursor_free(&planners[i].cursor);
	s->r->lock.outlasts = rc < 0;
	return rc;
}

int fetch_wanted_run(struct repository *r, struct err *e)
{
	return restore_perform(r, copy_wanted, e);
}
