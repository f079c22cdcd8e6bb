/* SPDX-License-Identifier: Apache-2.0
 * Finds blobs through lookup files (B24).
 *
 * Finding a blob takes three reads: its bucket page, the page that names its pack, and that pack's header. The search
 * works in rounds. Each round follows every wanted blob through the pages that are already cached, and then downloads
 * the missing pages and headers in parallel. A header adds all blobs of its pack to the cache, which usually includes
 * the neighbouring chunks. */
#include "features/backup/repository/lookup.h"

#include <errno.h>

constexpr uint64_t SEARCH_COST = 64; /* searching for one blob takes about as long as loading this many index entries */

/* One download: a page of a lookup file, or the header of a pack. */
struct range {
	struct task task;
	struct repository *r;
	bool is_header;
	struct id name;
	uint64_t offset;
	uint32_t length;
	struct buf plain;
};

/* The downloads that run in parallel, and scratch buffers for cached pages. */
struct round {
	struct repository *r;
	struct range ranges[TARGET_REQUESTS_MAX];
	size_t n;
	struct buf bucket, packs;
};

bool lookup_is_open(const struct repository *r)
{
	return r->lookups.len > 0;
}

static bool list_files(struct repository *r)
{
	if (target_list(&r->target, LOOKUP_DIRECTORY, &r->lookups, &(struct err){0}) < 0)
		r->lookups.len = 0;
	return lookup_is_open(r);
}

bool lookup_open(struct repository *r)
{
	uint32_t operation = r->request.operation;
	bool is_instant =
		r->request.wants_lookup && (operation == REPOSITORY_SHOW || operation == REPOSITORY_FETCH_MAP ||
					    operation == REPOSITORY_FETCH_WANTED);
	/* The index grows with the points. A standby has it in its cache, and reads only the new files. */
	bool has_long_history = !r->has_all_points && !r->request.previous[0] &&
				(operation == REPOSITORY_SHOW || operation == REPOSITORY_RESTORE);

	if (!is_instant && !has_long_history)
		return false;
	/* The table `ranges` records each download. `plain` is the decrypted page; it is empty for a pack header, and
	 * after a failed read. */
	(void)CACHE_RUN(r->cache, "CREATE TEMP TABLE ranges (name BLOB, start INT, plain BLOB, UNIQUE (name, start))",
			"");
	cache_drop_tree_packs(r->cache);
	return list_files(r);
}

bool lookup_is_worthwhile(const struct repository *r, uint64_t blobs)
{
	uint64_t indexed = 0;

	for (size_t i = 0; i < COUNT(struct target_file, &r->lookups); i++)
		indexed += (uint64_t)lookup_prefix(&ITEMS(struct target_file, &r->lookups)[i].id) * LOOKUP_BUCKET_BLOBS;
	return indexed > blobs * SEARCH_COST;
}

/* Returns true, with the content in @ret, if the range @wanted was already downloaded. Otherwise queues the range in
 * @round, if there is space, and returns false. */
static bool get_or_queue(struct round *round, struct range wanted, struct buf *ret)
{
	struct cache *cache = round->r->cache;
	struct sqlite3_stmt *s = cache_query(cache, "SELECT plain FROM ranges WHERE name = ? AND start = ?", "hi",
					     &wanted.name, (int64_t)wanted.offset);
	bool is_read = false;

	for (; cache_next(cache, s); is_read = true)
		cache_bytes(s, 0, ret);
	if (is_read)
		return true;
	for (size_t i = 0; i < round->n; i++)
		if (id_equal(&round->ranges[i].name, &wanted.name) && round->ranges[i].offset == wanted.offset)
			return false;
	wanted.r = round->r;
	if (round->n < ARRAY_LEN(round->ranges))
		round->ranges[round->n++] = wanted;
	return false;
}

/* Copies page number @page of @file to @ret, and returns true, if that page is cached. Otherwise queues its
 * download. */
static bool get_page(struct round *round, const struct target_file *file, uint64_t page, struct buf *ret)
{
	const struct range range = {
		.name = file->id, .offset = page * LOOKUP_SEALED_BYTES, .length = LOOKUP_SEALED_BYTES};

	return range.offset + range.length <= file->bytes && get_or_queue(round, range, ret) &&
	       ret->len == LOOKUP_PAGE_BYTES;
}

/* Queues the next missing download on the way to the header of the pack at @position in @file. */
static void follow_pack(struct round *round, const struct target_file *file, uint32_t position)
{
	struct lookup_pack pack;

	if (!get_page(round, file, (uint64_t)lookup_prefix(&file->id) + position / LOOKUP_PAGE_PACKS, &round->packs))
		return;
	pack = ITEMS(struct lookup_pack, &round->packs)[position % LOOKUP_PAGE_PACKS];
	if (le32toh(pack.header_length) >= SEAL_BYTES && le32toh(pack.header_length) <= PLAIN_BYTES_MAX)
		(void)get_or_queue(round,
				   (struct range){.is_header = true,
						  .name = pack.name,
						  .offset = le32toh(pack.header_offset),
						  .length = le32toh(pack.header_length)},
				   &round->packs);
}

/* Queues the next missing downloads on the way to the packs that may hold a blob whose ID begins with @prefix. */
static void follow_blob(struct round *round, const struct target_file *file, uint32_t prefix)
{
	if (!get_page(round, file, lookup_bucket(prefix, lookup_prefix(&file->id)), &round->bucket))
		return;
	for (size_t i = 0; i < LOOKUP_PAGE_ENTRIES; i++) {
		const struct lookup_entry entry = ITEMS(struct lookup_entry, &round->bucket)[i];

		if (entry.pack && le32toh(entry.prefix) == prefix)
			follow_pack(round, file, le32toh(entry.pack) - 1);
	}
}

static int read_range(struct task *t)
{
	struct range *range = CONTAINER_OF(t, struct range, task);
	struct target_name name = target_name(range->is_header ? "data" : LOOKUP_DIRECTORY, &range->name);
	struct buf sealed = {0};
	int rc = target_get(&range->r->target, name.text, range->offset, range->length, &sealed, &t->e);

	if (rc == 0)
		rc = key_unseal(&range->r->key, sealed.data, sealed.len, &range->plain);
	buf_free(&sealed);
	return rc;
}

/* Records a finished download in the table `ranges`. A pack header also adds its blobs to the cache. */
static void keep_range(struct repository *r, struct range *range, bool is_read)
{
	struct buf blobs = {0};

	if (is_read && range->is_header && pack_header_parse(&range->plain, &blobs) == 0)
		(void)CACHE_RUN(r->cache, "UPDATE packs SET counts = 1 WHERE id = ?", "i",
				index_add_pack(r, &range->name, &blobs));
	if (!is_read || range->is_header)
		range->plain.len = 0;
	(void)CACHE_RUN(r->cache, "INSERT INTO ranges VALUES (?, ?, ?)", "hib", &range->name, (int64_t)range->offset,
			&range->plain);
	buf_free(&blobs);
	buf_free(&range->plain);
}

/* Runs the queued downloads in parallel. A failed download is treated as a miss, so that a bad lookup file cannot keep
 * a VM from starting. Only FETCH_WANTED returns -EAGAIN for an outage: a miss would make the running guest wait for the
 * whole index too. */
static int read_round(struct round *round, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; i < round->n; i++)
		task_start(&round->ranges[i].task, read_range);
	for (size_t i = 0; i < round->n; i++) {
		struct range *range = &round->ranges[i];
		int outcome = task_wait(&range->task, NULL);

		if (outcome == -EAGAIN && round->r->request.operation == REPOSITORY_FETCH_WANTED)
			rc = err_set(e, -EAGAIN, "%s", range->task.e.text);
		keep_range(round->r, range, outcome == 0);
	}
	cache_save(round->r->cache);
	return rc;
}

static void plan_round(struct round *round, bool is_tree, const struct id *ids, size_t n)
{
	const struct buf *files = &round->r->lookups;

	round->n = 0;
	for (size_t i = 0; i < n && round->n < ARRAY_LEN(round->ranges); i++) {
		if (cache_find(round->r->cache, is_tree, &ids[i], NULL))
			continue;
		for (size_t k = 0; k < COUNT(struct target_file, files); k++)
			follow_blob(round, ITEMS(struct target_file, files) + k, lookup_prefix(&ids[i]));
	}
}

int lookup_find(struct repository *r, bool is_tree, const struct id *ids, size_t n, struct err *e)
{
	struct round round;
	int rc = 0;

	if (!lookup_is_open(r))
		return 0;
	round = (struct round){.r = r};
	do
		plan_round(&round, is_tree, ids, n);
	while (round.n > 0 && (rc = read_round(&round, e)) == 0);
	buf_free(&round.bucket);
	buf_free(&round.packs);
	return rc;
}

bool lookup_may_be_cause(const struct repository *r, int rc)
{
	return lookup_is_open(r) && rc < 0 && rc != -EAGAIN;
}

/* Lists the lookup files again, and returns whether one of them is new. */
static bool find_new_files(struct repository *r)
{
	struct buf before = r->lookups;
	bool has_new = false;

	r->lookups = (struct buf){0};
	(void)list_files(r);
	for (size_t i = 0; i < COUNT(struct target_file, &r->lookups); i++)
		has_new |= !target_find(&before, &ITEMS(struct target_file, &r->lookups)[i].id);
	buf_free(&before);
	return has_new;
}

/* The cache may be days old, and each backup during a long restore replaces lookup files. So this lists the files
 * again, and marks all cached packs as unusable, until their headers or the index are read again. */
int lookup_fall_back(struct repository *r, struct err *e)
{
	bool is_first = r->retreats++ == 0;

	CHECK(lookup_is_open(r));
	if (!(find_new_files(r) || is_first) || !lookup_is_open(r))
		return index_load(r, e);
	(void)CACHE_RUN(r->cache, "DELETE FROM ranges", "");
	(void)CACHE_RUN(r->cache, "UPDATE packs SET counts = 0", "");
	cache_set_complete(r->cache, NULL);
	return 0;
}
