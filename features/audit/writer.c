/* SPDX-License-Identifier: Apache-2.0
 * Appends to one of this node's own chains. It begins a new segment after each start, after a failed write (P7), and
 * if another program has changed the length of the file; the evidence in the old one stays as it is. */
#include "features/audit/files.h"

#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int load_segment(const char *dir, struct writer *w, struct segment s, struct err *e)
{
	int fd = segment_open(dir, &s, O_RDONLY, e), rc;
	struct buf line = {0};
	struct entry last;
	bool is_synced;

	if (fd < 0)
		return fd;
	/* The previous process may have died between writing and syncing. */
	is_synced = fdatasync(fd) == 0;
	rc = is_synced ? segment_read_end(fd, &s, &line) : -errno;
	(void)close(fd);
	if (is_synced && rc == -EIO) { /* the chain continues from an earlier file; verification reports this one */
		w->end = w->end.order ? w->end : s;
		line.len = 0;
		rc = 0;
	} else if (rc < 0) {
		(void)err_set(e, rc, "read the newest file in %s: %s", dir, strerror(-rc));
	} else if (s.bytes == 0) {
		segment_remove(dir, &s);
	} else if (w->end.order == 0) {
		w->end = s;
	}
	if (rc == 0 && entry_parse(bytes_of(&line), &last)) {
		w->head = last.link;
		w->was_interrupted = !entry_text_is(&last, AUDIT_ACTION, WRITER_STOP) &&
				     !entry_text_is(&last, AUDIT_ACTION, WRITER_INTERRUPTED);
	}
	buf_free(&line);
	return rc;
}

int writer_load(const char *dir, struct writer *w, struct err *e)
{
	struct segments chain;
	int rc;

	if (w->is_loaded)
		return 0;
	rc = segments_list(dir, &w->end, &chain, e);
	for (size_t i = chain.n; rc == 0 && i > 0 && w->head.seq == 0; i--)
		rc = load_segment(dir, w, chain.v[i - 1], e);
	free(chain.v);
	w->is_loaded = rc == 0;
	return rc;
}

/* -1: a new segment is needed. */
static int reopen(const char *dir, const struct writer *w, size_t bytes)
{
	struct stat st;
	int fd;

	if (!w->is_open || w->end.bytes + bytes > SEGMENT_BYTES_MAX)
		return -1;
	fd = segment_open(dir, &w->end, O_RDWR, NULL);
	if (fd < 0)
		return -1;
	if (data_file_stat(fd, &st) == 0 && (uint64_t)st.st_size == w->end.bytes)
		return fd;
	(void)close(fd);
	return -1;
}

/* The time, unless the clock is behind. The random part keeps a restored node from reusing a name. */
static uint64_t next_order(uint64_t last)
{
	return clock_wall() > last ? clock_wall() : last + 1 + random_u64() % USEC_PER_SEC;
}

static int write_batch(const char *dir, struct writer *w, const struct buf *batch, struct err *e)
{
	struct segment s = w->end;
	int rc = segments_prepare(dir, e), fd;
	bool is_new;

	if (rc < 0)
		return rc;
	fd = reopen(dir, w, batch->len);
	is_new = fd < 0;
	if (is_new) {
		s.order = next_order(s.order);
		s.bytes = 0;
		fd = segment_open(dir, &s, O_RDWR | O_CREAT | O_EXCL, e);
	}
	if (fd < 0)
		return fd;
	rc = segment_append(dir, fd, &s, bytes_of(batch), e);
	(void)close(fd);
	w->is_open = rc == 0;
	if (rc < 0)
		return rc;
	w->end = s;
	if (is_new)
		segments_expire(dir, &s, w->trail_bytes);
	return 0;
}

static void measure(const char *dir, struct writer *w)
{
	struct segments chain;

	if (segments_list(dir, &w->end, &chain, NULL) == 0)
		w->usage = segments_usage(&chain, w->trail_bytes);
	free(chain.v);
}

int writer_append(const char *dir, struct writer *w, struct buf *drafts, struct err *e)
{
	struct message_bin rest = bytes_of(drafts), draft;
	struct buf batch = {0};
	size_t written = 0;
	int rc = writer_load(dir, w, e);

	while (rc == 0 && rest.n > 0) {
		struct entry_link head = w->head;

		batch.len = 0;
		while (batch.len + ENTRY_LINE_BYTES_MAX <= SEGMENT_BATCH_BYTES && entry_next_line(&rest, &draft))
			entry_seal(draft, &head, &batch);
		CHECK(batch.len > 0);
		rc = write_batch(dir, w, &batch, e);
		if (rc == 0) {
			w->head = head;
			written = drafts->len - rest.n;
		}
	}
	if (written > 0)
		buf_consume(drafts, written);
	buf_free(&batch);
	measure(dir, w);
	return rc;
}
