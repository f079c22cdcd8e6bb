/* SPDX-License-Identifier: Apache-2.0
 * The disk that a backup reads or a restore writes: a view or a volume over NBD, or the regular file of an image. I/O
 * errors are -ENOSPC or -EIO. */
#ifndef KEDGE_REPOSITORY_DEVICE_H
#define KEDGE_REPOSITORY_DEVICE_H

#include "features/backup/repository/internal.h"

#define BATCH_BYTES       (4u << 20)
#define BATCH_CHUNKS      (BATCH_BYTES / CHUNK_BYTES_MIN)
#define DEVICE_UNREADABLE 1

/* What the block status says about a chunk: it must be read, is all zeroes, or is the same as in the base point. */
enum chunk_kind { CHUNK_DATA, CHUNK_ZEROES, CHUNK_UNCHANGED };

struct chunk {
	uint64_t number;
	uint32_t length;
	uint8_t *data;
	struct id id;
};

/* Chunks that are read together, up to BATCH_BYTES. */
struct batch {
	struct chunk chunks[BATCH_CHUNKS];
	size_t n;
	struct buf memory;
};

/* An open disk. Zero-initialize. */
struct device {
	uint64_t bytes;
	struct buf kinds;    /* one byte for each chunk, which holds its enum chunk_kind */
	uint64_t data_bytes; /* the total size of the chunks of kind CHUNK_DATA */
	uint64_t lost_bytes; /* unreadable bytes that were replaced by zeroes; valid after device_close() */
	/* private */
	const struct repository_disk *input;
	struct nbd_handle *nbd; /* NULL for a regular file */
	int file;
	const struct disk *disk;
	struct zero_ids zero;
	struct task reader;
	struct batch batches[2], *filling;
	uint64_t position;
};

/* [main] Opens the disk @input on @fd, an NBD socket or a regular file, and takes ownership of @fd. -EINVAL: the disk
 * is empty or too large. */
[[nodiscard]] int device_open(struct device *d, const struct repository_disk *input, int fd, struct err *e);
/* [main] Waits for the read-ahead, disconnects, and frees the buffers. May be called more than once. */
void device_close(struct device *d);

/* [main] Queries the device's block status, and sets `kinds` for each chunk of @disk. @disk must not be larger than the
 * device. */
[[nodiscard]] int device_map(struct device *d, const struct disk *disk, struct err *e);
/* [main] Returns in @ret the next batch of CHUNK_DATA chunks, with their IDs. The batch is valid until the next call,
 * and the following batch is read meanwhile. Do not call this after the last batch.
 *
 * If the destination of a restore has an unreadable block, all IDs of that batch are zero bits, and so match no
 * chunk. */
[[nodiscard]] int device_read(struct device *d, const struct batch **ret, struct err *e);

/* [main] Frees the memory of device_map() and device_read(). Call it after the last batch. */
void device_stop_reading(struct device *d);

/* [any] Reads @n bytes at @offset, over NBD only. For the destination of a restore, an unreadable block returns
 * DEVICE_UNREADABLE instead of an error. */
[[nodiscard]] int device_read_at(struct device *d, uint64_t offset, void *ret, size_t n, struct err *e);
/* [any] Writes the @n bytes at @p to @offset, or @n zero bytes if @p is NULL. */
[[nodiscard]] int device_write(struct device *d, uint64_t offset, const void *p, uint64_t n, struct err *e);
/* [any] Writes zeroes with the NBD flag NO_HOLE, so that the server cannot treat the request as a TRIM. */
[[nodiscard]] int device_zero(struct device *d, uint64_t offset, uint64_t n, struct err *e);
/* [any] Sends an NBD TRIM for @n bytes at @offset. */
[[nodiscard]] int device_trim(struct device *d, uint64_t offset, uint64_t n, struct err *e);
/* [any] Sends an NBD flush. Does nothing for a regular file. */
[[nodiscard]] int device_flush(struct device *d, struct err *e);

#endif
