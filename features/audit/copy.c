/* SPDX-License-Identifier: Apache-2.0
 * Keeps the copies of other nodes' segments. A copy only grows, and only by entries that continue its chain, so its
 * sender cannot take anything back. */
#include "features/audit/files.h"

#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* @last is the copy's last line, or empty. */
static size_t valid_bytes(const struct buf *last, struct message_bin lines)
{
	struct message_bin rest = lines, line;
	struct entry previous, next;
	bool is_first = last->len == 0;
	size_t n = 0;

	if (!is_first && !entry_parse(bytes_of(last), &previous))
		return 0;
	while (entry_next_line(&rest, &line) && entry_parse(line, &next) && entry_hash_matches(&next) &&
	       (is_first || entry_link_equals(&previous.link, &next.previous))) {
		previous = next;
		is_first = false;
		n = lines.n - rest.n;
	}
	return n;
}

/* Beyond the limit, the trail of the node that joined first is dropped. */
static void expire_nodes(const char *dir, uint32_t own_number, uint32_t kept)
{
	struct segments all;
	size_t nodes = 1;

	if (segments_list(dir, NULL, &all, NULL) < 0)
		return;
	for (size_t i = all.n; i > 0; i--) {
		const struct segment *s = &all.v[i - 1];

		if (s->number == own_number || s->number == kept)
			continue;
		nodes += i == all.n || all.v[i].number != s->number;
		if (nodes > COPIED_NODES_MAX)
			segment_remove(dir, s);
	}
	free(all.v);
}

static int extend(const char *dir, int fd, struct segment *at, struct message_bin lines, struct err *e)
{
	uint64_t offset = at->bytes;
	struct buf last = {0};
	int rc = segment_read_end(fd, at, &last);

	lines.n = rc == 0 && at->bytes == offset ? valid_bytes(&last, lines) : 0;
	buf_free(&last);
	if (rc < 0)
		return err_set(e, rc, "read a copy in %s: %s", dir, strerror(-rc));
	if (lines.n == 0 || offset + lines.n > SEGMENT_BYTES_MAX)
		return 0;
	if (data_file_truncate(fd, offset) < 0)
		return err_set(e, -errno, "truncate a copy in %s: %s", dir, strerror(errno));
	return segment_append(dir, fd, at, lines, e);
}

int copy_append(const char *dir, uint32_t own_number, struct segment *at, struct message_bin lines,
		uint64_t trail_bytes, struct err *e)
{
	bool is_start = at->bytes == 0;
	int rc = segments_prepare(dir, e), fd;

	if (rc < 0)
		return rc;
	fd = segment_open(dir, at, O_RDWR | O_CREAT, e);
	if (fd < 0)
		return fd;
	rc = extend(dir, fd, at, lines, e);
	(void)close(fd);
	if (rc == 0 && at->bytes == 0) {
		segment_remove(dir, at);
	} else if (rc == 0 && is_start) {
		segments_expire(dir, at, trail_bytes);
		expire_nodes(dir, own_number, at->number);
	}
	return rc;
}
