/* SPDX-License-Identifier: Apache-2.0
 * Reads, copies and decompresses ranges of files in constant memory. */
#include "cli/convert/part.h"

#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ZLIB_CONST
#include <zlib.h>

#define GZIP_WINDOW (MAX_WBITS + 16)

bool part_read(const struct part *p, uint64_t at, void *ret, size_t n)
{
	return at <= p->size && n <= p->size - at && data_file_read(p->fd, ret, n, p->offset + at) == (ssize_t)n;
}

int part_text(const struct part *p, struct buf *ret, struct err *e)
{
	uint8_t *text;

	if (p->size > DESCRIPTOR_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "the file exceeds %u MiB, the limit for a descriptor",
			       DESCRIPTOR_BYTES_MAX >> 20);
	text = buf_reserve(ret, p->size + 1);
	if (!part_read(p, 0, text, p->size))
		return err_set(e, PROTO_E_INVALID, "cannot read the file");
	text[p->size] = '\0';
	ret->len += p->size;
	return 0;
}

int part_stream(const struct part *p, part_sink sink, void *ctx, watch_fn watch, struct err *e)
{
	uint8_t *chunk = xcalloc(1, PART_CHUNK_BYTES);
	int rc = 0;

	for (uint64_t at = 0; rc == 0 && at < p->size; at += PART_CHUNK_BYTES) {
		size_t n = p->size - at < PART_CHUNK_BYTES ? p->size - at : PART_CHUNK_BYTES;

		rc = watch((unsigned)(at * 100 / p->size), e);
		if (rc == 0 && !part_read(p, at, chunk, n))
			rc = err_set(e, PROTO_E_INVALID, "cannot read the file at byte %llu", (unsigned long long)at);
		if (rc == 0)
			rc = sink(ctx, chunk, n, e);
	}
	free(chunk);
	return rc;
}

int part_create(const char *directory, struct part *ret, struct err *e)
{
	const char *tmp = getenv("TMPDIR");
	char path[PATH_MAX];
	int fd;

	if (!directory)
		directory = tmp && tmp[0] ? tmp : "/var/tmp"; /* /tmp is often in memory */
	(void)snprintf(path, sizeof path, "%s/.kedge-XXXXXX", directory);
	fd = mkostemp(path, O_CLOEXEC);
	if (fd >= 0 && unlink(path) == 0 && data_file_begin(fd, NULL) < 0) {
		(void)close(fd);
		fd = -1;
	}
	if (fd < 0)
		return err_set(e, PROTO_E_INVALID, "create a temporary file in %s: %s", directory, strerror(errno));
	*ret = (struct part){.fd = fd};
	return 0;
}

int part_append(void *part, const uint8_t *data, size_t n, struct err *e)
{
	struct part *p = part;
	bool is_zero = n == 0 || (data[0] == 0 && memcmp(data, data + 1, n - 1) == 0);

	if ((is_zero ? data_file_truncate(p->fd, p->size + n) : data_file_write(p->fd, data, n, p->size)) < 0)
		return err_set(e, PROTO_E_INVALID, "write a temporary file: %s; set TMPDIR to another directory",
			       strerror(errno));
	p->size += n;
	return 0;
}

struct gunzip {
	z_stream stream;
	struct part *to;
	bool is_complete;
};

static int gunzip_sink(void *ctx, const uint8_t *data, size_t n, struct err *e)
{
	struct gunzip *g = ctx;
	uint8_t out[1 << 16];
	int rc = 0;

	g->stream.next_in = data;
	g->stream.avail_in = (uInt)n;
	while (rc == 0 && g->stream.avail_in > 0) {
		int status;

		g->stream.next_out = out;
		g->stream.avail_out = sizeof out;
		status = inflate(&g->stream, Z_NO_FLUSH);
		if (status != Z_OK && status != Z_STREAM_END)
			return err_set(e, PROTO_E_INVALID, "the gzip data is damaged");
		g->is_complete = status == Z_STREAM_END;
		rc = part_append(g->to, out, sizeof out - g->stream.avail_out, e);
		if (g->is_complete) /* another member may follow */
			(void)inflateReset(&g->stream);
	}
	return rc;
}

static int gunzip(const struct part *from, struct part *to, watch_fn watch, struct err *e)
{
	struct gunzip g = {.to = to};
	int rc;

	CHECK(inflateInit2(&g.stream, GZIP_WINDOW) == Z_OK);
	rc = part_stream(from, gunzip_sink, &g, watch, e);
	(void)inflateEnd(&g.stream);
	return rc == 0 && !g.is_complete ? err_set(e, PROTO_E_INVALID, "the gzip data is truncated") : rc;
}

int part_extract(struct part *p, bool is_gzip, watch_fn watch, struct err *e)
{
	struct part copy = {.fd = -1};
	int rc = part_create(NULL, &copy, e);

	if (rc == 0)
		rc = is_gzip ? gunzip(p, &copy, watch, e) : part_stream(p, part_append, &copy, watch, e);
	part_close(p);
	if (rc < 0)
		part_close(&copy);
	*p = copy;
	return rc;
}

void part_close(struct part *p)
{
	if (p->fd >= 0)
		(void)close(p->fd);
	p->fd = -1;
}

struct part_origin part_origin_of(const struct part *p)
{
	struct stat st;

	if (fstat(p->fd, &st) < 0 || st.st_nlink == 0)
		return (struct part_origin){0};
	if (S_ISBLK(st.st_mode))
		return (struct part_origin){st.st_rdev, 0, p->offset, p->offset + p->size};
	return (struct part_origin){st.st_dev, st.st_ino, p->offset, p->offset + p->size};
}

bool part_origins_overlap(const struct part_origin *a, const struct part_origin *b)
{
	return a->device == b->device && a->inode == b->inode && a->start < b->end && b->start < a->end;
}
