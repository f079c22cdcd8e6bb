/* SPDX-License-Identifier: Apache-2.0
 * Writes and deletes lookup files (B24).
 *
 * A new file covers the packs that no other file covers, and absorbs existing files of up to four times its size. So
 * there are only a few files, and the amount that a backup writes is proportional to its new data. The cache's table
 * `covered` remembers the packs of each file, so a backup reads only the files that other nodes have written. */
#include "features/backup/repository/lookup.h"

#include <errno.h>
#include <stdlib.h>

#define FILE_BLOBS   (2U << 20) /* a file ends with the pack that reaches this many blobs, at about 22 MiB */
#define GROWTH       4          /* a new file absorbs files of up to this many times its size */
#define NAME_HASH_AT sizeof(uint32_t)

#define UNCOVERED "SELECT id FROM packs WHERE counts AND name NOT NULL AND name NOT IN (SELECT pack FROM covered)"

static uint64_t buckets_for(uint64_t blobs)
{
	return (blobs + LOOKUP_BUCKET_BLOBS - 1) / LOOKUP_BUCKET_BLOBS;
}

/* Records that @file covers the @n @packs, as far as they are usable and not covered yet. A pack without a header ends
 * the list. Returns the number of recorded packs minus the number of other packs. */
static int64_t cover_packs(struct repository *r, const struct id *file, const struct lookup_pack *packs, size_t n)
{
	int64_t balance = 0;

	for (size_t i = 0; i < n && packs[i].header_length; i++)
		balance += CACHE_RUN(r->cache,
				     "INSERT OR IGNORE INTO covered SELECT name, ? FROM packs WHERE name = ? AND counts"
				     " RETURNING 1",
				     "hh", file, &packs[i].name)
				   ? 1
				   : -1;
	return balance;
}

/* Returns whether most packs of the lookup file @file are gone. */
static bool is_mostly_unused(struct repository *r, const struct id *file)
{
	return CACHE_RUN(r->cache,
			 "SELECT sum(iif(counts, 1, -1)) FROM covered LEFT JOIN packs ON name = pack WHERE file = ?",
			 "h", file) < 0;
}

/* Reads the pack list of the lookup file @file into the table `covered`, unless it is there. -EBADMSG: the file should
 * be replaced, because it is damaged, or most of its packs are gone or covered by another file. */
static int cover_file(struct repository *r, const struct target_file *file, struct err *e)
{
	const uint64_t start = (uint64_t)lookup_prefix(&file->id) * LOOKUP_SEALED_BYTES;
	struct buf sealed = {0}, page = {0};
	int64_t balance = 0;
	int rc;

	if (start >= file->bytes || file->bytes % LOOKUP_SEALED_BYTES || file->bytes > TARGET_FILE_BYTES_MAX)
		return -EBADMSG;
	if (CACHE_RUN(r->cache, "SELECT 1 FROM covered WHERE file = ? LIMIT 1", "h", &file->id))
		return r->request.operation == REPOSITORY_COLLECT && is_mostly_unused(r, &file->id) ? -EBADMSG : 0;
	rc = target_get(&r->target, target_name(LOOKUP_DIRECTORY, &file->id).text, start, file->bytes - start, &sealed,
			e);
	for (size_t at = 0; rc == 0 && at < sealed.len; at += LOOKUP_SEALED_BYTES) {
		page.len = 0;
		rc = key_unseal(&r->key, sealed.data + at, LOOKUP_SEALED_BYTES, &page);
		if (rc == 0)
			balance += cover_packs(r, &file->id, ITEMS(struct lookup_pack, &page), LOOKUP_PAGE_PACKS);
	}
	buf_free(&sealed);
	buf_free(&page);
	return rc == 0 && balance < 0 ? -EBADMSG : rc;
}

static void uncover(struct repository *r, const struct id *file)
{
	(void)CACHE_RUN(r->cache, "DELETE FROM covered WHERE file = ?", "h", file);
}

/* Creates the table `covered` if necessary, and removes the lookup files from it that are not in the listing @files. */
static void forget_missing_files(struct repository *r, const struct buf *files)
{
	struct buf known = {0};

	(void)CACHE_RUN(r->cache, "CREATE TABLE IF NOT EXISTS covered (pack BLOB PRIMARY KEY, file BLOB) WITHOUT ROWID",
			"");
	(void)CACHE_RUN(r->cache, "CREATE INDEX IF NOT EXISTS covered_by_file ON covered (file)", "");
	for (struct sqlite3_stmt *s = cache_query(r->cache, "SELECT DISTINCT file FROM covered", "");
	     cache_next(r->cache, s);) {
		const struct id file = cache_id(s, 0);

		buf_append(&known, &file, sizeof file);
	}
	for (size_t i = 0; i < COUNT(struct id, &known); i++)
		if (!target_find(files, ITEMS(struct id, &known) + i))
			uncover(r, ITEMS(struct id, &known) + i);
	buf_free(&known);
}

/* Schedules the lookup file @file for deletion, and marks its packs as not covered. */
static void retire(struct repository *r, const struct id *file, struct buf *retired)
{
	uncover(r, file);
	buf_append(retired, file, sizeof *file);
}

static int compare_sizes(const void *a, const void *b)
{
	uint64_t x = ((const struct target_file *)a)->bytes, y = ((const struct target_file *)b)->bytes;

	return (x < y) - (x > y);
}

/* Decides which lookup files stay, and fills the table `covered` with their packs. Appends the files to replace to
 * @ret_retired. @files must be sorted, largest first. */
static int choose_files(struct repository *r, struct buf *files, struct buf *ret_retired, struct err *e)
{
	struct target_file *all = ITEMS(struct target_file, files);
	size_t n = 0;
	uint64_t buckets;

	for (size_t i = 0; i < COUNT(struct target_file, files); i++) {
		int rc = cover_file(r, &all[i], e);

		if (rc == -EAGAIN)
			return rc;
		if (rc < 0)
			retire(r, &all[i].id, ret_retired);
		else
			all[n++] = all[i];
	}
	buckets = buckets_for(
		(uint64_t)CACHE_RUN(r->cache, "SELECT count(*) FROM blobs WHERE pack IN (" UNCOVERED ")", ""));
	while (n-- > 0 && lookup_prefix(&all[n].id) <= GROWTH * buckets &&
	       buckets + lookup_prefix(&all[n].id) <= buckets_for(FILE_BLOBS)) {
		buckets += lookup_prefix(&all[n].id);
		retire(r, &all[n].id, ret_retired);
	}
	return 0;
}

/* The content of a new lookup file: arrays of struct lookup_entry and struct lookup_pack. */
struct draft {
	struct buf entries, packs;
};

static void add_pack(struct repository *r, int64_t row, struct buf *blobs, struct draft *d)
{
	struct lookup_pack pack = {.name = cache_pack_name(r->cache, row)};
	uint64_t offset = 0;

	cache_pack_blobs(r->cache, row, blobs);
	for (size_t i = 0; i < COUNT(struct blob, blobs); i++) {
		const struct blob *b = ITEMS(struct blob, blobs) + i;
		const struct lookup_entry entry = {htole32(lookup_prefix(&b->id)),
						   htole32((uint32_t)COUNT(struct lookup_pack, &d->packs) + 1)};

		buf_append(&d->entries, &entry, sizeof entry);
		offset += b->length;
	}
	pack.header_offset = htole32((uint32_t)offset);
	pack.header_length = htole32((uint32_t)(pack_bytes(blobs) - offset - sizeof(uint32_t)));
	buf_append(&d->packs, &pack, sizeof pack);
}

/* Distributes @entries over @buckets pages, and appends the encrypted pages to @ret. */
static void seal_buckets(const struct key *key, const struct buf *entries, uint32_t buckets, struct buf *ret)
{
	struct lookup_entry *pages = xcalloc(buckets, LOOKUP_PAGE_BYTES);
	uint16_t *used = xcalloc(buckets, sizeof *used);

	for (size_t i = 0; i < COUNT(struct lookup_entry, entries); i++) {
		const struct lookup_entry entry = ITEMS(struct lookup_entry, entries)[i];
		size_t bucket = lookup_bucket(le32toh(entry.prefix), buckets);

		if (used[bucket] < LOOKUP_PAGE_ENTRIES)
			pages[bucket * LOOKUP_PAGE_ENTRIES + used[bucket]++] = entry;
	}
	for (size_t i = 0; i < buckets; i++)
		key_seal(key, pages + i * LOOKUP_PAGE_ENTRIES, LOOKUP_PAGE_BYTES, ret);
	free(pages);
	free(used);
}

static void seal_packs(const struct key *key, const struct buf *packs, struct buf *ret)
{
	const size_t step = LOOKUP_PAGE_PACKS * sizeof(struct lookup_pack);

	for (size_t at = 0; at < packs->len; at += step) {
		uint8_t page[LOOKUP_PAGE_BYTES] = {0};

		memcpy(page, packs->data + at, packs->len - at < step ? packs->len - at : step);
		key_seal(key, page, sizeof page, ret);
	}
}

/* Encrypts and uploads @d as one lookup file, and empties @d. */
static int write_draft(struct repository *r, struct draft *d, struct err *e)
{
	const uint32_t buckets = (uint32_t)buckets_for(COUNT(struct lookup_entry, &d->entries));
	struct buf content = {0};
	struct id name;
	int rc;

	seal_buckets(&r->key, &d->entries, buckets, &content);
	seal_packs(&r->key, &d->packs, &content);
	name = id_of(content.data, content.len);
	memcpy(&name, &(uint32_t){htole32(buckets)}, NAME_HASH_AT);
	rc = target_put(&r->target, target_name(LOOKUP_DIRECTORY, &name).text, &content, e);
	if (rc == 0)
		(void)cover_packs(r, &name, ITEMS(struct lookup_pack, &d->packs), COUNT(struct lookup_pack, &d->packs));
	buf_free(&content);
	d->entries.len = d->packs.len = 0;
	return rc;
}

static int write_files(struct repository *r, struct err *e)
{
	struct sqlite3_stmt *s = cache_query(r->cache, UNCOVERED, "");
	struct draft d = {0};
	struct buf blobs = {0};
	int rc = 0;

	while (cache_next(r->cache, s)) {
		if (rc == 0)
			add_pack(r, cache_number(s, 0), &blobs, &d);
		if (COUNT(struct lookup_entry, &d.entries) >= FILE_BLOBS)
			rc = write_draft(r, &d, e);
	}
	if (d.entries.len > 0)
		rc = write_draft(r, &d, e);
	buf_free(&d.entries);
	buf_free(&d.packs);
	buf_free(&blobs);
	return rc;
}

void lookup_update(struct repository *r)
{
	struct buf files = {0}, retired = {0};
	struct err e = {0};
	int rc;

	if (!r->request.wants_lookup)
		return;
	rc = target_list(&r->target, LOOKUP_DIRECTORY, &files, &e);
	if (rc == 0)
		forget_missing_files(r, &files);
	if (files.len > 0)
		qsort(files.data, COUNT(struct target_file, &files), sizeof(struct target_file), compare_sizes);
	if (rc == 0)
		rc = choose_files(r, &files, &retired, &e);
	if (rc == 0)
		rc = write_files(r, &e);
	for (size_t i = 0; rc == 0 && i < COUNT(struct id, &retired); i++)
		rc = target_remove(&r->target, target_name(LOOKUP_DIRECTORY, ITEMS(struct id, &retired) + i).text, &e);
	if (rc < 0)
		text_fit(r->result.lookup_error, sizeof r->result.lookup_error, e.text);
	cache_save(r->cache);
	buf_free(&files);
	buf_free(&retired);
}

/* Readers may run this too: deleting a lookup file loses no data, so it needs no ownership. */
void lookup_verify(struct repository *r)
{
	struct buf files = {0}, content = {0};
	struct err e = {0};
	int rc = r->request.wants_lookup ? target_list(&r->target, LOOKUP_DIRECTORY, &files, &e) : 0;

	for (size_t i = 0; rc != -EAGAIN && i < COUNT(struct target_file, &files); i++) {
		const struct id *id = &ITEMS(struct target_file, &files)[i].id;
		const struct target_name name = target_name(LOOKUP_DIRECTORY, id);
		struct id hash;

		rc = target_get(&r->target, name.text, 0, 0, &content, &e);
		hash = id_of(content.data, content.len);
		memcpy(&hash, id, NAME_HASH_AT);
		if (rc != -EAGAIN && (rc < 0 || !id_equal(&hash, id)))
			rc = target_remove(&r->target, name.text, &e);
	}
	buf_free(&files);
	buf_free(&content);
}
