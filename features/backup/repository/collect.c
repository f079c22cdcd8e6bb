/* SPDX-License-Identifier: Apache-2.0
 * Prunes restore points and frees their space, by mark and sweep (B12).
 *
 * The retention policy selects the points to keep, and their blobs are marked as used. Any sign of damage stops the run
 * before it changes anything (B13). Unused packs are deleted first. Partly used packs are rewritten afterwards, when a
 * target that was full has space again. */
#include "features/backup/repository/deltas/object.h"
#include "features/backup/repository/lookup.h"
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define REPACK_BYTES     (1ULL << 30)
#define USED_PERCENT_MIN 75
#define SMALL_PACK_BYTES (1u << 20)
#define SMALL_PACKS_MAX  16
#define NOTHING_DELETED  "nothing was deleted"

struct collection {
	struct repository *r;
	struct marks marks;
	struct deletions deletions;
	/* Cache rows of the packs to rewrite: those with too much unused data, and small packs. */
	struct buf sparse, small;
	struct buf foreseen; /* struct repository_point: the points that a dry run would prune */
	uint64_t budget;     /* the bytes that this run may still rewrite */
	uint32_t forgotten;
};

/* Fails if the state and the target's snapshot files disagree, because deleting is then unsafe (B13). */
static int check_points(struct repository *r, struct err *e)
{
	uint64_t found = 0, previous = 0;

	for (size_t i = 0; i < COUNT(struct point, &r->points); i++) {
		uint64_t number = ITEMS(struct point, &r->points)[i].info.number;

		found += number != previous && state_is_live(&r->state, number);
		previous = number;
	}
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
	struct point *points = ITEMS(struct point, &c->r->points);
	size_t kept = 0;

	for (size_t i = 0; i < COUNT(struct point, &c->r->points); i++)
		if (keeps[i]) {
			points[kept++] = points[i];
		} else {
			buf_append(&c->deletions.snapshots, &points[i].id, sizeof points[i].id);
			c->forgotten++;
			if (c->r->request.operation == REPOSITORY_COLLECT_DRY_RUN && points[i].info.number)
				buf_append(&c->foreseen, &points[i].info, sizeof points[i].info);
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
	for (size_t i = 0; i < COUNT(struct point, &r->points); i++) {
		const struct point *p = ITEMS(struct point, &r->points) + i;
		int rc = keeps[i] ? marks_add(r, &c->marks, &p->tree, e) : 0;

		if (rc == 0 && keeps[i])
			rc = shadows_check(r, p, e);
		if (rc < 0 && (rc != -EBADMSG || !r->request.accept_loss)) {
			(void)err_wrap(e, rc, NOTHING_DELETED ": point %.12s", p->info.id);
			return rc;
		}
		keeps[i] &= rc == 0;
		damaged += rc < 0;
	}
	return damaged;
}

static bool is_needed(const struct repository_request *request, uint64_t number)
{
	struct repository_range range;

	for (size_t at = 0; at + sizeof range <= request->needed.n; at += sizeof range) {
		memcpy(&range, request->needed.p + at, sizeof range);
		if (number >= range.first && number <= range.last)
			return true;
	}
	return false;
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
	size_t n = COUNT(struct point, &r->points);
	bool *earlier = xcalloc(n + 1, sizeof *earlier);

	retention_infer(ITEMS(struct point, &r->points), n);
	retention_add_earlier(ITEMS(struct point, &r->points), n, &r->request.keep, earlier);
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
	const struct point *points = ITEMS(struct point, &r->points);
	bool *keeps = xcalloc(COUNT(struct point, &r->points) + 1, sizeof *keeps);
	int rc;

	for (size_t i = 0; i < COUNT(struct point, &r->points); i++)
		keeps[i] = strcmp(r->request.point, points[i].info.id) != 0;
	forget(c, keeps);
	if (r->request.shortens && repository_keep_expires(&r->request.keep))
		shorten(r);
	retention_select(points, COUNT(struct point, &r->points), &r->request.keep, keeps);
	for (size_t i = 0; i < COUNT(struct point, &r->points); i++)
		keeps[i] |= r->request.accept_loss || points[i].info.number < r->request.held_before ||
			    strstr(r->request.spare, points[i].info.id) ||
			    is_needed(&r->request, points[i].info.number);
	hold_earlier(r, keeps);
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
	bool is_sparse;

	if (pack && is_spared(r, pack))
		return;
	cache_pack_blobs(r->cache, pack, blobs);
	for (size_t i = 0; i < COUNT(struct blob, blobs); i++)
		all += ITEMS(struct blob, blobs)[i].length;
	used = used_bytes(c, blobs);
	is_sparse = used * 100 < all * USED_PERCENT_MIN;
	if (used == 0) {
		deletions_add_pack(r, &file->id, &c->deletions);
	} else if ((is_sparse || all < SMALL_PACK_BYTES) && c->budget == 0) {
		r->result.more |= is_sparse;
	} else if (is_sparse || all < SMALL_PACK_BYTES) {
		buf_append(is_sparse ? &c->sparse : &c->small, &pack, sizeof pack);
		c->budget -= used < c->budget ? used : c->budget;
	}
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
	c->sparse.len = c->small.len = 0;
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

/* Prunes the points, deletes the unused packs, and then rewrites the sparse and small packs. */
static int collect(struct collection *c, struct err *e)
{
	struct repository *r = c->r;
	struct buf blobs = {0};
	int rc = choose_points(c, e);

	CHECK(r->lock.is_exclusive); /* B11: a collection has asked for the exclusive lock */
	if (rc < 0)
		return rc;
	buf_append(&c->deletions.snapshots, r->forgotten.data, r->forgotten.len);
	buf_append(&c->deletions.snapshots, r->damaged_snapshots.data, r->damaged_snapshots.len);
	buf_append(&c->deletions.indexes, r->damaged_indexes.data, r->damaged_indexes.len);
	(void)CACHE_RUN(r->cache, "CREATE TEMP TABLE survivors (pack INTEGER PRIMARY KEY)", "");
	for (size_t i = 0; i < COUNT(struct target_file, &r->packs); i++)
		classify_pack(c, ITEMS(struct target_file, &r->packs) + i, &blobs);
	buf_free(&blobs);
	rc = verify_kept_duplicates(r, e);
	if (rc == 0)
		rc = delete_unused(c, e);
	r->result.forgotten = rc == 0 ? c->forgotten : 0;
	if (COUNT(int64_t, &c->small) > SMALL_PACKS_MAX)
		buf_append(&c->sparse, c->small.data, c->small.len);
	if (rc < 0 || c->sparse.len == 0)
		return rc;
	rc = deletions_repack(r, &c->sparse, &c->marks, &c->deletions, e);
	return rc < 0 ? rc : deletions_run(r, &c->deletions, true, e);
}

/* Fails if the point that the request wants to prune does not exist, or is on hold. */
static int check_forgettable(const struct repository *r, struct err *e)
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
	for (size_t i = 0; i < COUNT(struct point, &r->points); i++)
		marks_remember(r, &ITEMS(struct point, &r->points)[i].tree);
	cache_save(r->cache);
}

int collect_run(struct repository *r, struct err *e)
{
	struct collection c = {.r = r, .budget = r->request.repack_bytes ? r->request.repack_bytes : REPACK_BYTES};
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
	buf_free(&c.sparse);
	buf_free(&c.small);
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
	for (size_t i = 0; rc == 0 && i < COUNT(struct repository_point, &c.foreseen); i++)
		supervisor_send(&repository_point_type, ITEMS(struct repository_point, &c.foreseen) + i, -1);
	if (rc == 0 && before > state_count(&r->state))
		r->result.forgotten = (uint32_t)(before - state_count(&r->state));
	marks_free(&c.marks);
	deletions_free(&c.deletions);
	buf_free(&c.foreseen);
	return rc;
}

/* Deletes the snapshot files first, so that no point is listed without its data, and `config` last. A commit after each
 * listing proves that this node still owns the repository, so a former owner cannot delete the files of a later
 * repository at the same path. */
int destroy_run(struct repository *r, struct err *e)
{
	static const char *const directories[] = {"snapshots",     "index", "data", DELETION_LISTS, LOOKUP_DIRECTORY,
						  DELTA_DIRECTORY, "tmp",   "keys", "locks"};
	struct buf files = {0};
	int rc = 0;

	if (!r->state.is_destroyed) {
		rc = repository_open(r, e);
		if (rc == 0)
			rc = lock_acquire(r, true, e);
		r->state.is_destroyed = true;
		r->state.live.len = r->state.snapshot.len = 0;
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
