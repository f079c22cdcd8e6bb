/* SPDX-License-Identifier: Apache-2.0
 * Reads and writes disks over NBD, or as regular files. A background thread reads and hashes the next batch of chunks
 * while the caller processes the current batch. */
#include "features/backup/repository/device.h"

#include <errno.h>
#include <libnbd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define STATUS_BYTES (1u << 30)
#define ZERO_BYTES   (32u << 20)
#define READ_BYTES   (1u << 20)
#define SECTOR_BYTES 4096u
#define UNKNOWN      0xff

/* Sets @e from the last error of libnbd or from errno, and returns -ENOSPC or -EIO. */
static int fail(const struct device *d, const char *verb, struct err *e)
{
	const char *text = d->nbd ? nbd_get_error() : strerror(errno);

	if ((d->nbd ? nbd_get_errno() : errno) == ENOSPC)
		return err_set(e, -ENOSPC, "cannot %s disk %s: its nodes have no free space", verb, d->input->name);
	return err_set(e, -EIO, "cannot %s disk %s: %s", verb, d->input->name, text ? text : "invalid NBD response");
}

static int set_size(struct device *d, uint64_t bytes, struct err *e)
{
	d->bytes = bytes;
	if (bytes == 0 || bytes > VOLUME_BYTES_MAX)
		return err_set(e, -EINVAL, "disk %s is empty or larger than a volume can be", d->input->name);
	return 0;
}

int device_open(struct device *d, const struct repository_disk *input, int fd, struct err *e)
{
	struct stat st;
	int64_t bytes;

	d->input = input;
	if (input->is_blank)
		return set_size(d, input->bytes, e);
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && input->holds == REPOSITORY_HOLDS_ZEROES && !input->is_view &&
	    st.st_size > 0) {
		d->file = fd;
		d->bytes = (uint64_t)st.st_size;
		return 0;
	}
	d->nbd = nbd_create();
	if (!d->nbd || nbd_set_export_name(d->nbd, input->export) < 0 ||
	    nbd_add_meta_context(d->nbd, LIBNBD_CONTEXT_BASE_ALLOCATION) < 0 ||
	    nbd_set_pread_initialize(d->nbd, false) < 0 || nbd_connect_socket(d->nbd, fd) < 0 ||
	    (bytes = nbd_get_size(d->nbd)) < 0)
		return fail(d, "open", e);
	return set_size(d, (uint64_t)bytes, e);
}

static void free_batches(struct device *d)
{
	for (size_t i = 0; i < ARRAY_LEN(d->batches); i++)
		buf_free(&d->batches[i].memory);
}

void device_close(struct device *d)
{
	(void)task_wait(&d->reader, NULL);
	if (d->nbd)
		nbd_close(d->nbd);
	d->nbd = NULL;
	buf_free(&d->kinds);
	free_batches(d);
}

/* Sets the @kind of the chunks that overlap the bytes from @offset to @end. A chunk with parts of different kinds
 * becomes CHUNK_DATA, and so is read. */
static void set_kind(struct device *d, uint64_t offset, uint64_t end, uint8_t kind)
{
	for (uint64_t i = offset / d->disk->chunk_bytes; i < d->kinds.len && i * d->disk->chunk_bytes < end; i++)
		d->kinds.data[i] = d->kinds.data[i] == UNKNOWN || d->kinds.data[i] == kind ? kind : CHUNK_DATA;
}

/* Records the extents of an NBD block status reply. In a view, a hole that is not zeroes means "unchanged". */
static int extents_cb(void *ctx, const char *context, uint64_t offset, uint32_t *entries, size_t n, int *error)
{
	struct device *d = ctx;

	(void)error;
	if (strcmp(context, LIBNBD_CONTEXT_BASE_ALLOCATION) != 0 || offset != d->position)
		return 0;
	for (size_t i = 0; i + 1 < n; i += 2) {
		uint8_t kind = d->input->is_view && entries[i + 1] & LIBNBD_STATE_HOLE ? CHUNK_UNCHANGED : CHUNK_DATA;

		set_kind(d, d->position, d->position + entries[i],
			 entries[i + 1] & LIBNBD_STATE_ZERO ? CHUNK_ZEROES : kind);
		d->position += entries[i];
	}
	return 0;
}

int device_map(struct device *d, const struct disk *disk, struct err *e)
{
	bool has_status = d->nbd && nbd_can_meta_context(d->nbd, LIBNBD_CONTEXT_BASE_ALLOCATION) == 1;
	uint8_t kind = d->input->is_blank ? CHUNK_ZEROES : CHUNK_DATA;
	size_t chunks = disk_chunks(disk);

	d->disk = disk;
	d->zero = zero_ids(disk);
	memset(buf_reserve(&d->kinds, chunks), has_status ? UNKNOWN : kind, chunks);
	d->kinds.len = chunks;
	while (has_status && d->position < disk->bytes) {
		uint64_t offset = d->position, n = d->bytes - offset < STATUS_BYTES ? d->bytes - offset : STATUS_BYTES;

		progress.activity++;
		if (nbd_block_status(d->nbd, n, offset, (nbd_extent_callback){.callback = extents_cb, .user_data = d},
				     0) < 0 ||
		    d->position == offset)
			return fail(d, "map", e);
	}
	d->position = 0;
	for (size_t i = 0; i < chunks; i++)
		if (d->kinds.data[i] == CHUNK_DATA)
			d->data_bytes += disk_chunk_length(disk, i);
	return 0;
}

/* Assigns the next CHUNK_DATA chunks, and memory for them, to the batch @b. */
static void plan_batch(struct device *d, struct batch *b)
{
	uint32_t chunk_bytes = d->disk->chunk_bytes;
	uint8_t *memory = buf_reserve(&b->memory, BATCH_BYTES);

	for (b->n = 0; d->position < d->kinds.len && (b->n + 1) * chunk_bytes <= BATCH_BYTES; d->position++)
		if (d->kinds.data[d->position] == CHUNK_DATA) {
			b->chunks[b->n] = (struct chunk){.number = d->position,
							 .length = disk_chunk_length(d->disk, d->position),
							 .data = memory + b->n * chunk_bytes};
			b->n++;
		}
}

static int wait_for_all(struct device *d, const int64_t *cookies, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		int done;

		while ((done = nbd_aio_command_completed(d->nbd, (uint64_t)cookies[i])) == 0)
			if (nbd_poll(d->nbd, -1) < 0)
				return -1;
		if (done < 0)
			return -1;
		progress.activity++;
	}
	return 0;
}

/* Reads the chunks of @b, or with @releases sends a TRIM that lets the view discard them. Adjacent chunks share a
 * request. Returns 0 or -1. */
static int transfer(struct device *d, const struct batch *b, bool releases)
{
	int64_t cookies[BATCH_CHUNKS];
	size_t n = 0;

	for (size_t i = 0; i < b->n; n++) {
		const struct chunk *first = &b->chunks[i];
		uint64_t offset = first->number * d->disk->chunk_bytes;
		size_t length = 0;

		do
			length += b->chunks[i++].length;
		while (i < b->n && b->chunks[i].number == b->chunks[i - 1].number + 1 &&
		       (releases || length < READ_BYTES));
		cookies[n] = releases ? nbd_aio_trim(d->nbd, length, offset, NBD_NULL_COMPLETION, 0)
				      : nbd_aio_pread(d->nbd, first->data, length, offset, NBD_NULL_COMPLETION, 0);
		if (cookies[n] < 0)
			return -1;
	}
	return wait_for_all(d, cookies, n);
}

static int read_file(const struct device *d, const struct batch *b)
{
	progress.activity++;
	errno = EIO; /* a short read does not set errno */
	for (const struct chunk *c = b->chunks; c < b->chunks + b->n; c++)
		if (pread(d->file, c->data, c->length, (off_t)(c->number * d->disk->chunk_bytes)) != (ssize_t)c->length)
			return -1;
	return 0;
}

/* Returns whether the last failed read can be ignored: a restore overwrites the blocks of its destination that it
 * cannot read. */
static bool may_skip_failed_read(const struct device *d)
{
	return d->nbd && d->input->holds != REPOSITORY_HOLDS_ZEROES && nbd_get_errno() == EIO;
}

/* Waits for the outstanding requests of a failed batch, and discards their results. */
static int drain_requests(struct device *d, struct err *e)
{
	int64_t cookie;

	while (nbd_aio_in_flight(d->nbd) > 0)
		if (nbd_poll(d->nbd, -1) < 0)
			return fail(d, "read", e);
	while ((cookie = nbd_aio_peek_command_completed(d->nbd)) > 0)
		(void)nbd_aio_command_completed(d->nbd, (uint64_t)cookie);
	progress.activity++;
	return 0;
}

/* Reads a range, and replaces unreadable sectors by zeroes (B20). It finds them by halving the range after each EIO. A
 * flush then tells a lost sector from a broken view, which fails every request. */
static int read_around_lost_sectors(struct device *d, uint8_t *data, uint64_t offset, size_t n)
{
	size_t half = (n / 2 + SECTOR_BYTES - 1) / SECTOR_BYTES * SECTOR_BYTES;

	progress.activity++;
	if (nbd_pread(d->nbd, data, n, offset, 0) == 0)
		return 0;
	if (nbd_get_errno() != EIO)
		return -1;
	if (n > SECTOR_BYTES)
		return read_around_lost_sectors(d, data, offset, half) < 0
			       ? -1
			       : read_around_lost_sectors(d, data + half, offset + half, n - half);
	memset(data, 0, n);
	d->lost_bytes += n;
	return nbd_flush(d->nbd, 0);
}

/* Reads the batch @b. After an EIO, reads around the lost sectors if the input has `skips_lost`. */
static int read_chunks(struct device *d, const struct batch *b)
{
	int rc = transfer(d, b, false);

	if (rc == 0 || !d->input->skips_lost || nbd_get_errno() != EIO)
		return rc;
	rc = drain_requests(d, NULL);
	for (const struct chunk *c = b->chunks; rc == 0 && c < b->chunks + b->n; c++)
		rc = read_around_lost_sectors(d, c->data, c->number * d->disk->chunk_bytes, c->length);
	return rc;
}

/* Reads and hashes the next batch, in the read-ahead thread. A view's chunks are released once they are read. */
static int read_batch(struct task *t)
{
	struct device *d = CONTAINER_OF(t, struct device, reader);
	struct batch *b = d->filling;

	plan_batch(d, b);
	if ((d->nbd ? read_chunks(d, b) : read_file(d, b)) < 0 || (d->input->is_view && transfer(d, b, true) < 0))
		return may_skip_failed_read(d) ? drain_requests(d, &t->e) : fail(d, "read", &t->e);
	for (struct chunk *c = b->chunks; c < b->chunks + b->n; c++)
		c->id = memcmp(c->data, zeroes(), c->length) == 0 ? *zero_id(&d->zero, c->number)
								  : id_of(c->data, c->length);
	return 0;
}

int device_read(struct device *d, const struct batch **ret, struct err *e)
{
	int rc;

	if (!d->filling) {
		d->filling = &d->batches[0];
		task_start(&d->reader, read_batch);
	}
	rc = task_wait(&d->reader, e);
	if (rc < 0)
		return rc;
	CHECK(d->filling->n > 0);
	*ret = d->filling;
	d->filling = &d->batches[d->filling == &d->batches[0]];
	task_start(&d->reader, read_batch);
	return 0;
}

void device_stop_reading(struct device *d)
{
	(void)task_wait(&d->reader, NULL);
	buf_free(&d->kinds);
	free_batches(d);
}

int device_read_at(struct device *d, uint64_t offset, void *ret, size_t n, struct err *e)
{
	progress.activity++;
	if (nbd_pread(d->nbd, ret, n, offset, 0) == 0)
		return 0;
	return may_skip_failed_read(d) ? DEVICE_UNREADABLE : fail(d, "read", e);
}

static int send_zeroes(struct device *d, uint64_t offset, uint64_t n, uint32_t flags, struct err *e)
{
	for (uint64_t done = 0; done < n; done += ZERO_BYTES) {
		progress.activity++;
		if (nbd_zero(d->nbd, n - done < ZERO_BYTES ? n - done : ZERO_BYTES, offset + done, flags) < 0)
			return fail(d, "write", e);
	}
	return 0;
}

int device_write(struct device *d, uint64_t offset, const void *p, uint64_t n, struct err *e)
{
	progress.activity++;
	if (!d->nbd) {          /* a regular file is new, so zeroes need not be written */
		errno = ENOSPC; /* a short write does not set errno */
		return !p || pwrite(d->file, p, n, (off_t)offset) == (ssize_t)n ? 0 : fail(d, "write", e);
	}
	if (p)
		return nbd_pwrite(d->nbd, p, n, offset, 0) < 0 ? fail(d, "write", e) : 0;
	return send_zeroes(d, offset, n, 0, e);
}

int device_zero(struct device *d, uint64_t offset, uint64_t n, struct err *e)
{
	return send_zeroes(d, offset, n, LIBNBD_CMD_FLAG_NO_HOLE, e);
}

int device_trim(struct device *d, uint64_t offset, uint64_t n, struct err *e)
{
	progress.activity++;
	return nbd_trim(d->nbd, n, offset, 0) < 0 ? fail(d, "write", e) : 0;
}

int device_flush(struct device *d, struct err *e)
{
	return d->nbd && nbd_flush(d->nbd, 0) < 0 ? fail(d, "flush", e) : 0;
}
