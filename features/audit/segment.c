/* SPDX-License-Identifier: Apache-2.0
 * Names, lists, reads, appends to and expires the segments of the audit trail. */
#include "features/audit/files.h"

#include "base/storage/data_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SEGMENT_PATH_BYTES_MAX (PATH_BYTES_MAX + 2 * SEGMENT_NAME_BYTES_MAX)
#define ORDER_MAX              (1ULL << 62)

static const struct {
	const char *name;
	unsigned divisor; /* of the trail's size */
} streams[STREAMS] = {[STREAM_ACTIONS] = {"actions", 1}, [STREAM_REFUSALS] = {"refusals", 4}};

void segment_name(const struct segment *s, char ret[SEGMENT_NAME_BYTES_MAX])
{
	(void)snprintf(ret, SEGMENT_NAME_BYTES_MAX, "%u-%s-%016llu.jsonl", s->number, streams[s->stream].name,
		       (unsigned long long)s->order);
}

bool segment_parse_name(const char *name, struct segment *ret)
{
	const char *dash = strrchr(name, '-');
	struct segment s = {.number = (uint32_t)strtoul(name, NULL, 10),
			    .order = dash ? strtoull(dash + 1, NULL, 10) : 0};
	char canonical[SEGMENT_NAME_BYTES_MAX];

	for (s.stream = 0; s.stream < STREAMS && s.number > 0 && s.order > 0 && s.order < ORDER_MAX; s.stream++) {
		segment_name(&s, canonical);
		if (strcmp(canonical, name) == 0) {
			*ret = s;
			return true;
		}
	}
	return false;
}

bool segment_same_chain(const struct segment *a, const struct segment *b)
{
	return a->number == b->number && a->stream == b->stream;
}

static void path_of(const char *dir, const struct segment *s, char ret[SEGMENT_PATH_BYTES_MAX])
{
	char name[SEGMENT_NAME_BYTES_MAX];

	segment_name(s, name);
	(void)snprintf(ret, SEGMENT_PATH_BYTES_MAX, "%s/%s", dir, name);
}

static int fail(const char *dir, const struct segment *s, const char *what, int rc, struct err *e)
{
	char path[SEGMENT_PATH_BYTES_MAX];

	path_of(dir, s, path);
	return err_set(e, rc, "%s %s: %s", what, path, strerror(-rc));
}

/* ---- the directory ---- */

static int compare(const void *left, const void *right)
{
	const struct segment *a = left, *b = right;

	if (a->number != b->number)
		return a->number < b->number ? -1 : 1;
	if (a->stream != b->stream)
		return a->stream < b->stream ? -1 : 1;
	return (a->order > b->order) - (a->order < b->order);
}

int segments_list(const char *dir, const struct segment *of, struct segments *ret, struct err *e)
{
	DIR *stream = opendir(dir);
	const struct dirent *file;
	struct buf found = {0};

	*ret = (struct segments){0};
	if (!stream)
		return errno == ENOENT ? 0 : err_set(e, -errno, "open %s: %s", dir, strerror(errno));
	while ((file = readdir(stream))) {
		struct segment s;
		struct stat st;

		if (!segment_parse_name(file->d_name, &s) || (of && !segment_same_chain(of, &s)) ||
		    fstatat(dirfd(stream), file->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISREG(st.st_mode))
			continue;
		s.bytes = (uint64_t)st.st_size;
		buf_append(&found, &s, sizeof s);
	}
	(void)closedir(stream);
	*ret = (struct segments){(void *)found.data, found.len / sizeof *ret->v};
	if (ret->n > 0)
		qsort(ret->v, ret->n, sizeof *ret->v, compare);
	return 0;
}

static uint64_t total_bytes(const struct segments *chain)
{
	uint64_t total = 0;

	for (size_t i = 0; i < chain->n; i++)
		total += chain->v[i].bytes;
	return total;
}

static uint64_t bytes_max_of(enum stream stream, uint64_t trail_bytes)
{
	return (trail_bytes > TRAIL_BYTES_MIN ? trail_bytes : TRAIL_BYTES_MIN) / streams[stream].divisor;
}

/* segments_expire() leaves at least this much. */
bool segments_are_full(const struct segments *chain, uint64_t trail_bytes)
{
	return chain->n > 0 &&
	       (chain->n + 1 >= CHAIN_SEGMENTS_MAX ||
		total_bytes(chain) + 2ULL * SEGMENT_BYTES_MAX > bytes_max_of(chain->v[0].stream, trail_bytes));
}

/* The half is counted generously, because a full chain stays up to two segments below its limit. */
struct chain_usage segments_usage(const struct segments *chain, uint64_t trail_bytes)
{
	struct chain_usage usage = {.is_full = segments_are_full(chain, trail_bytes)};
	uint64_t bytes = 0;

	for (size_t i = chain->n; i > 0; i--) {
		const struct segment *s = &chain->v[i - 1];

		bytes += s->bytes;
		usage.oldest = s->order;
		if (!usage.half_since && (2 * (chain->n - i + 2) >= CHAIN_SEGMENTS_MAX ||
					  2 * (bytes + SEGMENT_BYTES_MAX) >= bytes_max_of(s->stream, trail_bytes)))
			usage.half_since = s->order;
	}
	return usage;
}

/* A new segment displaces at most two full ones. A size that is lowered by mistake, or that a node does not know while
 * it rebuilds its state, thus erases little. */
void segments_expire(const char *dir, const struct segment *kept, uint64_t trail_bytes)
{
	struct segments chain;
	uint64_t others, removed = 0;

	if (segments_list(dir, kept, &chain, NULL) < 0)
		return;
	others = total_bytes(&chain) - kept->bytes;
	for (size_t i = 0; i < chain.n && chain.v[i].order != kept->order; i++) {
		if (chain.n - i <= CHAIN_SEGMENTS_MAX &&
		    (others - removed + SEGMENT_BYTES_MAX <= bytes_max_of(kept->stream, trail_bytes) ||
		     removed + chain.v[i].bytes > 2ULL * SEGMENT_BYTES_MAX))
			break;
		segment_remove(dir, &chain.v[i]);
		removed += chain.v[i].bytes;
	}
	free(chain.v);
}

static int sync_directory(const char *dir, const char *relative)
{
	char path[SEGMENT_PATH_BYTES_MAX];
	int fd, rc;

	(void)snprintf(path, sizeof path, "%s/%s", dir, relative);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	rc = fsync(fd) < 0 ? -errno : 0;
	(void)close(fd);
	return rc;
}

/* The limit is above what a full disk has free once the reserve has released its first quarter. */
int segments_prepare(const char *dir, struct err *e)
{
	struct room_size size;

	if (access(dir, F_OK) < 0 && ((mkdir(dir, 0700) < 0 && errno != EEXIST) || sync_directory(dir, "..") < 0))
		return err_set(e, -EIO, "create %s: %s", dir, strerror(errno));
	if (room_look(dir, &size) && size.free < room_kept(size.total) / 2)
		return err_set(e, -ENOSPC, "the disk of %s is full", dir);
	return 0;
}

/* ---- one segment ---- */

int segment_open(const char *dir, const struct segment *s, int flags, struct err *e)
{
	char path[SEGMENT_PATH_BYTES_MAX];
	int fd, rc;

	path_of(dir, s, path);
	fd = open(path, flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
	if (fd < 0)
		return fail(dir, s, "open", -errno, e);
	if (!(flags & O_CREAT) || data_file_begin(fd, NULL) == 0)
		return fd;
	rc = fail(dir, s, "write", -errno, e);
	(void)close(fd);
	return rc;
}

void segment_remove(const char *dir, const struct segment *s)
{
	char path[SEGMENT_PATH_BYTES_MAX];

	path_of(dir, s, path);
	(void)unlink(path);
}

size_t segment_intact(const uint8_t *p, size_t n)
{
	size_t start = n > SEGMENT_BATCH_BYTES ? n - SEGMENT_BATCH_BYTES : 0;
	const uint8_t *zero = n > 0 ? memchr(p + start, 0, n - start) : NULL;
	size_t end = zero ? (size_t)(zero - p) : n;

	while (end > start && p[end - 1] != '\n')
		end--;
	return end;
}

static int read_at(int fd, uint64_t offset, size_t bytes_max, struct buf *ret)
{
	while (bytes_max > 0) {
		ssize_t n = data_file_read(fd, buf_reserve(ret, bytes_max), bytes_max, offset);

		if (n <= 0)
			return n < 0 ? -errno : 0;
		ret->len += (size_t)n;
		offset += (size_t)n;
		bytes_max -= (size_t)n;
	}
	return 0;
}

static int read_range(const char *dir, const struct segment *s, uint64_t offset, size_t bytes_max, struct buf *ret,
		      struct err *e)
{
	int fd = segment_open(dir, s, O_RDONLY, e), rc;

	if (fd < 0)
		return fd;
	rc = read_at(fd, offset, bytes_max, ret);
	(void)close(fd);
	return rc < 0 ? fail(dir, s, "read", rc, e) : 0;
}

int segment_read(const char *dir, const struct segment *s, struct buf *ret, struct err *e)
{
	int rc;

	ret->len = 0;
	rc = read_range(dir, s, 0, SEGMENT_BYTES_MAX + 1, ret, e);
	if (rc == 0 && ret->len > SEGMENT_BYTES_MAX)
		rc = fail(dir, s, "read", -EFBIG, e);
	ret->len = segment_intact(ret->data, ret->len);
	return rc;
}

int segment_read_end(int fd, struct segment *s, struct buf *ret_line)
{
	const size_t window = SEGMENT_BATCH_BYTES + ENTRY_LINE_BYTES_MAX;
	struct buf tail = {0};
	struct message_bin rest, line = {0};
	struct stat st;
	uint64_t base;
	int rc;

	if (data_file_stat(fd, &st) < 0)
		return -errno;
	base = (uint64_t)st.st_size > window ? (uint64_t)st.st_size - window : 0;
	rc = read_at(fd, base, window, &tail);
	rest = (struct message_bin){tail.data, segment_intact(tail.data, tail.len)};
	s->bytes = base + rest.n;
	while (entry_next_line(&rest, &line))
		continue;
	if (line.n > 0)
		buf_append(ret_line, line.p, line.n);
	buf_free(&tail);
	return rc;
}

static int advance(const char *dir, struct segment *cursor, const struct segment *end, struct err *e)
{
	struct segments chain;
	uint64_t order = end->order;
	int rc = segments_list(dir, end, &chain, e);

	for (size_t i = 0; i < chain.n; i++)
		if (chain.v[i].order > cursor->order && chain.v[i].order < order)
			order = chain.v[i].order;
	free(chain.v);
	if (rc == 0)
		*cursor = (struct segment){end->number, end->stream, order, 0};
	return rc;
}

static int read_lines(const char *dir, const struct segment *cursor, const struct segment *end, size_t bytes_max,
		      struct buf *ret, struct err *e)
{
	uint64_t limit = cursor->order == end->order ? end->bytes : SEGMENT_BYTES_MAX;
	size_t start = ret->len;
	int rc;

	if (cursor->order == 0 || cursor->bytes >= limit)
		return 0;
	rc = read_range(dir, cursor, cursor->bytes,
			limit - cursor->bytes < bytes_max ? limit - cursor->bytes : bytes_max, ret, e);
	while (ret->len > start && ret->data[ret->len - 1] != '\n')
		ret->len--;
	return rc == -ENOENT ? 0 : rc;
}

int segment_read_from(const char *dir, struct segment *cursor, const struct segment *end, size_t bytes_max,
		      struct buf *ret, struct err *e)
{
	size_t start = ret->len;
	int rc;

	while ((rc = read_lines(dir, cursor, end, bytes_max, ret, e)) == 0 && ret->len == start) {
		if (cursor->order >= end->order) {
			*cursor = *end;
			break;
		}
		rc = advance(dir, cursor, end, e);
		if (rc < 0)
			break;
	}
	return rc;
}

int segment_append(const char *dir, int fd, struct segment *s, struct message_bin batch, struct err *e)
{
	int rc = data_file_write(fd, batch.p, batch.n, s->bytes) < 0 ? -errno : 0;

	CHECK(batch.n <= SEGMENT_BATCH_BYTES);
	if (rc == 0 && fdatasync(fd) < 0)
		rc = -errno;
	if (rc == 0 && s->bytes == 0)
		rc = sync_directory(dir, ".");
	if (rc == 0) {
		s->bytes += batch.n;
		return 0;
	}
	if (s->bytes == 0)
		segment_remove(dir, s);
	else
		(void)!data_file_truncate(fd, s->bytes);
	return fail(dir, s, "write", rc, e);
}

/* ---- encrypting ---- */

static int replace_by_encrypted(const char *dir, const struct segment *s, int from)
{
	char path[SEGMENT_PATH_BYTES_MAX], temporary[SEGMENT_PATH_BYTES_MAX];
	int to, rc;

	path_of(dir, s, path);
	(void)snprintf(temporary, sizeof temporary, "%s/encrypting.new", dir);
	to = open(temporary, O_RDWR | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (to < 0)
		return -errno;
	if (data_file_begin(to, NULL) < 0 || data_file_copy(from, to, NULL) < 0 || fsync(to) < 0 ||
	    data_file_retire(path) < 0 || rename(temporary, path) < 0)
		rc = -errno;
	else
		rc = sync_directory(dir, ".");
	(void)close(to);
	(void)unlink(temporary);
	return rc;
}

int segment_encrypt(const char *dir, const struct segment *s, struct err *e)
{
	int fd = segment_open(dir, s, O_RDONLY, e), rc;

	if (fd < 0)
		return fd == -ENOENT ? 0 : fd;
	if (data_file_is_encrypted(fd)) {
		(void)close(fd);
		return 0;
	}
	rc = replace_by_encrypted(dir, s, fd);
	(void)close(fd);
	return rc < 0 ? fail(dir, s, "encrypt", rc, e) : 1;
}
