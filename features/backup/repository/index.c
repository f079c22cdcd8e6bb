/* SPDX-License-Identifier: Apache-2.0
 * Reads index files into the cache, and writes new index files. An index entry is used only if its pack exists on the
 * target with the right size (B11). */
#include "features/backup/repository/index_file.h"
#include "features/backup/repository/prefetch.h"

#include <endian.h>
#include <errno.h>
#include <string.h>

/* An index file ends with the pack that reaches this many blobs, which keeps it below restic's limit of 8 MiB. */
#define FILE_BLOBS 20000

/* Records the index file @name in the cache, and returns its row. */
static int64_t add_file(struct repository *r, const struct id *name, const struct index_file *f)
{
	return CACHE_RUN(r->cache, "INSERT INTO files VALUES (NULL, ?, ?, ?, ?) RETURNING id", "hiii", name,
			 index_file_blobs(f), f->point, f->written);
}

/* Records that the index file in row @file lists the pack in row @pack. */
static void add_listing(struct repository *r, int64_t pack, int64_t file)
{
	(void)CACHE_RUN(r->cache, "REPLACE INTO listed VALUES (?, ?)", "ii", pack, file);
}

int64_t index_add_pack(struct repository *r, const struct id *name, struct buf *blobs)
{
	int64_t pack = CACHE_RUN(r->cache, "SELECT id FROM packs WHERE name = ?", "h", name);

	if (pack)
		return pack;
	pack = CACHE_RUN(r->cache, "INSERT INTO packs VALUES (NULL, ?, ?, 0, 0) RETURNING id", "hi", name,
			 (int64_t)pack_bytes(blobs));
	for (size_t i = 0; i < COUNT(struct blob, blobs); i++) {
		ITEMS(struct blob, blobs)[i].pack = pack;
		cache_add(r->cache, ITEMS(struct blob, blobs) + i);
	}
	return pack;
}

/* Decrypts and parses the index file @name, and adds it and its packs to the cache. -EBADMSG: the file is damaged. */
static int add_document(struct repository *r, const struct id *name, const struct buf *sealed)
{
	struct index_file f = {0};
	struct buf text = {0};
	bool is_valid =
		document_unseal(&r->key, sealed, &text) && (index_file_scan(&text, &f) || index_file_parse(&text, &f));
	int64_t file = is_valid ? add_file(r, name, &f) : 0;

	for (size_t i = 0; i < COUNT(struct index_pack, &f.packs); i++) {
		struct index_pack *pack = ITEMS(struct index_pack, &f.packs) + i;

		add_listing(r, index_add_pack(r, &pack->name, &pack->blobs), file);
	}
	index_file_free(&f);
	buf_free(&text);
	return is_valid ? 0 : -EBADMSG;
}

/* Adds a downloaded index file to the cache, or to r->damaged_indexes. */
static int add_cb(struct repository *r, const struct id *name, const struct buf *sealed, int rc, struct err *e)
{
	if (rc == 0)
		rc = add_document(r, name, sealed);
	if (rc == -EBADMSG)
		buf_append(&r->damaged_indexes, name, sizeof *name);
	if (rc == -ENOENT)
		return err_set(e, -EAGAIN, "the index was rewritten while it was being read; try again");
	return rc == -EBADMSG ? 0 : rc;
}

static int load_new_files(struct repository *r, const struct buf *files, struct err *e)
{
	struct buf names = {0};
	int rc;

	for (size_t i = 0; i < COUNT(struct target_file, files); i++) {
		const struct id *name = &ITEMS(struct target_file, files)[i].id;

		if (!CACHE_RUN(r->cache, "SELECT id FROM files WHERE name = ?", "h", name))
			buf_append(&names, name, sizeof *name);
	}
	cache_begin_loading(r->cache, COUNT(struct id, &names));
	rc = prefetch_each(r, "index", &names, add_cb, e);
	cache_end_loading(r->cache);
	buf_free(&names);
	return rc;
}

static void drop_missing_files(struct repository *r, const struct buf *files)
{
	struct sqlite3_stmt *s = cache_query(r->cache, "SELECT name FROM files", "");

	while (cache_next(r->cache, s)) {
		struct id name = cache_id(s, 0);

		if (!target_find(files, &name))
			(void)CACHE_RUN(r->cache, "DELETE FROM files WHERE name = ?", "h", &name);
	}
	(void)CACHE_RUN(r->cache, "DELETE FROM listed WHERE file NOT IN (SELECT id FROM files)", "");
}

static void drop_unlisted_packs(struct repository *r)
{
	(void)CACHE_RUN(r->cache,
			"DELETE FROM blobs WHERE pack IN (SELECT id FROM packs EXCEPT SELECT pack FROM listed)", "");
	if (CACHE_RUN(r->cache, "DELETE FROM packs WHERE id NOT IN (SELECT pack FROM listed) AND counts RETURNING 1",
		      ""))
		cache_set_complete(r->cache, NULL);
	(void)CACHE_RUN(r->cache, "DELETE FROM packs WHERE NOT counts AND id NOT IN (SELECT pack FROM listed)", "");
}

/* Marks each cached pack as usable if the target has it with the right size, and as unusable otherwise (B11). Also
 * recomputes r->stored_bytes. */
static void compare_packs(struct repository *r)
{
	struct sqlite3_stmt *s = cache_query(r->cache, "SELECT name, bytes, counts, id FROM packs", "");

	while (cache_next(r->cache, s)) {
		struct id name = cache_id(s, 0);
		const struct target_file *file = target_find(&r->packs, &name);
		int64_t counts = file && file->bytes == (uint64_t)cache_number(s, 1);

		if (counts == cache_number(s, 2))
			continue;
		(void)CACHE_RUN(r->cache, "UPDATE packs SET counts = ? WHERE id = ?", "ii", counts, cache_number(s, 3));
		if (!counts)
			cache_set_complete(r->cache, NULL);
	}
	r->stored_bytes = 0;
	for (size_t i = 0; i < COUNT(struct target_file, &r->packs); i++)
		r->stored_bytes += ITEMS(struct target_file, &r->packs)[i].bytes;
}

/* Downloads the header at the end of the pack @file, and parses its blobs into @ret. */
static int read_header(struct repository *r, const struct target_file *file, struct buf *ret, struct err *e)
{
	struct buf sealed = {0}, header = {0};
	uint32_t length = 0;
	uint64_t end = file->bytes - sizeof length;
	int rc = file->bytes > sizeof length ? read_pack(r, &file->id, end, sizeof length, &sealed, e) : -EBADMSG;

	if (rc == 0) {
		memcpy(&length, sealed.data, sizeof length);
		length = le32toh(length);
		rc = length >= SEAL_BYTES && length <= end && length <= PLAIN_BYTES_MAX
			     ? read_pack(r, &file->id, end - length, length, &sealed, e)
			     : -EBADMSG;
	}
	if (rc == 0)
		rc = key_unseal(&r->key, sealed.data, sealed.len, &header);
	if (rc == 0)
		rc = pack_header_parse(&header, ret);
	buf_free(&sealed);
	buf_free(&header);
	return rc;
}

bool index_needs_recovery(const struct repository *r)
{
	return r->damaged_indexes.len > 0 || r->request.accept_loss || r->request.operation == REPOSITORY_REPAIR;
}

/* Reads the headers of the packs that no index file lists, and adds these packs to the cache. So the loss of an index
 * file loses no data. */
static int recover_packs(struct repository *r, struct err *e)
{
	struct buf blobs = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &r->packs); i++) {
		const struct target_file *file = ITEMS(struct target_file, &r->packs) + i;

		if (CACHE_RUN(r->cache, "SELECT id FROM packs WHERE name = ?", "h", &file->id))
			continue;
		rc = read_header(r, file, &blobs, e);
		if (rc == 0)
			(void)index_add_pack(r, &file->id, &blobs);
		if (rc == -EBADMSG || rc == -EREMCHG)
			rc = 0;
	}
	buf_free(&blobs);
	return rc;
}

/* Updates the cache from the target's index files. The packs that it adds are not usable yet. */
static int load_files(struct repository *r, struct err *e)
{
	struct buf files = {0};
	int rc = target_list(&r->target, "index", &files, e);

	r->damaged_indexes.len = r->lookups.len = 0;
	r->trusts_index = false;
	if (rc == 0)
		drop_missing_files(r, &files);
	if (rc == 0)
		rc = load_new_files(r, &files, e);
	buf_free(&files);
	return rc;
}

int index_load(struct repository *r, struct err *e)
{
	int rc = load_files(r, e);

	if (rc == 0)
		rc = target_list(&r->target, "data", &r->packs, e);
	if (rc == 0) {
		drop_unlisted_packs(r);
		if (index_needs_recovery(r))
			rc = recover_packs(r, e);
		compare_packs(r);
		cache_drop_tree_packs(r->cache);
	}
	cache_save(r->cache);
	return rc;
}

/* Returns whether the operation may skip the listing of the packs, which grows with the repository (B11). That is
 * a reader which has read a previous point, and has seen no sign of a missing or damaged pack. */
static bool may_trust_index(struct repository *r)
{
	uint32_t operation = r->request.operation;

	return (operation == REPOSITORY_SHOW || operation == REPOSITORY_RESTORE) && r->request.previous[0] &&
	       r->location.target != REPOSITORY_COPIES &&
	       !CACHE_RUN(r->cache, "SELECT 1 FROM packs WHERE NOT counts OR is_damaged LIMIT 1", "");
}

int index_open(struct repository *r, struct err *e)
{
	int rc;

	if (!may_trust_index(r))
		return index_load(r, e);
	rc = load_files(r, e);
	if (rc == 0 && index_needs_recovery(r))
		return index_load(r, e);
	if (rc == 0) {
		drop_unlisted_packs(r);
		(void)CACHE_RUN(r->cache, "UPDATE packs SET counts = 1 WHERE NOT counts", "");
		cache_drop_tree_packs(r->cache);
		r->trusts_index = true;
	}
	cache_save(r->cache);
	return rc;
}

void index_doubt_pack(struct repository *r, int64_t pack)
{
	if (!r->trusts_index)
		return;
	(void)CACHE_RUN(r->cache, "UPDATE packs SET counts = 0 WHERE id = ?", "i", pack);
	cache_set_complete(r->cache, NULL);
	cache_save(r->cache);
}

/* Collects the packs for one new index file: usable packs that no index file lists, up to about FILE_BLOBS blobs. Adds
 * them to @ret, and their cache rows to @ret_rows. */
static void collect_unlisted_packs(struct repository *r, struct index_file *ret, struct buf *ret_rows)
{
	struct sqlite3_stmt *s = cache_query(r->cache,
					     "SELECT id, name FROM packs WHERE counts AND name NOT NULL"
					     " AND NOT EXISTS (SELECT 1 FROM listed WHERE pack = packs.id)",
					     "");
	size_t n = 0;

	while (cache_next(r->cache, s)) {
		int64_t row = cache_number(s, 0);
		struct index_pack *pack;

		if (n >= FILE_BLOBS)
			continue;
		pack = index_file_add(ret);
		pack->name = cache_id(s, 1);
		cache_pack_blobs(r->cache, row, &pack->blobs);
		buf_append(ret_rows, &row, sizeof row);
		n += COUNT(struct blob, &pack->blobs);
	}
}

int index_write(struct repository *r, uint64_t point, struct err *e)
{
	int64_t now = (int64_t)(clock_wall() / USEC_PER_SEC), file;
	struct buf text = {0}, rows = {0};
	struct index_file f = {0};
	struct id name;
	int rc = 0;

	CHECK(r->is_owner); /* B9: only the owner changes the index */
	for (;; index_file_free(&f)) {
		text.len = rows.len = 0;
		f = (struct index_file){.point = (int64_t)point, .written = now};
		collect_unlisted_packs(r, &f, &rows);
		index_file_print(&f, &text);
		if (rows.len == 0 || (rc = repository_write(r, "index", &text, &name, e)) < 0)
			break;
		file = add_file(r, &name, &f);
		for (size_t i = 0; i < COUNT(int64_t, &rows); i++)
			add_listing(r, ITEMS(int64_t, &rows)[i], file);
	}
	cache_save(r->cache);
	index_file_free(&f);
	buf_free(&text);
	buf_free(&rows);
	return rc;
}
