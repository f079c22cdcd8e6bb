/* SPDX-License-Identifier: Apache-2.0
 * Verifies a repository.
 *
 * It empties the cache, so that the index is read again, and checks all packs of trees and a sample of the data packs.
 * If that finds damage, it reads all packs. Then it checks that every restore point has its blobs. An owner also
 * removes the damaged blobs from the repository (B13). */
#include "features/backup/repository/ledger.h"
#include "features/backup/repository/lookup.h"
#include "features/backup/repository/shadows/shadows.h"
#include "features/backup/repository/transfer.h"

#include <errno.h>
#include <inttypes.h>

#define JOBS 3

struct job {
	struct task task;
	struct repository *r;
	int64_t pack;
	struct id name;
	struct buf blobs, content, plain;
	struct buf damaged; /* int64_t: the cache rows of the damaged blobs */
	bool is_damaged;
	struct codec codec;
};

/* Downloads one pack, and checks its hash and each of its blobs. Runs in the job's thread. */
static int check_pack(struct task *t)
{
	struct job *j = CONTAINER_OF(t, struct job, task);
	int rc = repository_get(j->r, "data", &j->name, &j->content, &t->e);

	if (rc == -ENOENT)
		return err_set(&t->e, -EAGAIN, "a pack was deleted during the verification; try again");
	if (rc < 0 && rc != -EBADMSG)
		return rc;
	for (size_t i = 0; i < COUNT(struct blob, &j->blobs); i++) {
		const struct blob *b = ITEMS(struct blob, &j->blobs) + i;

		if (blob_open_in(&j->r->key, &j->codec, b, &j->content, &j->plain) < 0)
			buf_append(&j->damaged, &b->row, sizeof b->row);
	}
	j->is_damaged = rc < 0 || j->damaged.len > 0;
	progress.done += j->content.len;
	return 0;
}

/* Waits for the job @j, and records the damage that it found in the cache. */
static int finish_job(struct repository *r, struct job *j, struct err *e)
{
	int rc = task_wait(&j->task, e);

	if (j->is_damaged)
		cache_set_damaged(r->cache, j->pack, 0);
	for (size_t i = 0; i < COUNT(int64_t, &j->damaged); i++)
		cache_set_damaged(r->cache, j->pack, ITEMS(int64_t, &j->damaged)[i]);
	j->damaged.len = 0;
	j->is_damaged = false;
	return rc;
}

/* Returns how many slices after the request's `first_slice` the pack in row @pack lies, wrapping around. A pack's slice
 * follows from its name, which is a hash, so the slices have similar sizes. */
static uint32_t slice_distance(struct repository *r, int64_t pack)
{
	const struct id name = cache_pack_name(r->cache, pack);
	uint32_t slice = (uint32_t)(name.bytes[0] << 8 | name.bytes[1]) * REPOSITORY_SLICES >> 16;

	return (slice + REPOSITORY_SLICES - r->request.first_slice % REPOSITORY_SLICES) % REPOSITORY_SLICES;
}

/* Returns how many slices must be read to cover `read_percent` of the data, plus any empty slices that follow them. */
static uint32_t count_slices(struct repository *r)
{
	struct sqlite3_stmt *s = cache_query(r->cache,
					     "SELECT id, bytes FROM packs p WHERE counts"
					     " AND NOT ifnull((SELECT is_tree FROM blobs WHERE pack = p.id), 0)",
					     "");
	uint64_t bytes[REPOSITORY_SLICES] = {0}, total = 0, taken = 0;
	uint32_t n = 0;

	while (cache_next(r->cache, s)) {
		bytes[slice_distance(r, cache_number(s, 0))] += (uint64_t)cache_number(s, 1);
		total += (uint64_t)cache_number(s, 1);
	}
	while (n < REPOSITORY_SLICES && (bytes[n] == 0 || taken * 100 < total * r->request.read_percent))
		taken += bytes[n++];
	return n;
}

/* Puts the cache rows of the packs to check into @ret, and the rest into @ret_others. The sample always includes packs
 * that were damaged before, and all packs of trees, because every restore point depends on trees. */
static void sample_packs(struct repository *r, struct buf *ret, struct buf *ret_others)
{
	struct sqlite3_stmt *s;

	r->result.slices = count_slices(r);
	s = cache_query(r->cache,
			"SELECT id, (SELECT is_tree FROM blobs WHERE pack = p.id) OR name IN suspects"
			" FROM packs p WHERE counts",
			"");
	while (cache_next(r->cache, s)) {
		int64_t pack = cache_number(s, 0);

		buf_append(cache_number(s, 1) || slice_distance(r, pack) < r->result.slices ? ret : ret_others, &pack,
			   sizeof pack);
	}
}

static int check_packs(struct repository *r, const struct buf *packs, struct err *e)
{
	struct job jobs[JOBS] = {0};
	int rc = 0;

	for (size_t i = 0; i < COUNT(int64_t, packs); i++)
		progress.total += (uint64_t)CACHE_RUN(r->cache, "SELECT bytes FROM packs WHERE id = ?", "i",
						      ITEMS(int64_t, packs)[i]);
	for (size_t i = 0; i < COUNT(int64_t, packs); i++) {
		struct job *j = &jobs[i % JOBS];

		rc = finish_job(r, j, e);
		if (rc < 0)
			break;
		j->r = r;
		j->pack = ITEMS(int64_t, packs)[i];
		j->name = cache_pack_name(r->cache, j->pack);
		cache_pack_blobs(r->cache, j->pack, &j->blobs);
		task_start(&j->task, check_pack);
	}
	for (struct job *j = jobs; j < jobs + JOBS; j++) {
		int finished = finish_job(r, j, rc == 0 ? e : NULL);

		rc = rc < 0 ? rc : finished;
		buf_free(&j->blobs);
		buf_free(&j->content);
		buf_free(&j->plain);
		buf_free(&j->damaged);
		codec_free(&j->codec);
	}
	cache_save(r->cache);
	return rc;
}

/* Checks that each restore point has all its blobs, and sends the point to the supervisor. With @checker, also reads
 * the shadows. Returns the number of damaged or missing points, or a negative error. */
static int64_t check_points(struct repository *r, struct shadow_checker *checker, struct err *e)
{
	int64_t lost = (int64_t)state_count(&r->state) - (r->state.snapshot.len > 0), damaged = 0;
	struct marks marks = {0};
	int rc = 0;

	for (size_t i = 0; (rc == 0 || rc == -EBADMSG) && i < COUNT(struct point_summary, &r->points); i++) {
		const struct point_summary *summary = ITEMS(struct point_summary, &r->points) + i;
		struct point point, *p = &point;

		if (!summary->number)
			continue;
		points_read(r, summary, p);
		rc = marks_check(r, &marks, &p->tree, e);
		if (rc == 0)
			rc = checker ? shadows_verify(checker, p, e) : shadows_check(r, p, e);
		p->info.damaged = rc == -EBADMSG;
		damaged += p->info.damaged;
		lost--;
		if (rc == 0 || p->info.damaged)
			supervisor_send(&repository_point_type, &p->info, -1);
	}
	marks_free(&marks);
	cache_save(r->cache);
	if (lost < (int64_t)COUNT(struct id, &r->damaged_snapshots))
		lost = (int64_t)COUNT(struct id, &r->damaged_snapshots);
	return rc < 0 && rc != -EBADMSG ? rc : damaged + lost;
}

int repository_count_incomplete(struct repository *r, struct err *e)
{
	return (int)check_points(r, NULL, e);
}

int repository_check_points(struct repository *r, struct err *e)
{
	int rc = repository_open(r, e);
	int64_t points;

	if (rc == 0)
		rc = repository_load(r, false, e);
	points = rc < 0 ? rc : check_points(r, NULL, e);
	return points > 0 ? err_set(e, -EIO, "the available copy is incomplete; start the other node that holds one")
			  : (int)points;
}

/* Checks the restore points, and lets an owner repair the packs. Returns -EBADMSG with a summary if anything was
 * damaged. */
static int finish_verification(struct repository *r, const struct copy_damage *in_copies, struct err *e)
{
	struct shadow_checker checker = {.r = r};
	int64_t files = CACHE_RUN(r->cache, "SELECT count(*) FROM packs WHERE is_damaged", "") +
			(int64_t)COUNT(struct id, &r->damaged_indexes);
	int64_t points = check_points(r, &checker, e);
	int rc = points < 0 ? (int)points : 0;

	files += in_copies->repairable + checker.damaged;
	shadow_checker_free(&checker);
	if (rc == 0 && r->is_owner)
		rc = deletions_repair(r, e);
	if (rc < 0 || files + points == 0)
		return rc;
	return err_set(e, -EBADMSG,
		       "%s/%s is damaged (files: %" PRId64 ", points that cannot be restored: %" PRId64
		       "); check its storage, and %s",
		       r->location.url, r->location.path, files, points,
		       files == 0 && rotation_is_possible(r) ? "set rotated=true if its disks take turns"
							     : "run a backup");
}

/* Reads the packs outside the sample only if the sample has damage. */
int verify_run(struct repository *r, struct err *e)
{
	struct buf sample = {0}, others = {0};
	struct copy_damage in_copies = {0};
	int rc;

	(void)CACHE_RUN(r->cache, "CREATE TEMP TABLE suspects AS SELECT name FROM packs WHERE is_damaged", "");
	cache_clear(r->cache);
	rc = repository_load(r, false, e);
	if (rc == 0 && copies_count() > 0)
		rc = copies_check_files(r, &in_copies, e);
	if (rc < 0)
		return rc;
	lookup_verify(r);
	ledger_verify(r);
	sample_packs(r, &sample, &others);
	rc = check_packs(r, &sample, e);
	if (rc == 0 && CACHE_RUN(r->cache, "SELECT 1 FROM packs WHERE is_damaged LIMIT 1", ""))
		rc = check_packs(r, &others, e);
	buf_free(&sample);
	buf_free(&others);
	return rc < 0 ? rc : finish_verification(r, &in_copies, e);
}
