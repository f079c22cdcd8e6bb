/* SPDX-License-Identifier: Apache-2.0
 * The read-only driver for a bucket or container as it was at an earlier time, which it reads from the objects'
 * versions.
 *
 * On S3, that state is what a crash at that time would have left, so every restore point in it is complete (B10, B12).
 * Azure does not record when a blob was deleted, so files that were pruned earlier appear too, as long as their
 * versions exist. Such a point may lack data; the others are complete, because an index entry counts only if its pack
 * exists (B11). */
#include "features/backup/repository/target.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define PAGES_MAX 100000

/* Appends all pages of the listing of versions to @ret. */
static int list_all(struct target *t, bool wants_directories, struct buf *ret, struct err *e)
{
	struct version_marker marker = {0};

	for (unsigned page = 0; page < PAGES_MAX; page++) {
		struct target_retry retry = {0};
		int rc;

		do
			rc = target_list_versions(t, wants_directories, &marker, ret, e);
		while (target_wait_to_retry(t, &retry, rc));
		if (rc < 0 || !marker.key[0])
			return rc == -EAGAIN ? -EIO : rc;
	}
	return err_set(e, -EIO, "%s sent a listing that does not end", t->location->url);
}

static int compare_name(const void *name, const void *version)
{
	return strcmp(name, ((const struct target_version *)version)->name.text);
}

/* Orders versions by name, and the versions of one object newest first. */
static int compare_versions(const void *a, const void *b)
{
	const struct target_version *x = a, *y = b;
	int order = compare_name(x->name.text, y);

	if (order == 0 && x->time != y->time)
		return x->time > y->time ? -1 : 1;
	return order ? order : (x->position > y->position) - (x->position < y->position);
}

/* Lists all versions once, and keeps for each object the version that was current at `as_of`. This needs no lock: the
 * first call comes from reading `config`, before any other thread uses the target. */
static int load(struct target *t, struct err *e)
{
	struct target_version *all;
	size_t n, kept = 0;
	int rc;

	if (t->has_versions)
		return 0;
	rc = list_all(t, false, &t->versions, e);
	t->has_versions = rc == 0;
	all = ITEMS(struct target_version, &t->versions);
	n = COUNT(struct target_version, &t->versions);
	if (n > 0)
		qsort(all, n, sizeof *all, compare_versions);
	for (size_t i = 0; i < n; i++)
		if (all[i].time <= t->location->as_of &&
		    (kept == 0 || compare_name(all[i].name.text, &all[kept - 1]) != 0))
			all[kept++] = all[i];
		else
			free(all[i].id);
	t->versions.len = kept * sizeof *all;
	return rc;
}

static int get_version(struct target *t, const char *name, uint64_t offset, size_t length, struct buf *ret,
		       struct err *e)
{
	const struct target_version *v = NULL;
	int rc = load(t, e);

	if (rc < 0)
		return rc;
	if (t->versions.len > 0)
		v = bsearch(name, t->versions.data, t->versions.len / sizeof *v, sizeof *v, compare_name);
	if (!v || !v->id)
		return err_set(e, -ENOENT, "%s did not exist at the target's time as-of", name);
	return target_get_version(t, v, offset, length, ret, e);
}

static int list_directories(struct target *t, target_found found, void *ctx, struct err *e)
{
	struct buf all = {0};
	int rc = list_all(t, true, &all, e);

	for (size_t i = 0; rc == 0 && i < COUNT(struct target_version, &all); i++)
		found(ctx, ITEMS(struct target_version, &all)[i].name.text, 0);
	buf_free(&all);
	return rc;
}

static int list_versions(struct target *t, const char *directory, target_found found, void *ctx, struct err *e)
{
	int rc = directory ? load(t, e) : list_directories(t, found, ctx, e);

	for (size_t i = 0; directory && rc == 0 && i < COUNT(struct target_version, &t->versions); i++) {
		const struct target_version *v = ITEMS(struct target_version, &t->versions) + i;
		size_t n = strlen(directory);

		if (v->id && strncmp(v->name.text, directory, n) == 0 && v->name.text[n] == '/')
			found(ctx, v->name.text + n + 1, v->bytes);
	}
	return rc;
}

static int refuse_change(struct target *, const char *, struct err *e)
{
	return err_set(e, -EACCES, "a target with as-of is read-only; use another target");
}

static int refuse_put(struct target *t, const char *name, const struct buf *, struct err *e)
{
	return refuse_change(t, name, e);
}

const struct target_driver target_versions_driver = {refuse_put, get_version, refuse_change, .list = list_versions};
