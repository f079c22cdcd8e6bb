/* SPDX-License-Identifier: Apache-2.0
 * Finds the shadows that restore points need and the copies that have them, and deletes unneeded shadows. */
#include "features/backup/repository/shadows/shadows.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

int shadows_load_points(struct repository *r, struct err *e)
{
	int rc;

	if (r->cache)
		return 0;
	rc = repository_open(r, e);
	if (rc == 0)
		rc = points_load(r, e);
	return rc < 0 ? rc : index_load(r, e);
}

int shadows_prepare(struct err *e)
{
	const struct copy_call call = {.verb = COPY_SHADOW_PREPARE, .name = REPOSITORY_SHADOWS};
	int rc = copies_count() > 0 ? 0 : err_set(e, -EINVAL, "only the built-in storage holds shadows");

	for (size_t i = 0; rc == 0 && i < copies_count(); i++)
		rc = copy_call(copies_at(i), &call, NULL, NULL, e);
	return rc;
}

unsigned shadow_holders(const struct disk *d)
{
	struct copy_call call = shadow_call(COPY_GET, d, shadow_bytes(volume_extents(d->bytes)) - 1, 1);
	unsigned holders = 0;
	struct err ignored;

	for (size_t i = 0; i < copies_count(); i++)
		holders |= (unsigned)(copy_call(copies_at(i), &call, NULL, NULL, &ignored) == 0) << i;
	return holders;
}

int shadows_read_point(struct repository *r, const struct point *p, struct manifest *ret, struct err *e)
{
	int rc = read_point(r, p, ret, NULL, e);
	size_t n = 0;

	for (size_t i = 0; rc == 0 && i < ret->n_disks; i++)
		if (ret->disks[i].is_shadow)
			ret->disks[n++] = ret->disks[i];
	ret->n_disks = n;
	return rc;
}

/* This uses a listing instead of shadow_holders(). An owner's listing fails if a copy does not respond, so an outage is
 * not mistaken for a missing file (B13). */
int shadows_check(struct repository *r, const struct point *p, struct err *e)
{
	struct manifest manifest;
	struct buf files = {0};
	int rc;

	if (!p->info.has_shadows)
		return 0;
	rc = shadows_read_point(r, p, &manifest, e);
	if (rc == 0)
		rc = target_list(&r->target, REPOSITORY_SHADOWS, &files, e);
	for (const struct disk *d = manifest.disks; rc == 0 && d < manifest.disks + manifest.n_disks; d++) {
		const struct target_file *file = target_find(&files, &d->shadow);

		if (!file || file->bytes < shadow_bytes(volume_extents(d->bytes)))
			rc = err_set(e, -EBADMSG, "the file of its disk %s is missing", d->name);
	}
	buf_free(&files);
	return rc;
}

static int compare_shadows(const void *a, const void *b)
{
	return memcmp(&((const struct disk *)a)->shadow, &((const struct disk *)b)->shadow, sizeof(struct id));
}

/* The result includes a restore point that is committed to the store, but whose snapshot file is not written yet
 * (B10). */
int shadows_of_points(struct repository *r, struct buf *ret, struct err *e)
{
	size_t n = COUNT(struct point_summary, &r->points);
	struct point committed = {0}, loaded;
	int rc = 0;

	ret->len = 0;
	if (r->state.snapshot.len > 0 && points_parse(r, &r->state.snapshot, &committed) < 0)
		return err_set(e, -EINVAL, "the repository's state has an invalid point");
	for (size_t i = 0; rc == 0 && i <= n; i++) {
		const struct point *p = i < n ? &loaded : &committed;
		struct manifest manifest;

		if (i < n)
			points_read(r, ITEMS(struct point_summary, &r->points) + i, &loaded);
		if (!p->info.has_shadows)
			continue;
		rc = shadows_read_point(r, p, &manifest, e);
		if (rc == 0)
			buf_append(ret, manifest.disks, manifest.n_disks * sizeof *manifest.disks);
	}
	if (ret->len > 0)
		qsort(ret->data, COUNT(struct disk, ret), sizeof(struct disk), compare_shadows);
	return rc;
}

int shadows_remove_others(struct repository *r, const char *directory, const struct buf *kept, struct err *e)
{
	struct buf files = {0};
	int rc = target_list(&r->target, directory, &files, e), removed = 0;

	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &files); i++) {
		const struct id *name = &ITEMS(struct target_file, &files)[i].id;

		if (target_find(kept, name))
			continue;
		rc = target_remove(&r->target, target_name(directory, name).text, e);
		removed++;
	}
	buf_free(&files);
	return rc < 0 ? rc : removed;
}

/* If shadows were deleted, a final commit records the repository's new size in the store. */
int shadows_collect(struct repository *r, struct err *e)
{
	struct buf disks = {0}, kept = {0};
	int rc;

	if (copies_count() == 0)
		return 0;
	rc = shadows_remove_others(r, PARTIAL_SHADOWS, &kept, e);
	if (rc >= 0)
		rc = shadows_of_points(r, &disks, e);
	for (size_t i = 0; i < COUNT(struct disk, &disks); i++)
		buf_append(&kept, &(struct target_file){.id = ITEMS(struct disk, &disks)[i].shadow},
			   sizeof(struct target_file));
	if (rc == 0)
		rc = shadows_remove_others(r, REPOSITORY_SHADOWS, &kept, e);
	buf_free(&disks);
	buf_free(&kept);
	return rc > 0 ? state_commit(r, NULL, e) : rc;
}

uint64_t shadows_bytes(const struct repository *r)
{
	const struct copy_call call = {.verb = COPY_SHADOW_USAGE, .name = REPOSITORY_SHADOWS};
	struct buf answer = {0};
	bool has_any = false;
	uint64_t bytes = 0;
	struct err ignored;

	for (size_t i = 0; i < COUNT(struct point_summary, &r->points); i++)
		has_any |= ITEMS(struct point_summary, &r->points)[i].has_shadows;
	if (has_any && copies_count() > 0 && copy_call(copies_at(0), &call, NULL, &answer, &ignored) == 0 &&
	    answer.len == sizeof bytes)
		memcpy(&bytes, answer.data, sizeof bytes);
	buf_free(&answer);
	return le64toh(bytes);
}
