/* SPDX-License-Identifier: Apache-2.0
 * The counts of errors of the pools, and their files. */
#include "features/disks/api/error_counts.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define DAY_SECONDS    (24LL * 60 * 60)
#define FORGET_SECONDS (45 * DAY_SECONDS) /* without an error; a scrub has run by then */
#define FAILING_ERRORS 32
#define PATH_BYTES     (PATH_BYTES_MAX + 2 * NAME_BYTES_MAX)

/* ---- rows ---- */

static bool is_among(const char *name, const struct engine_pool *pools, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(pools[i].name, name) == 0)
			return true;
	return false;
}

/* Returns the row of the pool @name, or else one that none of the @n @pools has. */
static struct error_count *row_for(struct error_counts *all, const char *name, const struct engine_pool *pools,
				   size_t n)
{
	struct error_count *spare = NULL;

	for (struct error_count *row = all->v + 1; row < all->v + ARRAY_LEN(all->v); row++) {
		if (strcmp(row->pool, name) == 0)
			return row;
		if (!is_among(row->pool, pools, n) && (!spare || spare->pool[0]))
			spare = row;
	}
	CHECK(spare != NULL);
	return spare;
}

void error_counts_track(struct error_counts *all, const struct engine_pool *pools, size_t n)
{
	CHECK(n <= POOLS_MAX);
	for (size_t i = 0; i < n; i++) {
		struct error_count *row;
		bool is_same_pool;

		if (!pools[i].name[0] || !pools[i].identity)
			continue;
		row = row_for(all, pools[i].name, pools, n);
		is_same_pool = strcmp(row->pool, pools[i].name) == 0;
		if (is_same_pool && row->identity == pools[i].identity)
			continue;
		*row = (struct error_count){.identity = pools[i].identity, .is_replaced = is_same_pool};
		memcpy(row->pool, pools[i].name, sizeof row->pool);
	}
}

uint64_t error_counts_of(const struct error_counts *all, const char *name)
{
	uint64_t sum = 0;

	for (const struct error_count *row = all->v; row < all->v + ARRAY_LEN(all->v); row++)
		if (!name || strcmp(row->pool, name) == 0)
			sum += row->errors.count;
	return sum;
}

/* ---- files ---- */

/* Writes the path of the file of @row, and returns the identity of its disk. Only the engine may open a named pool,
 * so that file is in the data directory. A copy of the default pool on a new disk has another identity. */
static uint64_t locate(const struct error_count *row, const char *dir, char ret_path[PATH_BYTES])
{
	struct statx st = {0};

	if (row->pool[0]) {
		(void)snprintf(ret_path, PATH_BYTES, "%s/pool-notes/%s.errors", dir, row->pool);
		return row->identity;
	}
	(void)snprintf(ret_path, PATH_BYTES, "%s/volumes", dir);
	(void)statx(AT_FDCWD, ret_path, 0, STATX_INO | STATX_BTIME, &st);
	(void)snprintf(ret_path, PATH_BYTES, "%s/volumes/.errors", dir);
	return st.stx_ino ^ (uint64_t)st.stx_btime.tv_sec;
}

static void load(struct error_count *row, const char *dir)
{
	char path[PATH_BYTES], *rest;
	uint64_t identity = locate(row, dir, path);
	struct disk_errors found;
	struct buf text = {0};

	if (file_read(path, REASON_BYTES_MAX, &text, NULL) < 0)
		text.len = 0;
	buf_append(&text, "", 1);
	found.count = strtoull((char *)text.data, &rest, 10);
	found.last_sec = strtoull(rest, &rest, 10);
	if (strtoull(rest, NULL, 10) == identity)
		row->errors = row->saved = found;
	row->is_loaded = true;
	buf_free(&text);
}

static void save(struct error_count *row, const char *dir)
{
	char path[PATH_BYTES], text[REASON_BYTES_MAX];
	uint64_t identity = locate(row, dir, path);

	(void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", row->errors.count,
		       row->errors.last_sec, identity);
	if (file_replace(path, text, strlen(text), 0600, NULL) == 0)
		row->saved = row->errors;
}

void error_counts_sync(struct error_counts *all, const char *dir)
{
	for (struct error_count *row = all->v; row < all->v + ARRAY_LEN(all->v); row++) {
		if (row > all->v && !row->pool[0])
			continue;
		if (!row->is_loaded)
			load(row, dir);
		else if (memcmp(&row->errors, &row->saved, sizeof row->saved) != 0)
			save(row, dir);
	}
}

/* ---- the rule ---- */

static long long seconds_since(const struct disk_errors *errors, uint64_t now_sec)
{
	return llabs((long long)(now_sec - errors->last_sec));
}

bool disk_errors_are_recent(const struct disk_errors *errors, uint64_t now_sec)
{
	return errors->count && seconds_since(errors, now_sec) < DAY_SECONDS;
}

void error_counts_add(struct error_counts *all, const struct volumes_health *health, bool must_clear, uint64_t now_sec)
{
	for (struct error_count *row = all->v; row < all->v + ARRAY_LEN(all->v); row++) {
		if (must_clear || seconds_since(&row->errors, now_sec) > FORGET_SECONDS)
			row->errors = (struct disk_errors){0};
		for (size_t i = 0; i < ARRAY_LEN(health->errors) && row->is_loaded && !row->is_replaced; i++)
			if (health->errors[i].count && strcmp(health->errors[i].pool, row->pool) == 0)
				row->errors =
					(struct disk_errors){row->errors.count + health->errors[i].count, now_sec};
		row->is_replaced = false;
	}
}

struct volumes_verdict error_counts_judge(const struct error_counts *all, uint64_t now_sec)
{
	struct volumes_verdict verdict = {0};

	for (size_t i = 0; i < ARRAY_LEN(all->v); i++) {
		const struct error_count *row = &all->v[i];
		struct pool_verdict *v = &verdict.pools[i];

		memcpy(v->pool, row->pool, sizeof v->pool);
		v->identity = row->identity;
		v->is_failing = row->errors.count >= FAILING_ERRORS;
		if (v->is_failing || disk_errors_are_recent(&row->errors, now_sec))
			v->errors = row->errors.count < UINT32_MAX ? (uint32_t)row->errors.count : UINT32_MAX;
	}
	return verdict;
}
