/* SPDX-License-Identifier: Apache-2.0
 * The history files. Each covers a fixed period and is a sequence of blocks: a header with the time, then one record
 * per object in the order of the keys. */
#include "features/metrics/history.h"

#include "base/codec.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAGIC       0x484d444bu /* "KDMH" */
#define VERSION     1
#define RECORDS_MAX (4 * HISTORY_OBJECTS_MAX) /* objects may come and go within one block */
#define FILE_BYTES  (PATH_BYTES_MAX + 320)
#define DAY_SEC     86400u
#define PEAK        "/peak"

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the files are little-endian");

struct header {
	uint32_t magic, version;
	uint64_t start_sec;
	uint32_t records, crc;
};

struct record {
	uint64_t key;
	struct history_point point;
	uint32_t crc;
};

static_assert(sizeof(struct header) == 24 && sizeof(struct record) == 40, "see docs/internals/disk-format.md");

struct tier {
	const char *prefix;
	uint32_t step_sec, file_sec;
	size_t files_max;
};

static const struct tier fine = {"minutes-", HISTORY_FINE_SEC, DAY_SEC / 4, 5};
static const struct tier coarse = {"hours-", HISTORY_COARSE_SEC, 7 * DAY_SEC, 59};

/* ---- means ---- */

uint64_t history_key(const char *kind, const char *id)
{
	return fnv64(fnv64(fnv64(FNV64_START, kind, strlen(kind)), "/", 1), id, strlen(id));
}

uint64_t history_related_key(uint64_t key, const char *topic)
{
	return fnv64(key, topic, strlen(topic));
}

/* @sum is of @weight minutes. */
typedef void (*combine_fn)(struct history_mean *mean, size_t i, float sum, unsigned weight);

static void keep_highest(struct history_mean *peak, size_t i, float sum, unsigned weight)
{
	float value = weight ? sum / (float)weight : NAN;

	if (!isfinite(value) || (peak->weights[i] && value <= peak->sums[i]))
		return;
	peak->sums[i] = value;
	peak->weights[i] = 1;
}

static void add_value(struct history_mean *mean, size_t i, float sum, unsigned weight)
{
	if (!isfinite(sum) || mean->weights[i] + weight > UINT16_MAX)
		return;
	mean->sums[i] += sum;
	mean->weights[i] += weight;
}

void history_mean_add(struct history_mean *mean, const struct history_point *point, unsigned weight)
{
	for (size_t i = 0; i < HISTORY_VALUES; i++)
		add_value(mean, i, point->values[i] * (float)weight, weight);
}

void history_peak_add(struct history_mean *peak, const struct history_point *point)
{
	for (size_t i = 0; i < HISTORY_VALUES; i++)
		keep_highest(peak, i, point->values[i], 1);
}

struct history_point history_mean_point(const struct history_mean *mean)
{
	struct history_point point;

	for (size_t i = 0; i < HISTORY_VALUES; i++)
		point.values[i] = mean->weights[i] ? mean->sums[i] / (float)mean->weights[i] : NAN;
	return point;
}

static int compare_rows(const void *a, const void *b)
{
	const struct history_row *x = a, *y = b;

	return (x->key > y->key) - (x->key < y->key);
}

const struct history_row *history_table_find(const struct history_table *t, uint64_t key)
{
	const struct history_row wanted = {.key = key};

	return t->n ? bsearch(&wanted, t->rows, t->n, sizeof wanted, compare_rows) : NULL;
}

static void merge_rows(struct history_table *t, const struct history_row *rows, size_t n, combine_fn combine)
{
	size_t last = 0;

	if (n == 0)
		return;
	t->rows = xrealloc(t->rows, (t->n + n) * sizeof *rows);
	memcpy(t->rows + t->n, rows, n * sizeof *rows);
	qsort(t->rows, t->n + n, sizeof *rows, compare_rows);
	for (size_t i = 1; i < t->n + n; i++) {
		const struct history_row *row = &t->rows[i];

		if (row->key != t->rows[last].key) {
			t->rows[++last] = *row;
			continue;
		}
		for (size_t k = 0; k < HISTORY_VALUES; k++)
			combine(&t->rows[last].mean, k, row->mean.sums[k], row->mean.weights[k]);
	}
	t->n = last < RECORDS_MAX ? last + 1 : RECORDS_MAX;
}

void history_table_add(struct history_table *t, const struct history_row *rows, size_t n)
{
	merge_rows(t, rows, n, add_value);
}

struct history_range history_range_until(uint64_t now_sec, uint64_t range_sec)
{
	uint64_t unit = range_sec <= DAY_SEC ? fine.step_sec : coarse.step_sec;
	uint64_t step = ((range_sec - 1) / (unit * HISTORY_POINTS_MAX) + 1) * unit;
	uint64_t points = (range_sec - 1) / step + 1, end = now_sec / step + 1;

	CHECK(range_sec > 0);
	return (struct history_range){end > points ? (end - points) * step : 0, (uint32_t)step, (uint32_t)points};
}

struct history_range history_range_between(uint64_t now_sec, uint64_t from_sec, uint64_t to_sec)
{
	uint64_t unit = from_sec + DAY_SEC >= now_sec ? fine.step_sec : coarse.step_sec;
	uint64_t step = ((to_sec - from_sec - 1) / (unit * (HISTORY_POINTS_MAX - 1)) + 1) * unit,
		 first = from_sec / step;

	CHECK(from_sec < to_sec);
	return (struct history_range){first * step, (uint32_t)step, (uint32_t)((to_sec - 1) / step + 1 - first)};
}

bool history_range_is_valid(const struct history_range *range)
{
	return range->points > 0 && range->points <= HISTORY_POINTS_MAX && range->step_sec >= fine.step_sec &&
	       range->step_sec <= DAY_SEC / 2 && range->start_sec < INT64_MAX;
}

/* ---- records of waits ---- */

uint64_t history_waits_key(uint64_t key, size_t record)
{
	return history_related_key(key, "/waits") + record;
}

void history_spread_waits(struct history_mean *waits, const struct history_mean *object)
{
	for (size_t i = 0; i < HISTORY_VALUES; i++)
		if (waits->weights[i] && waits->weights[i] < object->weights[0])
			waits->weights[i] = object->weights[0];
}

typedef void (*waits_fn)(struct history_mean *waits, const struct history_mean *object);

static void for_all_waits(struct history_table *t, waits_fn apply)
{
	for (size_t i = 0; i < t->n; i++)
		for (size_t record = 0; record < HISTORY_WAIT_RECORDS; record++) {
			const struct history_row *waits =
				history_table_find(t, history_waits_key(t->rows[i].key, record));

			if (waits)
				apply(&t->rows[waits - t->rows].mean, &t->rows[i].mean);
		}
}

static bool reaches(const struct history_mean *mean, float least)
{
	struct history_point point = history_mean_point(mean);

	for (size_t i = 0; i < HISTORY_VALUES; i++)
		if (point.values[i] >= least)
			return true;
	return false;
}

static void forget_if_short(struct history_mean *waits, const struct history_mean *)
{
	if (!reaches(waits, HISTORY_WAIT_MIN))
		*waits = (struct history_mean){0};
}

/* A row without values reads the same as none. */
void history_drop_short_waits(struct history_table *t)
{
	size_t kept = 0;

	for_all_waits(t, forget_if_short);
	for (size_t i = 0; i < t->n; i++)
		if (reaches(&t->rows[i].mean, -INFINITY))
			t->rows[kept++] = t->rows[i];
	t->n = kept;
}

/* ---- reading ---- */

/* The position in one file. */
struct cursor {
	int fd; /* negative: there is no file, and so no block */
	off_t size, records_at, end;
	struct header header; /* of the current block */
	size_t hint;          /* where the last record was found */
};

static void path_of(const struct history *h, const struct tier *tier, uint64_t sec, char ret[FILE_BYTES])
{
	(void)snprintf(ret, FILE_BYTES, "%s/%s%" PRIu64, h->dir, tier->prefix, sec - sec % tier->file_sec);
}

static struct cursor cursor_open(const struct history *h, const struct tier *tier, uint64_t sec, int flags)
{
	char path[FILE_BYTES];
	struct cursor c = {0};
	struct stat st;

	path_of(h, tier, sec, path);
	c.fd = open(path, flags | O_CLOEXEC, 0600);
	if (c.fd >= 0 && fstat(c.fd, &st) == 0)
		c.size = st.st_size;
	return c;
}

static void cursor_close(const struct cursor *c)
{
	if (c->fd >= 0)
		(void)close(c->fd);
}

/* False at the end of the file, or at a damaged or incomplete block. */
static bool cursor_next(struct cursor *c)
{
	struct header *head = &c->header;
	off_t records_at = c->end + (off_t)sizeof *head;

	if (records_at > c->size || pread(c->fd, head, sizeof *head, c->end) != sizeof *head || head->magic != MAGIC ||
	    head->version != VERSION || head->crc != crc32c(0, head, offsetof(struct header, crc)) ||
	    head->records > RECORDS_MAX || records_at + (off_t)(head->records * sizeof(struct record)) > c->size)
		return false;
	c->records_at = records_at;
	c->end = records_at + (off_t)(head->records * sizeof(struct record));
	return true;
}

static uint32_t crc_of(const struct record *r)
{
	return crc32c(0, r, offsetof(struct record, crc));
}

/* A binary search that starts where the previous block had the key. */
static bool cursor_find(struct cursor *c, uint64_t key, struct record *ret)
{
	size_t low = 0, high = c->header.records;

	for (size_t i = c->hint < high ? c->hint : high / 2; low < high; i = (low + high) / 2) {
		if (pread(c->fd, ret, sizeof *ret, c->records_at + (off_t)(i * sizeof *ret)) != sizeof *ret)
			return false;
		c->hint = i;
		if (ret->key == key)
			return ret->crc == crc_of(ret);
		if (ret->key < key)
			low = i + 1;
		else
			high = i;
	}
	return false;
}

/* Blocks before @from_sec are skipped. Returns the end of the last block that was used, or @from_sec. */
static uint64_t read_tier(const struct history *h, const struct tier *tier, uint64_t key, uint64_t from_sec,
			  const struct history_range *range, bool is_peak, struct history_mean *means)
{
	uint64_t end_sec = range->start_sec + (uint64_t)range->step_sec * range->points, until = from_sec;

	for (uint64_t sec = from_sec - from_sec % tier->file_sec; sec < end_sec; sec += tier->file_sec) {
		struct cursor c = cursor_open(h, tier, sec, O_RDONLY);
		struct record r;

		while (!h->is_stopping && cursor_next(&c)) {
			uint64_t at = c.header.start_sec;
			struct history_mean *mean;

			if (at < from_sec || at >= end_sec || !cursor_find(&c, key, &r))
				continue;
			mean = &means[(at - range->start_sec) / range->step_sec];
			if (is_peak)
				history_peak_add(mean, &r.point);
			else
				history_mean_add(mean, &r.point, tier->step_sec / fine.step_sec);
			if (at + tier->step_sec > until)
				until = at + tier->step_sec;
		}
		cursor_close(&c);
	}
	return until;
}

void history_read(const struct history *h, uint64_t key, const struct history_range *range, struct history_mean *means)
{
	uint64_t from_sec = range->start_sec;

	if (range->step_sec >= coarse.step_sec)
		from_sec = read_tier(h, &coarse, key, from_sec, range, false, means);
	(void)read_tier(h, &fine, key, from_sec, range, false, means);
}

void history_read_peaks(const struct history *h, uint64_t key, const struct history_range *range,
			struct history_mean *peaks)
{
	uint64_t from_sec = range->start_sec;

	if (range->step_sec >= coarse.step_sec)
		from_sec = read_tier(h, &coarse, history_related_key(key, PEAK), from_sec, range, true, peaks);
	(void)read_tier(h, &fine, key, from_sec, range, true, peaks);
}

/* ---- writing ---- */

static void encode(uint64_t start_sec, const struct history_table *t, struct buf *ret)
{
	struct header h = {MAGIC, VERSION, start_sec, (uint32_t)t->n, 0};

	h.crc = crc32c(0, &h, offsetof(struct header, crc));
	buf_append(ret, &h, sizeof h);
	for (size_t i = 0; i < t->n; i++) {
		struct record r = {t->rows[i].key, history_mean_point(&t->rows[i].mean), 0};

		r.crc = crc_of(&r);
		buf_append(ret, &r, sizeof r);
	}
}

/* The block replaces a damaged tail, which a power failure or a full disk may have left. */
static int append(const struct history *h, const struct tier *tier, uint64_t start_sec, const struct history_table *t,
		  struct err *e)
{
	struct cursor c = cursor_open(h, tier, start_sec, O_RDWR | O_CREAT);
	struct buf block = {0};
	int rc = 0;

	if (c.fd < 0)
		return err_set(e, -errno, "open a file in %s: %s", h->dir, strerror(errno));
	while (cursor_next(&c))
		;
	encode(start_sec, t, &block);
	errno = ENOSPC; /* for a short write */
	if ((c.end < c.size && ftruncate(c.fd, c.end) < 0) ||
	    pwrite(c.fd, block.data, block.len, c.end) != (ssize_t)block.len)
		rc = err_set(e, -errno, "write to %s: %s", h->dir, strerror(errno));
	buf_free(&block);
	cursor_close(&c);
	return rc;
}

int history_append(const struct history *h, uint64_t start_sec, const struct history_table *t, struct err *e)
{
	return append(h, &fine, start_sec, t, e);
}

int history_replace_file(const char *path, const struct buf *content, struct err *e)
{
	char temporary[FILE_BYTES];
	bool is_written;
	int fd;

	(void)snprintf(temporary, sizeof temporary, "%s.new", path);
	fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	errno = fd < 0 ? errno : ENOSPC; /* of a short write */
	is_written = fd >= 0 && write(fd, content->data, content->len) == (ssize_t)content->len;
	if (fd < 0 || close(fd) != 0 || !is_written || rename(temporary, path) < 0)
		return err_set(e, -EIO, "write %s: %s", path, strerror(errno));
	return 0;
}

/* ---- maintenance ---- */

static bool has_hour(const struct history *h, uint64_t hour_sec)
{
	struct cursor c = cursor_open(h, &coarse, hour_sec, O_RDONLY);
	bool found = false;

	while (!found && cursor_next(&c))
		found = c.header.start_sec == hour_sec;
	cursor_close(&c);
	return found;
}

static void add_block(const struct cursor *c, struct history_table *t, struct history_table *peaks)
{
	size_t count = c->header.records, n = 0;
	struct record *records = xcalloc(count + 1, sizeof *records);
	struct history_row *rows = xcalloc(count + 1, sizeof *rows);

	if (pread(c->fd, records, count * sizeof *records, c->records_at) != (ssize_t)(count * sizeof *records))
		count = 0;
	for (size_t i = 0; i < count; i++) {
		if (records[i].crc != crc_of(&records[i]))
			continue;
		rows[n].key = records[i].key;
		history_mean_add(&rows[n++].mean, &records[i].point, 1);
	}
	history_table_add(t, rows, n);
	for (size_t i = 0; i < n; i++)
		rows[i].key = history_related_key(rows[i].key, PEAK);
	merge_rows(peaks, rows, n, keep_highest);
	free(rows);
	free(records);
}

static int derive_hour(const struct history *h, uint64_t hour_sec, struct err *e)
{
	struct cursor c = cursor_open(h, &fine, hour_sec, O_RDONLY);
	struct history_table t = {0}, peaks = {0};
	int rc = 0;

	while (cursor_next(&c))
		if (c.header.start_sec - hour_sec < coarse.step_sec)
			add_block(&c, &t, &peaks);
	cursor_close(&c);
	for_all_waits(&t, history_spread_waits);
	history_table_add(&t, peaks.rows, peaks.n < RECORDS_MAX - t.n ? peaks.n : RECORDS_MAX - t.n);
	free(peaks.rows);
	if (t.n > 0)
		rc = append(h, &coarse, hour_sec, &t, e);
	free(t.rows);
	return rc;
}

/* Files are limited by number and not by age, so that a wrong clock cannot erase the history at once. The one farthest
 * from now is deleted first. False: none was. */
static bool prune_one(const struct history *h, const struct tier *tier, uint64_t now_sec)
{
	size_t length = strlen(tier->prefix), count = 0;
	uint64_t farthest = 0;
	char path[FILE_BYTES] = "";
	DIR *d = opendir(h->dir);

	if (!d)
		return false;
	for (const struct dirent *entry; (entry = readdir(d));) {
		uint64_t sec, distance;

		if (strncmp(entry->d_name, tier->prefix, length) != 0)
			continue;
		count++;
		sec = strtoull(entry->d_name + length, NULL, 10);
		distance = sec > now_sec ? sec - now_sec : now_sec - sec;
		if (distance >= farthest) {
			farthest = distance;
			(void)snprintf(path, sizeof path, "%s/%s", h->dir, entry->d_name);
		}
	}
	(void)closedir(d);
	return count > tier->files_max && unlink(path) == 0;
}

int history_maintain(const struct history *h, uint64_t now_sec, struct err *e)
{
	uint64_t end = now_sec - now_sec % coarse.step_sec, kept = fine.files_max * fine.file_sec;
	int rc = 0;

	for (uint64_t sec = end > kept ? end - kept : 0; sec < end && rc == 0 && !h->is_stopping;
	     sec += coarse.step_sec)
		if (!has_hour(h, sec))
			rc = derive_hour(h, sec, e);
	while (prune_one(h, &fine, now_sec) || prune_one(h, &coarse, now_sec))
		;
	return rc;
}
