/* SPDX-License-Identifier: Apache-2.0
 * A view or a volume, through libnbd, or the file of an image. Its errors are -ENOSPC or -EIO. */
#ifndef KEDGE_REPOSITORY_DEVICE_H
#define KEDGE_REPOSITORY_DEVICE_H

#include "features/backup/repository/internal.h"

#define BATCH_BYTES       (4u << 20)
#define BATCH_CHUNKS      (BATCH_BYTES / CHUNK_BYTES_MIN)
#define DEVICE_UNREADABLE 1

enum chunk_kind { CHUNK_DATA, CHUNK_ZEROES, CHUNK_UNCHANGED };

struct chunk {
	uint64_t number;
	uint32_t length;
	uint8_t *data;
	struct id id;
};

struct batch {
	struct chunk chunks[BATCH_CHUNKS];
	size_t n;
	struct buf memory;
};

/* Zero-initialize. */
struct device {
	uint64_t bytes;
	struct buf kinds;    /* an enum chunk_kind for each chunk, in a byte */
	uint64_t data_bytes; /* in the chunks of CHUNK_DATA */
	uint64_t lost_bytes; /* that were stored as zeroes; valid after device_close() */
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

/* [main] Takes @fd. */
int device_open(struct device *d, const struct repository_disk *input, int fd, struct err *e) KEDGE_MUST_CHECK;
void device_close(struct device *d);

/* [main] Sets `kinds` for the chunks of @disk, which is not larger than the device. */
int device_map(struct device *d, const struct disk *disk, struct err *e) KEDGE_MUST_CHECK;
/* [main] The next chunks of CHUNK_DATA with their ids, valid until the next call. The following batch is read
 * meanwhile. Do not ask for more than there are. In the destination of a restore, the ids of a batch with an
 * unreadable block are all zero bits, and so match no chunk. */
int device_read(struct device *d, const struct batch **ret, struct err *e) KEDGE_MUST_CHECK;

/* [main] Frees what mapping and reading needed, after the last batch. */
void device_stop_reading(struct device *d);

/* [any] Not for a regular file. The destination of a restore may be DEVICE_UNREADABLE. */
int device_read_at(struct device *d, uint64_t offset, void *ret, size_t n, struct err *e) KEDGE_MUST_CHECK;
/* [any] A NULL @p writes zeroes. */
int device_write(struct device *d, uint64_t offset, const void *p, uint64_t n, struct err *e) KEDGE_MUST_CHECK;
/* Zeroes that the server cannot take for a TRIM. */
int device_zero(struct device *d, uint64_t offset, uint64_t n, struct err *e) KEDGE_MUST_CHECK;
int device_trim(struct device *d, uint64_t offset, uint64_t n, struct err *e) KEDGE_MUST_CHECK;
int device_flush(struct device *d, struct err *e) KEDGE_MUST_CHECK;

#endif
