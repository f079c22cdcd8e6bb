/* SPDX-License-Identifier: Apache-2.0
 * Implements the spool, a temporary file for the data that a restore has downloaded and not yet written. */
#include "features/backup/repository/spool.h"

#include "features/backup/repository/internal.h"

#include <fcntl.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define BYTES_MAX  (4ULL << 30)
#define FREE_SHARE 10 /* use at most 1/10 of the free space, which the guests' disks share */

struct entry {
	struct spool_range range;
	uint64_t at;
};

void spool_open(struct spool *s)
{
	struct statvfs fs;

	s->fd = open(".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	if (s->fd < 0)
		return;
	s->limit = fstatvfs(s->fd, &fs) == 0 ? (uint64_t)fs.f_bavail * fs.f_frsize / FREE_SHARE : 0;
	if (s->limit > BYTES_MAX)
		s->limit = BYTES_MAX;
	if (s->limit == 0)
		(void)close(s->fd);
}

void spool_close(struct spool *s)
{
	if (s->limit > 0)
		(void)close(s->fd);
	buf_free(&s->entries);
}

void spool_rewind(struct spool *s, bool forget)
{
	s->next = 0;
	if (forget)
		s->used = s->entries.len = 0;
}

uint64_t spool_reserve(struct spool *s, const struct spool_range *range)
{
	struct entry entry = {*range, s->used};

	s->used += range->length;
	if (s->used > s->limit)
		return SPOOL_NONE;
	buf_append(&s->entries, &entry, sizeof entry);
	return entry.at;
}

uint64_t spool_find(struct spool *s, const struct spool_range *range)
{
	const struct entry *entry;

	if (s->has_failed || s->next >= COUNT(struct entry, &s->entries))
		return SPOOL_NONE;
	entry = ITEMS(struct entry, &s->entries) + s->next++;
	return memcmp(&entry->range, range, sizeof *range) == 0 ? entry->at : SPOOL_NONE;
}

void spool_write(struct spool *s, uint64_t at, const struct buf *data)
{
	if (at != SPOOL_NONE && !s->has_failed && pwrite(s->fd, data->data, data->len, (off_t)at) != (ssize_t)data->len)
		s->has_failed = true;
}

bool spool_read(const struct spool *s, uint64_t at, size_t length, struct buf *ret)
{
	ret->len = 0;
	if (at == SPOOL_NONE || pread(s->fd, buf_reserve(ret, length), length, (off_t)at) != (ssize_t)length)
		return false;
	ret->len = length;
	return true;
}
