/* SPDX-License-Identifier: Apache-2.0
 * Loads a repository's snapshot files, and determines which of them are live restore points (B10). */
#include "features/backup/repository/prefetch.h"
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

int points_parse(const struct repository *r, const struct buf *sealed, struct point *ret)
{
	json_t *json = document_open(&r->key, sealed);
	int rc = point_parse(json, ret);

	json_decref(json);
	ret->id = id_of(sealed->data, sealed->len);
	memcpy(ret->info.id, id_format(&ret->id).text, sizeof ret->info.id);
	return rc;
}

/* Parses the snapshot file @sealed into r->points, or adds its @id to r->damaged_snapshots. */
static void add_point(struct repository *r, const struct id *id, const struct buf *sealed)
{
	struct point p;

	if (points_parse(r, sealed, &p) == 0)
		buf_append(&r->points, &p, sizeof p);
	else
		buf_append(&r->damaged_snapshots, id, sizeof *id);
}

/* Caches and adds a downloaded snapshot file. Ignores a file that was deleted since the listing. */
static int fetched_cb(struct repository *r, const struct id *id, const struct buf *sealed, int rc, struct err *)
{
	if (rc == 0) {
		(void)CACHE_RUN(r->cache, "REPLACE INTO snapshots VALUES (?, ?)", "hb", id, sealed);
		add_point(r, id, sealed);
	}
	if (rc == -EBADMSG)
		buf_append(&r->damaged_snapshots, id, sizeof *id);
	return rc == -EBADMSG || rc == -ENOENT ? 0 : rc;
}

/* Adds the snapshot files @files, and downloads those that are not cached. */
static int load_files(struct repository *r, const struct buf *files, struct err *e)
{
	struct buf uncached = {0}, sealed = {0};
	int rc;

	for (size_t i = 0; i < COUNT(struct target_file, files); i++) {
		const struct id *id = &ITEMS(struct target_file, files)[i].id;
		struct sqlite3_stmt *s = cache_query(r->cache, "SELECT content FROM snapshots WHERE name = ?", "h", id);

		sealed.len = 0;
		while (cache_next(r->cache, s))
			cache_bytes(s, 0, &sealed);
		if (sealed.len > 0)
			add_point(r, id, &sealed);
		else
			buf_append(&uncached, id, sizeof *id);
	}
	rc = prefetch_each(r, "snapshots", &uncached, fetched_cb, e);
	buf_free(&uncached);
	buf_free(&sealed);
	return rc;
}

/* Removes the snapshot files that are not in the listing @files from the cache. */
static void drop_cached(struct repository *r, const struct buf *files)
{
	struct sqlite3_stmt *s = cache_query(r->cache, "SELECT name FROM snapshots", "");

	while (cache_next(r->cache, s)) {
		struct id id = cache_id(s, 0);

		if (!target_find(files, &id))
			(void)CACHE_RUN(r->cache, "DELETE FROM snapshots WHERE name = ?", "h", &id);
	}
}

static int compare_points(const void *a, const void *b)
{
	const struct point *x = a, *y = b;

	if (x->info.number != y->info.number)
		return x->info.number < y->info.number ? -1 : 1;
	return memcmp(&x->id, &y->id, sizeof x->id);
}

/* Moves the points that are not live from r->points to r->forgotten. They can exist because a former owner may upload
 * its snapshot file after a successor has pruned that point (B10). */
static void hide_forgotten(struct repository *r)
{
	struct point *points = ITEMS(struct point, &r->points);
	uint64_t adopted = r->state.deletions[0] ? 0 : r->state.adopted;
	size_t kept = 0;

	for (size_t i = 0; i < COUNT(struct point, &r->points); i++)
		if (points[i].info.number <= adopted || state_is_live(&r->state, points[i].info.number))
			points[kept++] = points[i];
		else
			buf_append(&r->forgotten, &points[i].id, sizeof points[i].id);
	r->points.len = kept * sizeof *points;
}

int points_load(struct repository *r, struct err *e)
{
	struct buf files = {0};
	int rc = target_list(&r->target, "snapshots", &files, e);
	const struct point *newest;

	if (rc == 0)
		rc = load_files(r, &files, e);
	if (rc == 0)
		drop_cached(r, &files);
	buf_free(&files);
	cache_save(r->cache);
	if (rc < 0 || r->points.len == 0)
		return rc;
	qsort(r->points.data, COUNT(struct point, &r->points), sizeof(struct point), compare_points);
	newest = points_find(r, "", NULL);
	if (newest && newest->info.number >= r->state.next) {
		/* The state is missing, or older than the repository, so adopt all points that the target has. */
		state_set_live(&r->state, &r->points);
		buf_free(&r->state.snapshot);
		r->state.adopted = newest->info.number;
		r->has_adopted = true;
	}
	hide_forgotten(r);
	points_apply_shortened(r);
	return 0;
}

void points_apply_shortened(struct repository *r)
{
	struct point *points = ITEMS(struct point, &r->points);

	for (size_t i = 0; i < COUNT(struct point, &r->points); i++)
		if (points[i].info.number < r->state.shortened_before)
			points[i].info.keep = r->state.shortened;
}

const struct point *points_find(const struct repository *r, const char *id, struct err *e)
{
	for (size_t i = COUNT(struct point, &r->points); i-- > 0;) {
		const struct point *p = ITEMS(struct point, &r->points) + i;

		if (p->info.number && (!id[0] || strcmp(p->info.id, id) == 0))
			return p;
	}
	(void)err_set(e, -ENOENT, "the repository %s/%s has no point%s%.12s", r->location.url, r->location.path,
		      id[0] ? " " : "", id);
	return NULL;
}

int points_publish(struct repository *r, struct err *e)
{
	struct point p;
	int rc = points_parse(r, &r->state.snapshot, &p);

	CHECK(r->is_owner); /* B9: only the owner writes snapshot files */
	if (rc < 0)
		return err_set(e, -EINVAL, "the repository's state has an invalid point");
	if (!points_find(r, p.info.id, NULL)) {
		/* Check that the point is still complete. `restic prune` may have run since the commit, when no
		 * snapshot file protected the point's data. */
		rc = marks_check(r, NULL, &p.tree, e);
		if (rc == 0)
			rc = shadows_check(r, &p, e);
		if (rc == 0)
			rc = repository_put(r, "snapshots", &r->state.snapshot, e);
		if (rc == 0)
			buf_append(&r->points, &p, sizeof p);
		else if (rc == -EBADMSG)
			state_drop_newest(&r->state);
		else
			return rc;
	}
	buf_free(&r->state.snapshot);
	return state_commit(r, NULL, e);
}
