/* SPDX-License-Identifier: Apache-2.0
 * Deletes files from a repository in a crash-safe order (B12).
 *
 * The replacement packs and index files are uploaded first, then a list of the files to delete. The list's ID is
 * committed to the state, and only then are the files deleted. After a crash, the next owner finishes the list.
 * If the target is too full for a list, the state itself names one pack at a time. */
#include "features/backup/repository/internal.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#define SPARE_SEC        (7 * 86400) /* how long the uploads of an unfinished backup are kept */
#define SMALL_FILE_BLOBS 10000       /* index files with fewer blobs are merged */

/* In the state's `deletions`, this precedes the name of one pack in base64, instead of the ID of a list. */
static constexpr char ONE_PACK = '+';

static bool spares_nothing;

void deletions_spare_nothing(void)
{
	spares_nothing = true;
}

int64_t deletions_spare_since(void)
{
	return spares_nothing ? INT64_MAX : (int64_t)(clock_wall() / USEC_PER_SEC) - SPARE_SEC;
}

/* Copies blobs from the pack in row @pack to @w, without encrypting them again. With @marks, copies only the used
 * blobs, and fails if one of them is damaged (B13). Without @marks, copies all blobs that are intact. */
static int copy_blobs(struct repository *r, struct writer *w, int64_t pack, const struct marks *marks, struct err *e)
{
	struct buf content = {0}, blobs = {0}, plain = {0};
	struct id name = cache_pack_name(r->cache, pack);
	int rc = repository_get(r, "data", &name, &content, e);

	if (rc == -ENOENT)
		rc = err_deleted_pack(&name, e);
	if (rc == -EBADMSG)
		rc = 0;
	cache_pack_blobs(r->cache, pack, &blobs);
	for (size_t i = 0; rc == 0 && i < COUNT(struct blob, &blobs); i++) {
		const struct blob *b = ITEMS(struct blob, &blobs) + i;

		if (marks && !marks_has(marks, b))
			continue;
		if (blob_open_in(&r->key, &r->codec, b, &content, &plain) == 0)
			rc = writer_add_sealed(w, *b, content.data + b->offset, e);
		else if (marks)
			rc = record_damaged_pack(r, pack, e);
	}
	buf_free(&content);
	buf_free(&blobs);
	buf_free(&plain);
	return rc;
}

void deletions_add_pack(struct repository *r, const struct id *name, struct deletions *d)
{
	(void)CACHE_RUN(r->cache, "UPDATE packs SET counts = 0 WHERE name = ?", "h", name);
	cache_set_complete(r->cache, NULL);
	buf_append(&d->packs, name, sizeof *name);
}

int deletions_repack(struct repository *r, const struct buf *packs, const struct marks *marks, struct deletions *d,
		     struct err *e)
{
	struct writer *w = writer_open(r, 0);
	int rc = 0, closed;

	for (size_t i = 0; rc == 0 && i < COUNT(int64_t, packs); i++)
		rc = copy_blobs(r, w, ITEMS(int64_t, packs)[i], marks, e);
	closed = writer_close(w, rc == 0 ? e : NULL);
	rc = rc < 0 ? rc : closed;
	for (size_t i = 0; rc == 0 && i < COUNT(int64_t, packs); i++) {
		struct id name = cache_pack_name(r->cache, ITEMS(int64_t, packs)[i]);

		deletions_add_pack(r, &name, d);
	}
	return rc;
}

/* Appends the index files that the query @s returns to @ret, and removes all files in @ret from the cache. The next
 * index_write() then lists their usable packs in new files. */
static void retire_files(struct repository *r, struct sqlite3_stmt *s, struct buf *ret)
{
	while (cache_next(r->cache, s)) {
		struct id name = cache_id(s, 0);

		buf_append(ret, &name, sizeof name);
	}
	for (size_t i = 0; i < COUNT(struct id, ret); i++)
		(void)CACHE_RUN(r->cache, "DELETE FROM files WHERE name = ?", "h", ITEMS(struct id, ret) + i);
	(void)CACHE_RUN(r->cache, "DELETE FROM listed WHERE file NOT IN (SELECT id FROM files)", "");
}

/* Appends the index files to replace to @ret. These are the files that list a dropped, damaged pack. With @tidies, they
 * are also the files that list any unusable pack, overlap with another file, or are small. */
static void select_index_files(struct repository *r, bool tidies, struct buf *ret)
{
	int64_t next = (int64_t)r->state.next, since = deletions_spare_since(), small = SMALL_FILE_BLOBS;

	retire_files(r,
		     cache_query(r->cache,
				 "SELECT DISTINCT f.name FROM files f JOIN listed l ON l.file = f.id JOIN packs p"
				 " ON p.id = l.pack WHERE NOT p.counts AND (? OR p.is_damaged)",
				 "i", (int64_t)tidies),
		     ret);
	if (!tidies)
		return;
	retire_files(r,
		     cache_query(r->cache,
				 "SELECT DISTINCT f.name FROM files f JOIN listed l ON l.file = f.id"
				 " WHERE l.pack IN (SELECT pack FROM listed GROUP BY pack HAVING count(*) > 1)",
				 ""),
		     ret);
	if (ret->len > 0 || CACHE_RUN(r->cache, "SELECT count(*) FROM files f WHERE blobs < ? AND NOT " IS_SPARED,
				      "iii", small, next, since) > 1)
		retire_files(r,
			     cache_query(r->cache, "SELECT name FROM files f WHERE blobs < ? AND NOT " IS_SPARED, "iii",
					 small, next, since),
			     ret);
}

static json_t *ids_json(const struct buf *ids)
{
	json_t *array = json_array();

	for (size_t i = 0; i < COUNT(struct id, ids); i++)
		CHECK(json_array_append_new(array, json_string(id_format(ITEMS(struct id, ids) + i).text)) == 0);
	return array;
}

/* Returns the JSON of the deletion list for @d. Its field "requires" names the index files that remain. */
static json_t *make_list(struct repository *r, const struct deletions *d)
{
	struct sqlite3_stmt *s = cache_query(r->cache, "SELECT name FROM files", "");
	json_t *remaining = json_array();

	while (cache_next(r->cache, s)) {
		struct id name = cache_id(s, 0);

		CHECK(json_array_append_new(remaining, json_string(id_format(&name).text)) == 0);
	}
	return json_pack("{so so so so}", "snapshots", ids_json(&d->snapshots), "index", ids_json(&d->indexes), "data",
			 ids_json(&d->packs), "requires", remaining);
}

static int remove_listed(struct repository *r, const json_t *list, const char *directory, struct err *e)
{
	const json_t *names = json_object_get(list, directory);
	struct id id;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < json_array_size(names); i++)
		if (id_parse(json_string_value(json_array_get(names, i)), &id))
			rc = target_remove(&r->target, target_name(directory, &id).text, e);
	return rc;
}

/* Deletes the files on the committed @list: snapshot files, then index files, then packs (B12). */
static int delete_listed_files(struct repository *r, const json_t *list, struct err *e)
{
	int rc;

	CHECK(r->state.deletions[0]); /* B12: the state names the list until all its files are deleted */
	rc = remove_listed(r, list, "snapshots", e);
	if (rc == 0)
		rc = remove_listed(r, list, "index", e);
	if (rc == 0)
		rc = remove_listed(r, list, "data", e);
	if (rc == 0)
		r->state.deletions[0] = '\0';
	return rc;
}

static void parse_ids(const json_t *list, const char *name, struct buf *ret)
{
	const json_t *names = json_object_get(list, name);
	struct id id;

	for (size_t i = 0; i < json_array_size(names); i++)
		if (id_parse(json_string_value(json_array_get(names, i)), &id))
			buf_append(ret, &id, sizeof id);
}

/* Returns whether all index files that remained when @list was written still exist. */
static bool has_required_files(struct repository *r, const json_t *list)
{
	struct buf required = {0};
	bool has_all = true;

	parse_ids(list, "requires", &required);
	for (size_t i = 0; i < COUNT(struct id, &required); i++)
		has_all &= CACHE_RUN(r->cache, "SELECT 1 FROM files WHERE name = ?", "h",
				     ITEMS(struct id, &required) + i) != 0;
	buf_free(&required);
	return has_all;
}

/* Replaces an unfinished deletion list after restic has rewritten the index. restic may have kept a pack on the list
 * instead of its replacement. That pack must still be deleted, because the list's author may yet delete it. So its
 * blobs are copied to a new pack first. */
static int replace_list(struct repository *r, const json_t *list, struct err *e)
{
	struct deletions d = {0};
	struct buf indexed = {0};
	int rc;

	parse_ids(list, "snapshots", &d.snapshots);
	parse_ids(list, "index", &d.indexes);
	parse_ids(list, "data", &d.packs);
	for (size_t i = 0; i < COUNT(struct id, &d.packs); i++) {
		int64_t pack = CACHE_RUN(r->cache, "SELECT id FROM packs WHERE name = ? AND counts", "h",
					 ITEMS(struct id, &d.packs) + i);

		if (pack)
			buf_append(&indexed, &pack, sizeof pack);
	}
	rc = deletions_repack(r, &indexed, NULL, &d, e);
	if (rc == 0)
		rc = deletions_run(r, &d, true, e);
	deletions_free(&d);
	buf_free(&indexed);
	return rc;
}

/* Deletes the one pack that the committed state names. */
static int delete_named_pack(struct repository *r, struct err *e)
{
	struct buf name = {0};
	int rc = base64_parse(r->state.deletions + 1, &name) && name.len == sizeof(struct id)
			 ? target_remove(&r->target, target_name("data", ITEMS(struct id, &name)).text, e)
			 : err_set(e, -EINVAL, "the repository's state has an invalid deletion");

	buf_free(&name);
	if (rc == 0)
		r->state.deletions[0] = '\0';
	return rc;
}

/* Reads the deletion list that the state names, and completes it. */
static int finish_list(struct repository *r, struct err *e)
{
	json_t *list = NULL;
	struct id id;
	int rc = id_parse(r->state.deletions, &id) ? repository_read(r, DELETION_LISTS, &id, &list, e) : -ENOENT;

	if (rc == 0) {
		rc = has_required_files(r, list) ? delete_listed_files(r, list, e) : replace_list(r, list, e);
		json_decref(list);
		return rc;
	}
	if (rc != -ENOENT && rc != -EBADMSG)
		return rc;
	/* The list is missing or damaged. If the target has newer points than the state, the list was finished, and
	 * only the stored state is out of date. */
	if (!r->has_adopted && !r->request.accept_loss)
		return err_set(e, -EBADMSG,
			       DELETION_LISTS "/%s is missing or damaged; repair the target, or accept the loss",
			       r->state.deletions);
	r->state.deletions[0] = '\0';
	return 0;
}

/* The first commit proves that the state is current, so no other run has finished the list meanwhile. */
int deletions_resume(struct repository *r, struct err *e)
{
	int rc = state_commit(r, NULL, e);

	if (rc == 0)
		rc = r->state.deletions[0] == ONE_PACK ? delete_named_pack(r, e) : finish_list(r, e);
	if (rc == 0 && r->state.gaps) /* the state's ranges may not have hidden the snapshot files on the list */
		rc = points_load(r, e);
	if (rc == 0)
		rc = index_load(r, e);
	return rc < 0 ? rc : state_commit(r, NULL, e);
}

static void remove_all(struct repository *r, const char *directory, const struct buf *files)
{
	for (size_t i = 0; i < COUNT(struct target_file, files); i++)
		(void)target_remove(&r->target, target_name(directory, &ITEMS(struct target_file, files)[i].id).text,
				    NULL);
}

/* Subtracts the sizes of the deleted @packs from r->stored_bytes. */
static void count_freed(struct repository *r, const struct buf *packs)
{
	for (size_t i = 0; i < COUNT(struct id, packs); i++) {
		const struct target_file *file = target_find(&r->packs, ITEMS(struct id, packs) + i);

		if (file && file->bytes <= r->stored_bytes)
			r->stored_bytes -= file->bytes;
	}
}

/* Uploads and commits the deletion list for @d, deletes its files, and commits that the list is finished. */
static int commit_list(struct repository *r, const struct deletions *d, struct err *e)
{
	json_t *list = make_list(r, d);
	struct buf json = {0};
	struct id id;
	int rc;

	document_print(json_incref(list), &json);
	rc = repository_write(r, DELETION_LISTS, &json, &id, e);
	memcpy(r->state.deletions, id_format(&id).text, sizeof r->state.deletions);
	if (rc == 0)
		rc = lock_confirm(r, e);
	if (rc == 0)
		rc = state_commit(r, NULL, e);
	if (rc == 0)
		rc = delete_listed_files(r, list, e);
	if (rc == 0) {
		count_freed(r, &d->packs);
		rc = state_commit(r, NULL, e);
	}
	if (rc == 0)
		(void)target_remove(&r->target, target_name(DELETION_LISTS, &id).text, NULL);
	json_decref(list);
	buf_free(&json);
	return rc;
}

int deletions_run_in_state(struct repository *r, const struct buf *packs, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < COUNT(struct id, packs); i++) {
		struct buf name = {0};

		base64_append(ITEMS(struct id, packs) + i, sizeof(struct id), &name);
		(void)snprintf(r->state.deletions, sizeof r->state.deletions, "%c%s", ONE_PACK,
			       (const char *)name.data);
		buf_free(&name);
		rc = state_commit(r, nullptr, e);
		if (rc == 0)
			rc = delete_named_pack(r, e);
	}
	if (rc < 0 || packs->len == 0)
		return rc;
	count_freed(r, packs);
	return state_commit(r, nullptr, e);
}

void deletions_free(struct deletions *d)
{
	buf_free(&d->snapshots);
	buf_free(&d->indexes);
	buf_free(&d->packs);
}

/* Deletes the files in @d, and also leftover deletion lists and temporary files. The leftovers are listed before the
 * state is committed, so a successful commit proves that they are from earlier runs. */
int deletions_run(struct repository *r, struct deletions *d, bool tidies, struct err *e)
{
	struct buf lists = {0}, temporary = {0};
	int rc = target_list(&r->target, DELETION_LISTS, &lists, e);

	if (rc == 0)
		rc = target_list(&r->target, "tmp", &temporary, e);
	if (rc == 0) {
		select_index_files(r, tidies, &d->indexes);
		rc = index_write(r, 0, e);
	}
	if (rc == 0)
		rc = d->snapshots.len + d->indexes.len + d->packs.len > 0 ? commit_list(r, d, e)
									  : state_commit(r, NULL, e);
	if (rc == 0) {
		remove_all(r, DELETION_LISTS, &lists);
		remove_all(r, "tmp", &temporary);
	}
	buf_free(&lists);
	buf_free(&temporary);
	deletions_free(d);
	return rc;
}

/* Keeps the index entries of missing packs: such entries are ignored anyway, and the target's listing may be wrong. */
int deletions_repair(struct repository *r, struct err *e)
{
	struct sqlite3_stmt *s = cache_query(r->cache, "SELECT id FROM packs WHERE is_damaged AND counts", "");
	struct deletions d = {0};
	struct buf packs = {0};
	int rc = 0;

	while (cache_next(r->cache, s))
		buf_append(&packs, &(int64_t){cache_number(s, 0)}, sizeof(int64_t));
	buf_append(&d.indexes, r->damaged_indexes.data, r->damaged_indexes.len);
	if (packs.len > 0)
		rc = deletions_repack(r, &packs, NULL, &d, e);
	if (rc == 0 && d.packs.len + d.indexes.len > 0)
		rc = deletions_run(r, &d, false, e);
	r->damaged_indexes.len = 0;
	deletions_free(&d);
	buf_free(&packs);
	return rc;
}
