/* SPDX-License-Identifier: Apache-2.0
 * Prunes restore points and frees their space, by mark and sweep (B12).
 *
 * The retention policy selects the points to keep, and their blobs are marked as used. Any sign of damage stops the run
 * before it changes anything (B13). Unused packs are deleted first. Partly used packs are rewritten afterwards, when a
 * target that was full has space again. */
#include "features/backup/repository/deltas/object.h"
#include "features/backup/repository/ledger.h"
#include "features/backup/repository/lookup.h"
#include "features/backup/repository/repack.h"
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define NOTHING_DELETED "nothing was deleted"

constexpr size_t SNAPSHOT_BATCH = 1000; /* how many snapshot files are deleted before a waiting backup gets its turn */

struct collection {
	struct repository *r;
	struct marks marks;
	struct deletions deletions;
	struct repack repack;
	struct buf foreseen; /* struct point_summary: the points that a dry run would prune */
	uint32_t forgotten;
};

/* Fails if the state and the target's snapshot files disagree, because deleting is then unsafe (B13). */
static int check_points(struct repository *r, struct err *e)
{
	uint64_t found = points_count_live(r);

	if (r->request.state.n == 0)
		return err_set(e, -EBADMSG,
			       NOTHING_DELETED ": the cluster has no record of this repository; run a backup first");
	if (r->has_adopted && r->is_owner) {
		int rc = state_commit(r, NULL, e);

		return rc < 0 ? rc
			      : err_set(e, -EAGAIN,
					NOTHING_DELETED
					": the target has points that the cluster did not know; try again");
	}
	if (r->damaged_snapshots.len > 0)
		return err_set(e, -EBADMSG, NOTHING_DELETED ": %s is damaged; repair the target, or accept the loss",
			       target_name("snapshots", ITEMS(struct id, &r->damaged_snapshots)).text);
	if (found < state_count(&r->state))
		return err_set(e, -EBADMSG,
			       NOTHING_DELETED ": the target lists %" PRIu64 " of %" PRIu64
					       " points; repair it, or accept the loss",
			       found, state_count(&r->state));
	return 0;
}

/* Removes each point whose entry in @keeps is false from r->points and the state, and schedules the deletion of its
 * snapshot file. */
static void forget(struct collection *c, const bool *keeps)
{
	struct point_summary *points = ITEMS(struct point_summary, &c->r->points);
	size_t kept = 0;

	for (size_t i = 0; i < COUNT(struct point_summary, &c->r->points); i++)
		if (keeps[i]) {
			points[kept++] = points[i];
		} else {
			buf_append(&c->deletions.snapshots, &points[i].id, sizeof points[i].id);
			c->forgotten++;
			if (c->r->request.operation == REPOSITORY_COLLECT_DRY_RUN && points[i].number)
				buf_append(&c->foreseen, &points[i], sizeof points[i]);
		}
	c->r->points.len = kept * sizeof *points;
	state_set_live(&c->r->state, &c->r->points);
}

/* Marks the blobs of all points that @keeps selects. A damaged point is an error, unless the request accepts the loss:
 * its entry in @keeps is then cleared. Returns the number of such points, or a negative error. */
static int mark_points(struct collection *c, bool *keeps, struct err *e)
{
	struct repository *r = c->r;
	int damaged = 0;

	marks_free(&c->marks);
	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++) {
		const struct point_summary *p = ITEMS(struct point_summary, &r->points) + i;
		int rc = keeps[i] ? marks_add(r, &c->marks, &p->tree, e) : 0;

		if (rc == 0 && keeps[i] && p->has_shadows) {
			struct point whole;

			points_read(r, p, &whole);
			rc = shadows_check(r, &whole, e);
		}
		if (rc < 0 && (rc != -EBADMSG || !r->request.accept_loss)) {
			(void)err_wrap(e, rc, NOTHING_DELETED ": point %.12s", id_format(&p->id).text);
			return rc;
		}
		keeps[i] &= rc == 0;
		damaged += rc < 0;
	}
	return damaged;
}

static int compare_with_range(const void *number, const void *unaligned)
{
	struct repository_range range;

	memcpy(&range, unaligned, sizeof range);
	return *(const uint64_t *)number < range.first ? -1 : *(const uint64_t *)number > range.last;
}

/* Returns whether the request keeps @p whatever the retention: it is on hold, in use, or needed by another point. */
static bool is_exempt(const struct repository_request *request, const struct point_summary *p)
{
	const size_t size = sizeof(struct repository_range);

	return p->number < request->held_before ||
	       (request->spare[0] && strstr(request->spare, id_format(&p->id).text)) ||
	       (request->needed.n >= size &&
		bsearch(&(uint64_t){p->number}, request->needed.p, request->needed.n / size, size, compare_with_range));
}

/* Makes the request's retention that of all present points. The state commits that together with the deletions. */
static void shorten(struct repository *r)
{
	r->state.shortened_before = r->state.next;
	r->state.shortened = r->request.keep;
	points_apply_shortened(r);
}

/* Adds the points that an earlier retention holds to @keeps, and counts them in the result (B26). */
static void hold_earlier(struct repository *r, bool *keeps)
{
	size_t n = COUNT(struct point_summary, &r->points);
	bool *earlier = xcalloc(n + 1, sizeof *earlier);

	retention_infer(ITEMS(struct point_summary, &r->points), n);
	retention_add_earlier(ITEMS(struct point_summary, &r->points), n, &r->request.keep, earlier);
	for (size_t i = 0; i < n; i++) {
		r->result.held += earlier[i] && !keeps[i];
		keeps[i] |= earlier[i];
	}
	free(earlier);
}

/* Drops the requested point and the expired points, and marks the blobs of the rest. With `accept_loss`, drops damaged
 * points instead of expired points, because retention must count only points that stay. */
static int choose_points(struct collection *c, struct err *e)
{
	struct repository *r = c->r;
	const struct point_summary *points = ITEMS(struct point_summary, &r->points);
	bool *keeps = xcalloc(COUNT(struct point_summary, &r->points) + 1, sizeof *keeps);
	struct id requested;
	bool is_requested = id_parse(r->request.point, &requested);
	int rc;

	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++)
		keeps[i] = !is_requested || !id_equal(&requested, &points[i].id);
	forget(c, keeps);
	if (r->request.shortens && repository_keep_expires(&r->request.keep))
		shorten(r);
	retention_select(points, COUNT(struct point_summary, &r->points), &r->request.keep, keeps);
	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++)
		keeps[i] = keeps[i] || is_exempt(&r->request, &points[i]);
	hold_earlier(r, keeps);
	if (r->request.accept_loss)
		memset(keeps, true, COUNT(struct point_summary, &r->points));
	do
		rc = mark_points(c, keeps, e);
	while (rc > 0);
	if (rc == 0)
		forget(c, keeps);
	free(keeps);
	return rc;
}

/* Returns whether the pack in row @pack is a recent upload of an unfinished backup, and must be kept. */
static bool is_spared(struct repository *r, int64_t pack)
{
	return CACHE_RUN(r->cache,
			 "SELECT 1 FROM listed l JOIN files f ON f.id = l.file WHERE l.pack = ? AND " IS_SPARED, "iii",
			 pack, (int64_t)r->state.next, deletions_spare_since()) != 0;
}

/* Returns the total size of the used blobs in @blobs. If a blob is unused only because another pack has a duplicate,
 * adds that other pack to the table `survivors`. */
static uint64_t used_bytes(struct collection *c, const struct buf *blobs)
{
	uint64_t used = 0;

	for (size_t i = 0; i < COUNT(struct blob, blobs); i++) {
		const struct blob *b = ITEMS(struct blob, blobs) + i;
		struct blob copy;

		if (marks_has(&c->marks, b))
			used += b->length;
		else if (cache_find(c->r->cache, b->is_tree, &b->id, &copy) && marks_has(&c->marks, &copy))
			(void)CACHE_RUN(c->r->cache, "REPLACE INTO survivors VALUES (?)", "i", copy.pack);
	}
	return used;
}

/* Reads and checks each pack in `survivors`. A duplicate blob may be deleted only after the remaining copy has proved
 * intact (B13). */
static int verify_kept_duplicates(struct repository *r, struct err *e)
{
	struct sqlite3_stmt *s = cache_query(r->cache, "SELECT pack FROM survivors", "");
	struct buf content = {0};
	int rc = 0;

	while (rc == 0 && cache_next(r->cache, s)) {
		struct id name = cache_pack_name(r->cache, cache_number(s, 0));

		rc = repository_get(r, "data", &name, &content, e);
		if (rc == -EBADMSG)
			(void)record_damaged_pack(r, cache_number(s, 0), e);
	}
	buf_free(&content);
	return rc;
}

/* Decides whether to keep, delete or rewrite the pack @file. @blobs is scratch space. */
static void classify_pack(struct collection *c, const struct target_file *file, struct buf *blobs)
{
	struct repository *r = c->r;
	int64_t pack = CACHE_RUN(r->cache, "SELECT id FROM packs WHERE name = ? AND counts", "h", &file->id);
	uint64_t used, all = 0;

	if (pack && is_spared(r, pack))
		return;
	cache_pack_blobs(r->cache, pack, blobs);
	for (size_t i = 0; i < COUNT(struct blob, blobs); i++)
		all += ITEMS(struct blob, blobs)[i].length;
	used = used_bytes(c, blobs);
	if (used == 0)
		deletions_add_pack(r, &file->id, &c->deletions);
	else
		repack_add(&c->repack, pack, used, all);
}

static int remove_files(struct repository *r, const char *directory, const struct buf *ids, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < COUNT(struct id, ids); i++)
		rc = target_remove(&r->target, target_name(directory, ITEMS(struct id, ids) + i).text, e);
	return rc;
}

/* Deletes from a repository whose storage is too full for a deletion list. A built-in one needs no list, because the
 * copies refuse a former owner (B14). The next run repacks, and removes the stale index entries, which are ignored
 * until then (B11). */
static int delete_without_space(struct collection *c, const struct deletions *d, struct err *e)
{
	struct repository *r = c->r;
	int rc;

	r->state.deletions[0] = '\0';
	rc = state_commit(r, NULL, e);
	if (rc == 0)
		rc = remove_files(r, "snapshots", &d->snapshots, e);
	if (rc == 0)
		rc = shadows_collect(r, e);
	if (rc == 0)
		rc = copies_count() > 0 ? remove_files(r, "data", &d->packs, e)
					: deletions_run_in_state(r, &d->packs, e);
	if (rc == 0 && d->snapshots.len + d->packs.len == 0 && copies_count() > 0)
		return err_set(e, -ENOSPC,
			       "a node with the snapshots has a full disk; delete old snapshots, or add space");
	c->repack.packs.len = 0;
	r->result.more = d->snapshots.len + d->packs.len > 0;
	return rc;
}

/* Deletes the snapshot files of pruned points, and the unused packs and shadows. */
static int delete_unused(struct collection *c, struct err *e)
{
	struct deletions unused = {0};
	int rc;

	buf_append(&unused.snapshots, c->deletions.snapshots.data, c->deletions.snapshots.len);
	buf_append(&unused.packs, c->deletions.packs.data, c->deletions.packs.len);
	rc = c->r->lock.is_held ? deletions_run(c->r, &c->deletions, true, e) : -ENOSPC;
	if (rc == -ENOSPC && (copies_count() > 0 || c->r->location.lists_in_state))
		rc = delete_without_space(c, &unused, e);
	else if (rc == 0)
		rc = shadows_collect(c->r, e);
	deletions_free(&unused);
	return rc;
}

/* Returns whether to leave snapshot files to the next run. On rotated disks, that run would adopt them (B31). */
static bool yields(const struct repository *r)
{
	return r->must_yield && !r->location.is_rotated;
}

/* Deletes all but one batch of the pruned points' snapshot files, or stops for another writer. The first commit prunes
 * all of these points, so the next run finds the rest as leftovers. A full target is left to delete_unused(). */
static int delete_most_snapshots(struct collection *c, struct err *e)
{
	struct buf *due = &c->deletions.snapshots;
	const size_t batch_bytes = SNAPSHOT_BATCH * sizeof(struct id);
	int rc = 0;

	while (rc == 0 && due->len > batch_bytes && c->r->lock.is_held && !yields(c->r)) {
		struct deletions batch = {};

		buf_append(&batch.snapshots, due->data + due->len - batch_bytes, batch_bytes);
		rc = deletions_run(c->r, &batch, false, e);
		due->len -= rc == 0 ? batch_bytes : 0;
	}
	c->r->result.more = rc == 0 && yields(c->r) && due->len > batch_bytes;
	return rc == -ENOSPC ? 0 : rc;
}

/* Finds the packs that are unused or partly used, and checks the copies of their duplicate blobs. */
static int classify_packs(struct collection *c, struct err *e)
{
	struct repository *r = c->r;
	struct buf blobs = {};

	(void)CACHE_RUN(r->cache, "CREATE TEMP TABLE survivors (pack INTEGER PRIMARY KEY)", "");
	for (size_t i = 0; i < COUNT(struct target_file, &r->packs); i++)
		classify_pack(c, ITEMS(struct target_file, &r->packs) + i, &blobs);
	buf_free(&blobs);
	return verify_kept_duplicates(r, e);
}

/* Prunes the points, deletes the unused packs, and then rewrites the sparse and small packs. */
static int collect(struct collection *c, struct err *e)
{
	struct repository *r = c->r;
	int rc;

	CHECK(r->lock.is_exclusive); /* B11: a collection has asked for the exclusive lock */
	r->must_yield = false;       /* a run that only loaded the repository would never end the prune */
	rc = choose_points(c, e);
	if (rc < 0)
		return rc;
	buf_append(&c->deletions.snapshots, r->forgotten.data, r->forgotten.len);
	buf_append(&c->deletions.snapshots, r->damaged_snapshots.data, r->damaged_snapshots.len);
	buf_append(&c->deletions.indexes, r->damaged_indexes.data, r->damaged_indexes.len);
	rc = classify_packs(c, e);
	if (rc == 0)
		rc = ledger_replace(r, e);
	if (rc == 0)
		rc = delete_most_snapshots(c, e);
	if (rc == 0 && !r->result.more)
		rc = delete_unused(c, e);
	else
		c->repack.packs.len = 0;
	if (rc < 0)
		return rc;
	r->result.forgotten = c->forgotten;
	ledger_tidy(r);
	return repack_run(r, &c->repack, &c->marks, e);
}

/* Fails if the point that the request wants to prune does not exist, or is on hold. */
static int check_forgettable(struct repository *r, struct err *e)
{
	const struct point *p = points_find(r, r->request.point, e);

	if (p && p->info.number < r->request.held_before)
		return err_set(e, -EINVAL,
			       "point %.12s is on hold after an unusual backup; run `kedge backup release` first",
			       p->info.id);
	return p ? 0 : -ENOENT;
}

/* Records that the remaining points are complete: all their blobs were marked, and so were kept. Otherwise the next
 * backup would read all trees of its base. */
static void remember_points(struct repository *r)
{
	cache_set_complete(r->cache, NULL);
	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++)
		marks_remember(r, &ITEMS(struct point_summary, &r->points)[i].tree);
	cache_save(r->cache);
}

int collect_run(struct repository *r, struct err *e)
{
	struct collection c = {.r = r};
	int rc = repository_load(r, true, e);
	uint64_t stored_bytes = r->stored_bytes;

	if (rc == 0 && r->request.point[0])
		rc = check_forgettable(r, e);
	if (rc == 0 && !r->request.accept_loss)
		rc = check_points(r, e);
	if (rc == 0)
		rc = collect(&c, e);
	if (rc == 0) {
		remember_points(r);
		lookup_update(r);
	}
	r->result.freed_bytes = stored_bytes > r->stored_bytes ? stored_bytes - r->stored_bytes : 0;
	marks_free(&c.marks);
	deletions_free(&c.deletions);
	buf_free(&c.repack.packs);
	return rc;
}

int collect_dry_run(struct repository *r, struct err *e)
{
	struct collection c = {.r = r};
	int rc = repository_load(r, false, e);
	uint64_t before = state_count(&r->state);

	if (rc == 0 && r->request.point[0])
		rc = check_forgettable(r, e);
	if (rc == 0 && !r->request.accept_loss)
		rc = check_points(r, e);
	if (rc == 0)
		rc = choose_points(&c, e);
	for (size_t i = 0; rc == 0 && i < COUNT(struct point_summary, &c.foreseen); i++) {
		struct point p;

		points_read(r, ITEMS(struct point_summary, &c.foreseen) + i, &p);
		supervisor_send(&repository_point_type, &p.info, -1);
	}
	if (rc == 0 && before > state_count(&r->state))
		r->result.forgotten = (uint32_t)(before - state_count(&r->state));
	marks_free(&c.marks);
	deletions_free(&c.deletions);
	buf_free(&c.foreseen);
	return rc;
}

/* Deletes the ledger and the snapshot files first, so that no point is listed without its data, and `config` last. A
 * commit after each listing proves that this node still owns the repository, so a former owner cannot delete the files
 * of a later repository at the same path. */
int destroy_run(struct repository *r, struct err *e)
{
	static const char *const directories[] = {LEDGER_HEADS, "snapshots",    LEDGER_PAGES,     "index",
						  "data",       DELETION_LISTS, LOOKUP_DIRECTORY, DELTA_DIRECTORY,
						  "tmp",        "keys",         "locks"};
	struct buf files = {0};
	int rc = 0;

	if (!r->state.is_destroyed) {
		rc = repository_open(r, e);
		if (rc == 0)
			rc = lock_acquire(r, true, e);
		r->state.is_destroyed = true;
		r->state.live.len = r->state.snapshot.len = r->state.gaps = 0;
	}
	if (rc == 0)
		rc = state_commit(r, NULL, e);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(directories); i++) {
		rc = target_list(&r->target, directories[i], &files, e);
		if (rc == 0)
			rc = state_commit(r, NULL, e);
		for (size_t k = 0; rc == 0 && k < COUNT(struct target_file, &files); k++) {
			rc = target_remove(&r->target,
					   target_name(directories[i], &ITEMS(struct target_file, &files)[k].id).text,
					   e);
			r->result.freed_bytes += ITEMS(struct target_file, &files)[k].bytes;
		}
	}
	buf_free(&files);
	if (r->cache) {
		cache_clear(r->cache);
		cache_save(r->cache);
	}
	return rc < 0 ? rc : target_remove(&r->target, "config", e);
}
