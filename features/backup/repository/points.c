/* SPDX-License-Identifier: Apache-2.0
 * Loads a repository's snapshot files, and determines which of them are live restore points (B10).
 *
 * A prune and a verification load all of them, and keep only a summary of each in memory. With a ledger (B27), a backup
 * or a restore loads just the few that it can ask for. */
#include "features/backup/repository/ledger.h"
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

static struct point_summary summarize(const struct point *p)
{
	return (struct point_summary){.id = p->id,
				      .tree = p->tree,
				      .time = p->info.time,
				      .keep = p->info.keep,
				      .number = (uint32_t)p->info.number,
				      .utc_offset = (int32_t)strtol(p->info.utc_offset, nullptr, 10),
				      .has_zone = p->info.utc_offset[0],
				      .is_named = p->info.name[0],
				      .has_note = p->info.note[0],
				      .is_extra = p->info.is_extra,
				      .keeps_all = p->info.keeps_all,
				      .has_shadows = p->info.has_shadows,
				      .has_lost_bytes = p->info.lost_bytes > 0};
}

/* Parses the snapshot file @sealed into r->points, or adds its @id to r->damaged_snapshots. */
static void add_point(struct repository *r, const struct id *id, const struct buf *sealed)
{
	struct point_summary summary;
	struct point p;

	if (points_parse(r, sealed, &p) < 0) {
		buf_append(&r->damaged_snapshots, id, sizeof *id);
		return;
	}
	summary = summarize(&p);
	buf_append(&r->points, &summary, sizeof summary);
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

/* Replaces the content of @ret by the cached snapshot file @id, or empties it. */
static void read_cached(struct repository *r, const struct id *id, struct buf *ret)
{
	struct sqlite3_stmt *s = cache_query(r->cache, "SELECT content FROM snapshots WHERE name = ?", "h", id);

	ret->len = 0;
	while (cache_next(r->cache, s))
		cache_bytes(s, 0, ret);
}

void points_read(struct repository *r, const struct point_summary *summary, struct point *ret)
{
	struct buf sealed = {};
	struct err e = {};

	read_cached(r, &summary->id, &sealed);
	if (points_parse(r, &sealed, ret) < 0) { /* it was parsed a moment ago */
		cache_clear(r->cache);
		cache_save(r->cache);
		(void)err_set(&e, -EIO, "the local copy of the backup index failed and is rebuilt at the next attempt");
		supervisor_exit(nullptr, &e);
	}
	buf_free(&sealed);
}

/* Adds the snapshot files @files, and downloads those that are not cached. */
static int load_files(struct repository *r, const struct buf *files, struct err *e)
{
	struct buf uncached = {0}, sealed = {0};
	int rc;

	for (size_t i = 0; i < COUNT(struct target_file, files); i++) {
		const struct id *id = &ITEMS(struct target_file, files)[i].id;

		read_cached(r, id, &sealed);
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
	const struct point_summary *x = a, *y = b;

	if (x->number != y->number)
		return x->number < y->number ? -1 : 1;
	return memcmp(&x->id, &y->id, sizeof x->id);
}

static void sort_points(struct repository *r)
{
	if (r->points.len > 0)
		qsort(r->points.data, COUNT(struct point_summary, &r->points), sizeof(struct point_summary),
		      compare_points);
}

static int compare_numbers(const void *a, const void *b)
{
	return (*(const uint32_t *)a > *(const uint32_t *)b) - (*(const uint32_t *)a < *(const uint32_t *)b);
}

/* Returns whether the point @number counts. @listed has the sorted numbers in the ledger, or is empty. */
static bool counts(const struct repository *r, uint32_t number, const struct buf *listed)
{
	if (number <= (r->state.deletions[0] ? 0 : r->state.adopted))
		return true;
	if (number >= r->state.next) /* only a reader whose state is out of date gets here */
		return true;
	return state_is_live(&r->state, number) &&
	       (listed->len == 0 || number >= r->ledger.next ||
		bsearch(&number, listed->data, COUNT(uint32_t, listed), sizeof number, compare_numbers));
}

/* Moves the points that are not live from r->points to r->forgotten. They can exist because a former owner may upload
 * its snapshot file after a successor has pruned that point (B10). */
static void hide_forgotten(struct repository *r, const struct buf *listed)
{
	struct point_summary *points = ITEMS(struct point_summary, &r->points);
	size_t kept = 0;

	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++)
		if (counts(r, points[i].number, listed))
			points[kept++] = points[i];
		else
			buf_append(&r->forgotten, &points[i].id, sizeof points[i].id);
	r->points.len = kept * sizeof *points;
}

static void number_cb(void *numbers, const struct repository_point *point)
{
	buf_append(numbers, &(uint32_t){(uint32_t)point->number}, sizeof(uint32_t));
}

/* Hides the pruned points inside the state's ranges, which only the committed ledger knows (B27). */
static int hide_unlisted(struct repository *r, struct err *e)
{
	struct buf listed = {};
	int rc;

	if (!r->state.gaps || !r->ledger.is_open || !r->ledger.is_committed || ledger_matches(r))
		return 0;
	rc = ledger_walk(r, &(struct ledger_visitor){.visit = number_cb, .ctx = &listed}, e);
	if (rc == 0)
		hide_forgotten(r, &listed);
	buf_free(&listed);
	return rc == -EBADMSG ? 0 : rc;
}

/* Makes the state take over all points that the target has, if it is missing, or older than the repository. */
static void adopt_if_newer(struct repository *r)
{
	const struct point_summary *newest = points_newest(r);

	if (!newest || newest->number < r->state.next)
		return;
	state_set_live(&r->state, &r->points);
	buf_free(&r->state.snapshot);
	r->state.adopted = newest->number;
	r->state.ledger[0] = '\0';
	r->ledger.is_open = false;
	r->has_adopted = true;
}

int points_load_files(struct repository *r, struct err *e)
{
	struct buf files = {0};
	int rc = target_list(&r->target, "snapshots", &files, e);

	r->points.len = r->forgotten.len = r->damaged_snapshots.len = r->unloaded_points = 0;
	r->has_all_points = true;
	if (rc == 0)
		rc = load_files(r, &files, e);
	if (rc == 0)
		drop_cached(r, &files);
	buf_free(&files);
	cache_save(r->cache);
	if (rc < 0)
		return rc;
	sort_points(r);
	adopt_if_newer(r);
	hide_forgotten(r, &(struct buf){});
	points_apply_shortened(r);
	return hide_unlisted(r, e);
}

/* The search for the newest point, and for the newest one without lost sectors, which a commit reports (B20). */
struct newest {
	struct buf ids;
	bool is_done;
};

static void want(struct buf *ids, const char *text)
{
	struct id id;

	if (!id_parse(text, &id))
		return;
	for (size_t i = 0; i < COUNT(struct id, ids); i++)
		if (id_equal(ITEMS(struct id, ids) + i, &id))
			return;
	buf_append(ids, &id, sizeof id);
}

static bool seeks_newest_cb(void *ctx, const struct ledger_branch *)
{
	return !((struct newest *)ctx)->is_done;
}

static void newest_cb(void *ctx, const struct repository_point *point)
{
	struct newest *n = ctx;

	if (!n->is_done && (n->ids.len == 0 || !point->lost_bytes))
		want(&n->ids, point->id);
	n->is_done |= !point->lost_bytes;
}

/* Loads only the newest points and those that the request names. -EBADMSG: the ledger does not lead to them. */
static int load_wanted(struct repository *r, struct err *e)
{
	struct newest n = {};
	int rc = ledger_walk(r, &(struct ledger_visitor){seeks_newest_cb, newest_cb, &n, true}, e);
	const size_t n_newest = COUNT(struct id, &n.ids);
	size_t found = 0;

	r->points.len = r->forgotten.len = r->damaged_snapshots.len = 0;
	r->has_all_points = false;
	want(&n.ids, r->request.point);
	want(&n.ids, r->request.previous);
	if (rc == 0)
		rc = prefetch_each(r, "snapshots", &n.ids, fetched_cb, e);
	sort_points(r);
	hide_forgotten(r, &(struct buf){});
	points_apply_shortened(r);
	r->unloaded_points = rc == 0 ? ledger_describe(r).points : 0;
	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++) {
		const struct point_summary *p = ITEMS(struct point_summary, &r->points) + i;

		for (size_t k = 0; k < n_newest; k++)
			found += id_equal(&p->id, ITEMS(struct id, &n.ids) + k);
		r->unloaded_points -= r->unloaded_points && p->number && p->number < r->ledger.next;
		if (r->is_owner && p->number >= r->state.next)
			rc = rc < 0 ? rc : -EBADMSG; /* the state must adopt it */
	}
	buf_free(&n.ids);
	return rc == 0 && found < n_newest ? -EBADMSG : rc;
}

/* Returns whether the operation uses only the newest point, and those that its request names. */
static bool needs_few_points(const struct repository *r)
{
	switch (r->request.operation) {
	case REPOSITORY_BACKUP:
	case REPOSITORY_SHOW:
	case REPOSITORY_RESTORE:
	case REPOSITORY_EXPORT:
	case REPOSITORY_FETCH_MAP:
	case REPOSITORY_FETCH_ABSENT:
	case REPOSITORY_FETCH_WANTED:
		return true;
	default:
		return false;
	}
}

int points_load(struct repository *r, struct err *e)
{
	int rc = ledger_open(r, e);

	if (rc == 0)
		rc = r->ledger.is_open && needs_few_points(r) ? load_wanted(r, e) : -EBADMSG;
	return rc == -EBADMSG ? points_load_files(r, e) : rc;
}

void points_apply_shortened(struct repository *r)
{
	struct point_summary *points = ITEMS(struct point_summary, &r->points);

	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++)
		state_apply_shortened(&r->state, points[i].number, &points[i].keep);
}

uint64_t points_count_live(const struct repository *r)
{
	uint64_t found = 0, previous = 0;

	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++) {
		uint64_t number = ITEMS(struct point_summary, &r->points)[i].number;

		found += number != previous && state_is_live(&r->state, number);
		previous = number;
	}
	return found;
}

const struct point_summary *points_newest(const struct repository *r)
{
	const size_t n = COUNT(struct point_summary, &r->points);
	const struct point_summary *last = n > 0 ? ITEMS(struct point_summary, &r->points) + n - 1 : nullptr;

	return last && last->number ? last : nullptr;
}

static const struct point_summary *find_summary(const struct repository *r, const struct id *id)
{
	for (size_t i = COUNT(struct point_summary, &r->points); i-- > 0;) {
		const struct point_summary *p = ITEMS(struct point_summary, &r->points) + i;

		if (p->number && id_equal(&p->id, id))
			return p;
	}
	return nullptr;
}

const struct point *points_find(struct repository *r, const char *id, struct err *e)
{
	struct id parsed;
	const struct point_summary *summary = !id[0]                  ? points_newest(r)
					      : id_parse(id, &parsed) ? find_summary(r, &parsed)
								      : nullptr;
	struct point *p;

	if (!summary) {
		(void)err_set(e, -ENOENT, "the repository %s/%s has no point%s%.12s", r->location.url, r->location.path,
			      id[0] ? " " : "", id);
		return nullptr;
	}
	p = xcalloc(1, sizeof *p);
	buf_append(&r->found_points, (const void *)&p, sizeof(struct point *));
	points_read(r, summary, p);
	p->info.keep = summary->keep;
	return p;
}

/* Uploads the committed snapshot file of @p. -EBADMSG: the point is no longer complete. `restic prune` may have run
 * since the commit, when no snapshot file protected the point's data. */
static int upload_committed(struct repository *r, const struct point *p, struct err *e)
{
	int rc = marks_check(r, NULL, &p->tree, e);

	if (rc == 0)
		rc = shadows_check(r, p, e);
	if (rc == 0)
		rc = repository_put(r, "snapshots", &r->state.snapshot, e);
	return rc < 0 ? rc : fetched_cb(r, &p->id, &r->state.snapshot, 0, e);
}

int points_publish(struct repository *r, struct err *e)
{
	struct point p;
	int rc = points_parse(r, &r->state.snapshot, &p);
	bool is_dropped;

	CHECK(r->is_owner); /* B9: only the owner writes snapshot files */
	if (rc < 0)
		return err_set(e, -EINVAL, "the repository's state has an invalid point");
	rc = find_summary(r, &p.id) ? 0 : upload_committed(r, &p, e);
	is_dropped = rc == -EBADMSG;
	if (is_dropped)
		state_drop_newest(&r->state);
	else if (rc < 0 || (rc = ledger_add(r, &p.info, e)) < 0)
		return rc;
	buf_free(&r->state.snapshot);
	cache_save(r->cache);
	rc = state_commit(r, NULL, e);
	if (rc == 0 && !is_dropped)
		ledger_tidy(r);
	return rc;
}
