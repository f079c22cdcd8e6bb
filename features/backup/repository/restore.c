/* SPDX-License-Identifier: Apache-2.0
 * Writes the disks of a restore point to their destinations.
 *
 * It first compares each chunk with the destination, and lists the chunks that differ in the SQL table `work`. It then
 * downloads them in the order of their packs; each parallel job reads one range of a pack. If a destination has content
 * worth keeping, a first pass only checks the chunks, and a second pass writes them. */
#include "features/backup/repository/restore.h"

#include "features/backup/repository/lookup.h"
#include "features/backup/repository/prefetch.h"
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ATTEMPTS     5
#define FLIGHT_BYTES (32u << 20) /* the most bytes that all jobs together request at a time */
#define GAP_SHARE    12          /* to save requests, up to 1/12 of a job's range may be chunks that are not needed */
#define WRITE_BYTES  (1u << 20)

constexpr int64_t UNLOCATED = -1; /* in place of the row of a scheduled chunk's blob */

/* The state for finding out which chunks the destination of one disk already holds. */
struct comparison {
	enum repository_holds holds;
	struct device *device;
	struct cursor previous;
	struct zero_ids zero;
	const struct batch *batch;
	size_t consumed;
};

/* Sets @ret to the ID of the data that the destination holds at @chunk, or to an all-zero ID if that is unknown. Unless
 * the destination holds the previous point, call this for every chunk, in ascending order. */
static int destination_chunk_id(struct comparison *c, uint64_t chunk, struct id *ret, struct err *e)
{
	*ret = *zero_id(&c->zero, chunk);
	if (c->holds == REPOSITORY_HOLDS_PREVIOUS && chunk < disk_chunks(c->previous.disk))
		return cursor_chunk(&c->previous, chunk, ret, e);
	if (c->holds == REPOSITORY_HOLDS_PREVIOUS)
		*ret = (struct id){{0}};
	if (c->holds != REPOSITORY_HOLDS_ANYTHING || c->device->kinds.data[chunk] != CHUNK_DATA)
		return 0;
	if (!c->batch || c->consumed == c->batch->n) {
		int rc = device_read(c->device, &c->batch, e);

		if (rc < 0)
			return rc;
		c->consumed = 0;
	}
	*ret = c->batch->chunks[c->consumed++].id;
	return 0;
}

int restore_plan_chunk(struct restore *s, size_t disk, uint64_t chunk, const struct id *id, bool is_zero, struct err *e)
{
	struct blob b = {0};

	if (!is_zero && s->locates_later)
		b.row = UNLOCATED;
	else if (!is_zero && !cache_find(s->r->cache, false, id, &b))
		return err_missing_blob(id, e);
	(void)CACHE_RUN(s->r->cache, "INSERT INTO work VALUES (?, ?, ?, ?)", "hiii", id, b.row, (int64_t)disk,
			(int64_t)chunk);
	progress.total += is_zero ? 0 : disk_chunk_length(s->disks[disk], chunk);
	return 0;
}

/* Advances @chunk past the largest tree that begins there and is the same in @cursor's disk and in the destination.
 * Returns 1 if there is such a tree, 0 if not, or an error. */
static int skip_shared_tree(struct comparison *c, struct cursor *cursor, uint64_t *chunk, struct err *e)
{
	if (c->holds != REPOSITORY_HOLDS_PREVIOUS || *chunk >= disk_chunks(c->previous.disk))
		return 0;
	for (int level = DISK_LEVELS; level >= 0; level--) {
		struct id wanted, held;
		int rc;

		if (*chunk % chunks_per_tree(level) != 0)
			continue;
		rc = cursor_tree(cursor, level, *chunk, &wanted, e);
		if (rc == 0)
			rc = cursor_tree(&c->previous, level, *chunk, &held, e);
		if (rc < 0)
			return rc;
		if (id_equal(&wanted, &held)) {
			*chunk += chunks_per_tree(level);
			return 1;
		}
	}
	return 0;
}

/* Schedules @chunk of disk @i if it differs from the destination. */
static int compare_chunk(struct restore *s, size_t i, struct comparison *c, struct cursor *cursor, uint64_t chunk,
			 struct err *e)
{
	struct id wanted, held;
	int rc = cursor_chunk(cursor, chunk, &wanted, e);

	if (rc == 0)
		rc = destination_chunk_id(c, chunk, &held, e);
	if (rc < 0 || id_equal(&wanted, &held))
		return rc;
	return restore_plan_chunk(s, i, chunk, &wanted, id_equal(&wanted, zero_id(&c->zero, chunk)), e);
}

/* Schedules the chunks of disk @i that differ from its destination. */
static int plan_disk(struct restore *s, size_t i, struct err *e)
{
	const struct disk *disk = s->disks[i], *previous = manifest_find(&s->previous, disk->name);
	struct comparison c = {.holds = s->inputs.disks[i].holds,
			       .device = &s->devices[i],
			       .previous = {.r = s->r, .disk = previous},
			       .zero = zero_ids(disk)};
	struct cursor cursor = {.r = s->r, .disk = disk};
	int rc = 0;

	if (disk->is_shadow) {
		progress.total += disk->bytes;
		return 0;
	}
	if (c.holds == REPOSITORY_HOLDS_PART ||
	    (c.holds == REPOSITORY_HOLDS_PREVIOUS && (!previous || previous->chunk_bytes != disk->chunk_bytes)))
		c.holds = REPOSITORY_HOLDS_ANYTHING;
	if (c.holds == REPOSITORY_HOLDS_ANYTHING)
		rc = device_map(c.device, disk, e);
	for (uint64_t chunk = 0; rc >= 0 && chunk < c.zero.chunks;) {
		rc = skip_shared_tree(&c, &cursor, &chunk, e);
		if (rc == 0)
			rc = compare_chunk(s, i, &c, &cursor, chunk++, e);
	}
	device_stop_reading(c.device);
	cursor_free(&cursor);
	cursor_free(&c.previous);
	return rc < 0 ? rc : 0;
}

static bool follows(const struct piece *a, const struct piece *b)
{
	return b->disk == a->disk && b->chunk == a->chunk + 1;
}

/* Reads the job's range into j->sealed, from the spool or the target. The checking pass saves it in the spool. */
static int fetch_range(struct job *j)
{
	struct restore *s = j->restore;
	int rc;

	if (s->writes && spool_read(&s->spool, j->spooled, j->range.length, &j->sealed))
		return 0;
	rc = read_pack(s->r, &j->range.pack, j->range.start, j->range.length, &j->sealed, &j->task.e);
	if (rc == 0 && !s->writes)
		spool_write(&s->spool, j->spooled, &j->sealed);
	return rc;
}

/* Replaces the job's damaged range by downloading the whole pack of a built-in repository. Only a download of a whole
 * file is checked against its hash, and so falls back to an intact copy on another node. */
static bool fetch_from_other_copy(struct job *j)
{
	struct repository *r = j->restore->r;
	struct err ignored;

	if (r->location.copies < 2 || read_pack(r, &j->range.pack, 0, 0, &j->sealed, &ignored) < 0 ||
	    j->sealed.len < j->range.start)
		return false;
	buf_consume(&j->sealed, j->range.start);
	return true;
}

/* Decrypts and checks the chunk @p, and appends it to j->plain. Returns false if the chunk is damaged. */
static bool open_piece(struct job *j, const struct piece *p)
{
	size_t before = j->plain.len, offset = p->blob.offset - j->range.start;

	if (offset + p->blob.length <= j->sealed.len &&
	    blob_open(&j->restore->r->key, &j->codec, &p->blob, j->sealed.data + offset, &j->plain) == 0 &&
	    j->plain.len == before + disk_chunk_length(j->restore->disks[p->disk], p->chunk))
		return true;
	j->plain.len = before;
	return false;
}

int restore_note_damage(struct restore *s, size_t disk, uint64_t chunk, struct err *e)
{
	const struct disk *d = s->disks[disk];

	CHECK(!lookup_is_open(s->r)); /* B24, R6: only the index can declare a chunk damaged */
	return device_trim(&s->devices[disk], chunk * d->chunk_bytes, disk_chunk_length(d, chunk), e);
}

/* Downloads each chunk of a damaged range again in a separate request. Writes the intact chunks, and reports the others
 * as damaged. The second attempt matters because the guest gets I/O errors for reported chunks (R6). */
static int retry_each_chunk(struct job *j)
{
	struct restore *s = j->restore;
	int rc = 0;

	for (const struct piece *p = j->pieces; rc == 0 && p < j->pieces + j->n; p++) {
		j->range.start = p->blob.offset;
		j->plain.len = 0;
		rc = read_pack(s->r, &j->range.pack, p->blob.offset, p->blob.length, &j->sealed, &j->task.e);
		if (rc == 0 && open_piece(j, p)) {
			rc = device_write(&s->devices[p->disk], p->chunk * s->disks[p->disk]->chunk_bytes,
					  j->plain.data, j->plain.len, &j->task.e);
		} else if (rc == 0 || rc == -EBADMSG) {
			j->has_damage = true;
			rc = restore_note_damage(s, p->disk, p->chunk, &j->task.e);
		}
	}
	return rc;
}

/* Downloads and checks the job's chunks. The writing pass also writes them, and merges adjacent chunks into one
 * write. */
static int copy_range(struct task *t)
{
	struct job *j = CONTAINER_OF(t, struct job, task);
	struct restore *s = j->restore;
	const struct piece *first = j->pieces, *end = j->pieces + j->n;
	int rc = fetch_range(j);

	j->plain.len = 0;
	for (const struct piece *p = first; rc == 0 && p < end; p++) {
		const struct disk *disk = s->disks[p->disk];

		if (!open_piece(j, p) && !(fetch_from_other_copy(j) && open_piece(j, p)))
			return err_damaged_pack(&j->range.pack, &t->e);
		if (p + 1 < end && follows(p, p + 1) && j->plain.len < WRITE_BYTES)
			continue;
		if (s->writes)
			rc = device_write(&s->devices[p->disk], first->chunk * disk->chunk_bytes, j->plain.data,
					  j->plain.len, &t->e);
		progress.done += j->plain.len;
		j->plain.len = 0;
		first = p + 1;
	}
	return rc;
}

static int run_job(struct task *t)
{
	struct job *j = CONTAINER_OF(t, struct job, task);
	int rc = copy_range(t);

	return rc == -EBADMSG && j->restore->skips_damage ? retry_each_chunk(j) : rc;
}

/* Returns the number of unneeded bytes between the job's last blob and @b. That is 0 if @b is the same blob, which
 * happens when a chunk occurs several times. */
static uint64_t gap_before(const struct job *j, const struct blob *b)
{
	const struct blob *last = j->n > 0 ? &j->pieces[j->n - 1].blob : b;

	return b->offset > last->offset + last->length ? b->offset - last->offset - last->length : 0;
}

/* Returns whether the job @j can also take the blob @b: it is in the same pack, and the range stays within its
 * limits. */
static bool fits(const struct restore *s, const struct job *j, const struct blob *b)
{
	const struct blob *first = &j->pieces[0].blob;
	uint64_t bytes = b->offset + b->length - first->offset;

	return j->n < JOB_PIECES && b->pack == first->pack &&
	       (bytes <= FLIGHT_BYTES / prefetch_width(s->r) || b->offset == first->offset) &&
	       j->gap_bytes + gap_before(j, b) <= bytes / GAP_SHARE;
}

static void start_job(struct restore *s, struct job *j)
{
	const struct blob *first = &j->pieces[0].blob, *last = &j->pieces[j->n - 1].blob;

	j->restore = s;
	j->range = (struct spool_range){cache_pack_name(s->r->cache, first->pack), first->offset,
					last->offset + last->length - first->offset};
	j->spooled = s->writes ? spool_find(&s->spool, &j->range) : spool_reserve(&s->spool, &j->range);
	task_start(&j->task, run_job);
}

/* Waits for the job @j, records any damage in the cache, and empties the job for reuse. */
static int finish_job(struct restore *s, struct job *j, struct err *e)
{
	int rc = task_wait(&j->task, e);

	if (rc == -EBADMSG || j->has_damage)
		(void)record_damaged_pack(s->r, j->pieces[0].blob.pack, NULL);
	j->gap_bytes = j->n = 0;
	j->has_damage = false;
	return rc;
}

/* Groups the scheduled chunks into jobs, in the order of their packs, and runs the jobs. */
static int fetch_once(struct restore *s, struct err *e)
{
	struct sqlite3_stmt *rows =
		cache_query(s->r->cache,
			    "SELECT " CACHE_BLOB_COLUMNS ", w.disk, w.chunk FROM work w CROSS JOIN blobs b"
			    " ON b.id = w.blob ORDER BY b.pack, b.start, w.disk, w.chunk",
			    "");
	struct job *j = s->jobs;
	int rc = 0;

	spool_rewind(&s->spool, !s->writes);
	while (rc == 0 && cache_next(s->r->cache, rows)) {
		struct piece piece = {cache_blob(rows), (size_t)cache_number(rows, 7), (uint64_t)cache_number(rows, 8)};

		if (j->n > 0 && !fits(s, j, &piece.blob)) {
			start_job(s, j);
			j = &s->jobs[(size_t)(j - s->jobs + 1) % prefetch_width(s->r)];
			rc = finish_job(s, j, e);
		}
		j->gap_bytes += gap_before(j, &piece.blob);
		j->pieces[j->n++] = piece;
	}
	if (rc == 0 && j->n > 0)
		start_job(s, j);
	for (j = s->jobs; j < s->jobs + JOBS; j++) {
		int finished = finish_job(s, j, rc == 0 ? e : NULL);

		rc = rc < 0 ? rc : finished;
	}
	return rc;
}

/* Updates the location of each scheduled chunk from the cache. -EBADMSG: a blob is not there. */
static int locate(struct restore *s, struct err *e)
{
	struct cache *cache = s->r->cache;
	struct sqlite3_stmt *rows = cache_query(cache, "SELECT hash, rowid FROM work WHERE blob", "");
	int rc = 0;

	while (cache_next(cache, rows)) {
		struct id id = cache_id(rows, 0);
		struct blob b;

		if (rc == 0 && cache_find(cache, false, &id, &b))
			(void)CACHE_RUN(cache, "UPDATE work SET blob = ? WHERE rowid = ?", "ii", b.row,
					cache_number(rows, 1));
		else if (rc == 0)
			rc = err_missing_blob(&id, e);
	}
	return rc;
}

/* Reloads the index, and updates the location of each scheduled chunk. */
static int locate_again(struct restore *s, struct err *e)
{
	int rc = index_load(s->r, e);

	return rc < 0 ? rc : locate(s, e);
}

/* Locates the scheduled chunks through the lookup files, many at a time, or through the index if one is not found. */
static int look_up_all(struct restore *s, struct err *e)
{
	struct sqlite3_stmt *rows = cache_query(s->r->cache, "SELECT hash FROM work WHERE blob", "");
	struct id ids[DISK_FANOUT];
	int rc = 0;

	for (size_t n = DISK_FANOUT; n == DISK_FANOUT;) {
		for (n = 0; n < DISK_FANOUT && cache_next(s->r->cache, rows); n++)
			ids[n] = cache_id(rows, 0);
		if (rc == 0)
			rc = lookup_find(s->r, false, ids, n, e);
	}
	if (rc == 0)
		rc = locate(s, e);
	return lookup_may_be_cause(s->r, rc) ? locate_again(s, e) : rc;
}

/* Retries with a reloaded index if a pack has disappeared: a prune that began before this restore may move blobs. */
int restore_fetch_all(struct restore *s, struct err *e)
{
	uint64_t done = progress.done;
	int rc = fetch_once(s, e);

	for (int attempt = 1; rc == -EREMCHG && (s->locates_later || !lookup_is_open(s->r)) && attempt < ATTEMPTS;
	     attempt++) {
		progress.done = done;
		rc = locate_again(s, e);
		if (rc == 0)
			rc = fetch_once(s, e);
	}
	for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++)
		if (s->disks[i]->is_shadow)
			rc = shadow_restore(s->disks[i], &s->devices[i], s->writes, e);
	return rc;
}

/* Writes the scheduled all-zero chunks of disk @i. If the destination is larger than the disk in the restore point,
 * also zeroes the rest. */
static int write_zeroes(struct restore *s, size_t i, struct err *e)
{
	struct sqlite3_stmt *rows = cache_query(
		s->r->cache, "SELECT chunk FROM work WHERE blob = 0 AND disk = ? ORDER BY rowid", "i", (int64_t)i);
	const struct disk *disk = s->disks[i];
	struct device *device = &s->devices[i];
	uint64_t start = 0, end = 0;
	int rc = 0;

	while (rc == 0 && cache_next(s->r->cache, rows)) {
		uint64_t chunk = (uint64_t)cache_number(rows, 0), offset = chunk * disk->chunk_bytes;

		if (offset != end) {
			rc = device_write(device, start, NULL, end - start, e);
			start = offset;
		}
		end = offset + disk_chunk_length(disk, chunk);
	}
	if (rc == 0)
		rc = device_write(device, start, NULL, end - start, e);
	if (rc == 0 && s->inputs.disks[i].holds != REPOSITORY_HOLDS_ZEROES)
		rc = device_write(device, disk->bytes, NULL, device->bytes - disk->bytes, e);
	return rc;
}

static int open_disk(struct restore *s, size_t i, struct err *e)
{
	struct repository_disk *input = &s->inputs.disks[i];
	int rc;

	s->disks[i] = manifest_find(&s->point, input->name);
	if (!s->disks[i])
		return err_set(e, -ENOENT, "the point has no disk %s", input->name);
	input->is_view = false;
	rc = device_open(&s->devices[i], input, s->inputs.disk_fds[i], e);
	if (rc == 0 && s->devices[i].bytes < s->disks[i]->bytes)
		return err_set(e, -ENOSPC, "disk %s needs %" PRIu64 " bytes, but its destination has %" PRIu64,
			       input->name, s->disks[i]->bytes, s->devices[i].bytes);
	return rc;
}

/* Runs a normal restore: schedules the chunks, checks them first if a destination has content, and then writes them. */
static int restore_disks(struct restore *s, struct err *e)
{
	bool checks_first = false;
	uint64_t chunks = 0;
	int rc = 0;

	for (size_t i = 0; i < s->inputs.n_disks; i++) {
		checks_first |= holds_content(s->inputs.disks[i].holds);
		chunks += s->disks[i]->data_bytes / s->disks[i]->chunk_bytes;
	}
	if (lookup_is_open(s->r) && !lookup_is_worthwhile(s->r, chunks))
		rc = index_load(s->r, e);
	s->locates_later = lookup_is_open(s->r);
	for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++)
		rc = plan_disk(s, i, e);
	if (rc == 0 && s->locates_later)
		rc = look_up_all(s, e);
	if (rc == 0 && checks_first) {
		progress.total += progress.total;
		/* No spool for the built-in target: it would use space that volumes may need. */
		if (s->r->location.target != REPOSITORY_COPIES)
			spool_open(&s->spool);
		rc = restore_fetch_all(s, e);
	}
	if (rc < 0)
		return rc;
	s->writes = true;
	s->r->result.is_untouched = false;
	rc = restore_fetch_all(s, e);
	for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++) {
		rc = write_zeroes(s, i, e);
		if (rc == 0)
			rc = device_flush(&s->devices[i], e);
	}
	return rc;
}

/* Verifies the shadows of @point, and sends those disks to the supervisor, which can then restore them by reflinks.
 * Sends none if any copy is damaged, because a reflink would pass on the damage; the data is then copied instead. */
static int offer_shadows(struct restore *s, const struct point *point, const struct point *previous, struct err *e)
{
	struct shadow_checker checker = {.r = s->r};
	int rc;

	if (previous && s->r->request.reads_changes)
		shadow_checker_skip(&checker, previous);
	rc = shadows_verify(&checker, point, e);
	shadow_checker_free(&checker);
	if (checker.damaged)
		copies_note_damage();
	for (size_t i = 0; rc == 0 && checker.damaged == 0 && i < s->point.n_disks; i++)
		if (s->point.disks[i].is_shadow)
			inspect_send_disk(&s->point.disks[i]);
	return rc;
}

/* Reads the disks of the requested point and, if possible, of the point that the destination holds now. */
static int load_points(struct restore *s, struct err *e)
{
	struct repository *r = s->r;
	const struct point *point = points_find(r, r->request.point, e);
	const struct point *previous = r->request.previous[0] ? points_find(r, r->request.previous, NULL) : NULL;
	struct err ignored;
	int rc;

	if (!point)
		return -ENOENT;
	memcpy(r->result.point, point->info.id, sizeof r->result.point);
	if (previous && point_can_be_base(&previous->info) && read_point(r, previous, &s->previous, NULL, &ignored) < 0)
		s->previous.n_disks = 0;
	rc = read_point(r, point, &s->point, NULL, e);
	return rc < 0 ? rc : offer_shadows(s, point, previous, e);
}

int restore_perform(struct repository *r, int (*body)(struct restore *s, struct err *e), struct err *e)
{
	struct restore *s = xcalloc(1, sizeof *s);
	int rc = repository_load(r, false, e);

	s->r = r;
	if (rc == 0)
		rc = load_points(s, e);
	if (rc == 0)
		rc = inputs_receive((struct repository_ready){0}, &s->inputs, e);
	if (rc == 0)
		(void)CACHE_RUN(r->cache, "CREATE TEMP TABLE work (hash BLOB, blob INT, disk INT, chunk INT)", "");
	for (size_t i = 0; rc == 0 && i < s->inputs.n_disks; i++)
		rc = open_disk(s, i, e);
	if (rc == 0)
		rc = body(s, e);
	for (size_t i = 0; i < s->inputs.n_disks; i++)
		device_close(&s->devices[i]);
	for (size_t i = 0; i < JOBS; i++) {
		codec_free(&s->jobs[i].codec);
		buf_free(&s->jobs[i].sealed);
		buf_free(&s->jobs[i].plain);
	}
	spool_close(&s->spool);
	free(s);
	return rc;
}

int restore_run(struct repository *r, struct err *e)
{
	return restore_perform(r, restore_disks, e);
}
