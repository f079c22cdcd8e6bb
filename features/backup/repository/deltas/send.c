/* SPDX-License-Identifier: Apache-2.0
 * Sends deltas at the active site, and deletes old deltas.
 *
 * Each disk is an NBD view as of a mark, whose block status shows the unchanged ranges as holes. The other ranges
 * become records. Whenever the records reach DELTA_PART_BYTES, they are uploaded as part 1, 2 and so on. The rest is
 * uploaded last, as part 0, which also has the number of the other parts. */
#include "features/backup/repository/deltas/deltas.h"

#include <errno.h>
#include <libnbd.h>
#include <string.h>

#define STATUS_BYTES (15u << 28) /* the range of one block status request; nearly NBD's maximum */
#define OUTAGE_PAUSE USEC_PER_SEC

/* A delta with @parts more objects besides part 0. It is remembered so that all of them can be deleted later. */
struct large_delta {
	uint64_t number;
	uint32_t parts;
};

/* The response to one NBD block status request, which began at @offset. */
struct status {
	uint64_t offset;
	struct buf entries; /* pairs of uint32_t: the length and the flags of a range */
};

/* Uploads s->records as one part of @delta, and waits out an outage of the target. Every retry sends the same bytes,
 * because a failed upload may have arrived, and a name must never have two contents (D2). */
static int upload(struct stream *s, const struct repository_delta *delta, uint32_t part, struct err *e)
{
	const struct id name = delta_name(delta->chain, delta->number, part);
	struct repository *r = s->r;
	int rc;

	delta_seal(&r->key, &r->codec, &name, delta, &s->records, &s->sealed);
	s->records.len = 0;
	while ((rc = target_put(&r->target, target_name(DELTA_DIRECTORY, &name).text, &s->sealed, e)) == -EAGAIN ||
	       (rc == -EIO && r->location.target != REPOSITORY_DIRECTORY))
		supervisor_sleep(OUTAGE_PAUSE);
	return rc;
}

/* Appends records for the changed range @extent, with its data unless @is_zero. Uploads each part that becomes full. */
static int add_extent(struct stream *s, struct repository_delta *delta, struct delta_record extent, bool is_zero,
		      struct err *e)
{
	int rc = 0;

	delta->bytes += extent.length;
	while (rc == 0 && extent.length > 0) {
		uint32_t n = is_zero || extent.length < DELTA_DATA_BYTES ? extent.length : DELTA_DATA_BYTES;
		uint8_t *data = delta_record_add(&s->records, extent.disk, extent.offset, n, is_zero);

		if (data)
			rc = device_read_at(&s->disks[extent.disk], extent.offset, data, n, e);
		if (rc == 0 && s->records.len >= DELTA_PART_BYTES)
			rc = upload(s, delta, ++delta->parts, e);
		extent.offset += n;
		extent.length -= n;
	}
	return rc;
}

/* The libnbd callback that collects block status entries in the struct status @ctx. */
static int status_cb(void *ctx, const char *context, uint64_t offset, uint32_t *entries, size_t n, int *error)
{
	struct status *status = ctx;

	(void)error;
	if (strcmp(context, LIBNBD_CONTEXT_BASE_ALLOCATION) == 0 && offset == status->offset && n > 0)
		buf_append(&status->entries, entries, n * sizeof *entries);
	return 0;
}

/* Adds all changed ranges of the disk at position @disk to @delta. A hole that is not reported as zeroes is
 * unchanged. */
static int add_disk(struct stream *s, struct repository_delta *delta, uint32_t disk, struct err *e)
{
	const struct device *d = &s->disks[disk];
	struct status status = {0};
	int rc = 0;

	while (rc == 0 && d->nbd && status.offset < d->bytes) {
		uint64_t n = d->bytes - status.offset < STATUS_BYTES ? d->bytes - status.offset : STATUS_BYTES;
		const nbd_extent_callback callback = {.callback = status_cb, .user_data = &status};

		progress.activity++;
		status.entries.len = 0;
		if (nbd_block_status(d->nbd, n, status.offset, callback, 0) < 0 || status.entries.len == 0)
			rc = err_set(e, -EIO, "cannot find the changes of disk %s", d->input->name);
		for (size_t i = 0; rc == 0 && i + 1 < COUNT(uint32_t, &status.entries); i += 2) {
			const uint32_t *entry = ITEMS(uint32_t, &status.entries) + i;
			const struct delta_record extent = {.disk = disk, .offset = status.offset, .length = entry[0]};

			if (entry[1] != LIBNBD_STATE_HOLE)
				rc = add_extent(s, delta, extent, entry[1] & LIBNBD_STATE_ZERO, e);
			status.offset += entry[0];
		}
	}
	buf_free(&status.entries);
	return rc;
}

/* Deletes parts 0 to @parts of the delta @number in the current chain. */
static int remove_parts(struct stream *s, uint64_t number, uint32_t parts, struct err *e)
{
	int rc = 0;

	for (uint32_t part = 0; rc == 0 && part <= parts; part++) {
		const struct id name = delta_name(s->chain, number, part);

		rc = target_remove(&s->r->target, target_name(DELTA_DIRECTORY, &name).text, e);
	}
	return rc;
}

/* Part 0 is written last, so a delta appears complete or not at all. The views are closed before that upload. If an
 * outage delays a small delta, the engine thus need not preserve old data for the views. */
int stream_send(struct stream *s, struct repository_delta *delta, bool even_empty, struct err *e)
{
	int rc = 0;

	if (s->chain != delta->chain)
		s->expired = s->large.len = 0;
	s->chain = delta->chain;
	delta->bytes = delta->parts = 0;
	for (uint32_t i = 0; rc == 0 && i < s->n_disks; i++) {
		rc = add_disk(s, delta, i, e);
		device_close(&s->disks[i]);
	}
	if (delta->parts > 0)
		buf_append(&s->large, &(struct large_delta){delta->number, delta->parts}, sizeof(struct large_delta));
	if (rc == 0 && (delta->bytes > 0 || even_empty))
		rc = upload(s, delta, 0, e);
	if (rc < 0) /* free the space for backups, as the next chain may fail in the same way */
		(void)remove_parts(s, delta->number, delta->parts, &(struct err){0});
	return rc;
}

int stream_expire(struct stream *s, const struct repository_delta *last, struct err *e)
{
	const struct large_delta *large = s->large.len > 0 ? ITEMS(struct large_delta, &s->large) : NULL;
	uint32_t parts = large && large->number == s->expired + 1 ? large->parts : 0;

	if (last->chain != s->chain || s->expired >= last->number)
		return 0;
	if (remove_parts(s, s->expired + 1, parts, e) < 0)
		return e->code;
	if (parts > 0)
		buf_consume(&s->large, sizeof *large);
	s->expired++;
	return 1;
}
