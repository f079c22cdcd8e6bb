/* SPDX-License-Identifier: Apache-2.0
 * Scrubs a built-in repository: reads every file in every copy (B22). Each file is checked independently of the others,
 * so the owner may delete restore points during a scrub. */
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>
#include <string.h>

/* Reads the file @name from every copy, and counts it in @damage unless it is intact. The first file that only some
 * copies have is read again after a pause, because the owner may be writing or deleting it. */
static int check_file(const char *name, struct copy_damage *damage, struct err *e)
{
	int health = copies_check_file(name, e);

	if (health == FILE_UNEVEN && damage->repairable == 0) {
		supervisor_sleep(COPIES_SETTLE);
		health = copies_check_file(name, e);
	}
	damage->repairable += health == FILE_UNEVEN || health == FILE_DAMAGED;
	damage->lost += health == FILE_LOST;
	return health < 0 ? health : 0;
}

/* Appends a random `read_percent` of the repository's packs to @ret. Skips packs without an index entry, because they
 * may not have reached every copy yet. */
static void sample_packs(struct repository *r, struct buf *ret)
{
	for (size_t i = 0; i < COUNT(struct target_file, &r->packs); i++) {
		const struct target_file *file = ITEMS(struct target_file, &r->packs) + i;

		if (random_u64() % 100 < r->request.read_percent &&
		    CACHE_RUN(r->cache, "SELECT 1 FROM packs WHERE name = ?", "h", &file->id))
			buf_append(ret, file, sizeof *file);
	}
}

/* Returns true if the file's hash matches its name in every copy. Each node hashes its own file, because one link can
 * carry at most 256 GiB. */
static bool is_intact_everywhere(const struct repository *r, const char *name, const struct target_file *file)
{
	struct copy_call call = {.verb = COPY_HASH};
	struct buf hash = {0};
	bool is_intact = true;

	text_fit(call.name, sizeof call.name, name);
	for (size_t i = 0; is_intact && i < copies_count(); i++)
		if (!catch_up_skips(r, copies_at(i)))
			is_intact = copy_call(copies_at(i), &call, NULL, &hash, &(struct err){0}) == 0 &&
				    hash.len == sizeof file->id && memcmp(hash.data, &file->id, hash.len) == 0;
	if (copies_at(0)->link.record) /* all copies are remote, so no local read was rate-limited */
		supervisor_transfer(&progress.received, file->bytes);
	buf_free(&hash);
	return is_intact;
}

/* Checks each file of @listing, which is in @directory, in every copy, and adds the findings to @damage. Files that B25
 * exempts are removed from @listing first. */
static int check_listed(const struct repository *r, const char *directory, struct buf *listing,
			struct copy_damage *damage, struct err *e)
{
	const struct target_file *files = ITEMS(struct target_file, listing);
	struct buf linked = {0};
	int rc = 0;

	catch_up_list_linked(r, directory, &linked);
	catch_up_filter(listing, &linked, false);
	buf_free(&linked);
	for (size_t i = 0; i < COUNT(struct target_file, listing); i++)
		progress.total += files[i].bytes;
	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, listing); i++) {
		const struct target_name name = target_name(directory, &files[i].id);

		rc = is_intact_everywhere(r, name.text, &files[i]) ? 0 : check_file(name.text, damage, e);
		progress.done += files[i].bytes;
	}
	return rc;
}

int copies_check_files(struct repository *r, struct copy_damage *damage, struct err *e)
{
	static const char *const directories[] = {"keys", "index", "snapshots"};
	struct buf files = {0};
	int rc;

	sample_packs(r, &files);
	rc = check_listed(r, "data", &files, damage, e);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(directories); i++) {
		rc = target_list(&r->target, directories[i], &files, e);
		if (rc == 0)
			rc = check_listed(r, directories[i], &files, damage, e);
	}
	buf_free(&files);
	return rc < 0 ? rc : check_file("config", damage, e);
}

int copies_check_all(struct repository *r, struct copy_damage *damage, struct err *e)
{
	struct shadow_checker checker = {.r = r};
	struct buf disks = {0}, linked = {0};
	int rc = shadows_of_points(r, &disks, e);

	catch_up_list_linked(r, REPOSITORY_SHADOWS, &linked);
	if (rc == 0)
		rc = copies_check_files(r, damage, e);
	for (size_t i = 0; rc == 0 && i < COUNT(struct disk, &disks); i++) {
		const struct disk *d = ITEMS(struct disk, &disks) + i;

		if (target_find(&linked, &d->shadow))
			shadow_checker_skip_disk(&checker, d);
		else
			rc = shadow_verify(&checker, d, e);
		damage->lost += rc == -EBADMSG;
		if (rc == -EBADMSG)
			rc = 0;
	}
	damage->repairable += checker.damaged;
	shadow_checker_free(&checker);
	buf_free(&disks);
	buf_free(&linked);
	return rc;
}

int scrub_run(struct repository *r, struct err *e)
{
	struct copy_damage damage = {0};
	int rc = copies_count() > 0 ? 0 : err_set(e, -EINVAL, "only the built-in storage is scrubbed");

	cache_clear(r->cache);
	if (rc == 0)
		rc = points_load(r, e);
	if (rc == 0)
		rc = index_load(r, e);
	if (rc == 0)
		rc = repository_count_incomplete(r, e);
	if (rc > 0)
		return err_set(e, -EBADMSG, "a scrub has found incomplete snapshots (points: %d)", rc);
	if (rc == 0)
		rc = copies_check_all(r, &damage, e);
	if (rc == 0 && damage.repairable + damage.lost > 0) {
		copies_note_damage();
		return err_set(e, -EBADMSG, "a scrub has found damaged snapshots");
	}
	/* Repeat COPY_OPEN, which fails for a copy that became unreachable during the scrub. */
	for (size_t i = 0; rc == 0 && i < copies_count(); i++)
		rc = copy_call(copies_at(i), &copies_at(i)->opening, NULL, NULL, e);
	return rc;
}
