/* SPDX-License-Identifier: Apache-2.0
 * Receives deltas at the standby site (D4). Complete deltas are first downloaded and authenticated, and a later step
 * writes them to the disks. In between they wait, still encrypted, in an unnamed file: the "spool". */
#include "features/backup/repository/deltas/deltas.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* A delta may take at most a quarter of the free space, because the guests' disks are on the same file system. */
#define FREE_SPACE_DIVISOR 4
/* One fetch ends after this many deltas, or once it has this many bytes. Several deltas cost little more to apply than
 * one, so batches let a lagging standby catch up. */
#define DELTAS_AT_ONCE 32
#define BYTES_AT_ONCE  (1u << 20)

/* The header before each object in the spool file. */
struct spool_header {
	struct id name;
	size_t bytes;
};

/* Returns true if the spool's file system has enough free space for @parts more parts of a delta. */
static bool has_space(const struct stream *s, uint32_t parts)
{
	struct statvfs fs;

	return fstatvfs(s->spool, &fs) == 0 &&
	       (uint64_t)parts * DELTA_PART_BYTES <= (uint64_t)fs.f_bavail * fs.f_frsize / FREE_SPACE_DIVISOR;
}

/* Downloads and authenticates the object @name, and appends it to the spool. Returns as stream_get(). */
static int fetch_part(struct stream *s, const struct id *name, struct err *e)
{
	int rc = stream_get(s, name, e);
	const struct spool_header entry = {*name, s->sealed.len};
	const off_t at = (off_t)s->spool_bytes;

	if (rc != 1)
		return rc;
	errno = ENOSPC; /* for a short write */
	if (pwrite(s->spool, &entry, sizeof entry, at) != sizeof entry ||
	    pwrite(s->spool, s->sealed.data, entry.bytes, at + (off_t)sizeof entry) != (ssize_t)entry.bytes)
		return err_set(e, -EIO, "cannot store a delta in this node's data directory: %s", strerror(errno));
	s->spool_bytes += sizeof entry + entry.bytes;
	return 1;
}

/* Appends all parts of one delta to the spool, and stores its header in @ret. Returns as stream_get(). A delta that is
 * too large for the free space counts as missing, so that the standby continues from a backup instead. */
static int fetch_delta(struct stream *s, uint64_t chain, uint64_t number, struct repository_delta *ret, struct err *e)
{
	const uint64_t before = s->spool_bytes;
	struct id name = delta_name(chain, number, 0);
	int rc = fetch_part(s, &name, e);
	const struct repository_delta header = s->object.delta;

	if (rc == 1)
		rc = header.chain == chain && header.number == number && has_space(s, header.parts);
	for (uint32_t part = 0; rc == 1 && part < header.parts; part++) {
		name = delta_name(chain, number, part + 1);
		rc = fetch_part(s, &name, e);
	}
	if (rc == 1)
		*ret = header;
	else
		s->spool_bytes = before;
	return rc;
}

/* Empties the spool file, and creates it on first use. */
static int clear_spool(struct stream *s, struct err *e)
{
	if (s->spool < 0)
		s->spool = open(".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	s->spool_bytes = 0;
	if (s->spool < 0 || ftruncate(s->spool, 0) < 0)
		return err_set(e, -EIO, "cannot store a delta in this node's data directory: %s", strerror(errno));
	return 0;
}

/* The limits of a batch depend only on the deltas, so a retry after a crash gets at least as far as before (D4). */
int stream_fetch(struct stream *s, struct repository_delta *delta, struct err *e)
{
	const uint64_t chain = delta->chain, first = delta->number;
	uint64_t n = 0, bytes = 0;
	int rc = clear_spool(s, e);

	while (rc >= 0 && n < DELTAS_AT_ONCE && s->spool_bytes < BYTES_AT_ONCE &&
	       (rc = fetch_delta(s, chain, first + n, delta, e)) == 1) {
		bytes += delta->bytes;
		n++;
	}
	delta->bytes = bytes;
	return rc < 0 ? rc : n > 0;
}

/* Reads the object at offset *@at of the spool into s->object, and advances *@at. Returns false if that fails. */
static bool open_spooled(struct stream *s, uint64_t *at)
{
	struct spool_header entry;

	s->sealed.len = 0;
	if (pread(s->spool, &entry, sizeof entry, (off_t)*at) != sizeof entry || entry.bytes > TARGET_FILE_BYTES_MAX ||
	    pread(s->spool, buf_reserve(&s->sealed, entry.bytes), entry.bytes, (off_t)(*at + sizeof entry)) !=
		    (ssize_t)entry.bytes)
		return false;
	s->sealed.len = entry.bytes;
	*at += sizeof entry + entry.bytes;
	return delta_open(&s->r->key, &s->r->codec, &entry.name, &s->sealed, &s->object) == 0;
}

/* Writes the records of s->object to the standby's disks. */
static int write_records(struct stream *s, struct err *e)
{
	struct delta_record record;
	int rc = 0;

	while (rc == 0 && delta_record_next(&s->object.records, &record) == 1)
		rc = record.disk < s->n_disks
			     ? device_write(&s->disks[record.disk], record.offset, record.data, record.length, e)
			     : err_set(e, -EINVAL, "the delta has more disks than the standby");
	return rc;
}

int stream_apply(struct stream *s, struct err *e)
{
	int rc = 0;

	for (uint64_t at = 0; rc == 0 && at < s->spool_bytes;)
		rc = open_spooled(s, &at) ? write_records(s, e)
					  : err_set(e, -EIO, "cannot read the local copy of a delta");
	for (size_t i = 0; rc == 0 && i < s->n_disks; i++)
		rc = device_flush(&s->disks[i], e);
	return rc;
}
