/* SPDX-License-Identifier: Apache-2.0
 * A range of an open file, such as a member of an archive, and unnamed temporary files. All are data files
 * (base/storage/data_file.h), which are encrypted in the job of an encrypted node. */
#ifndef KEDGE_CONVERT_PART_H
#define KEDGE_CONVERT_PART_H

#include "proto/proto.h"

#define SECTOR_BYTES         512
#define PART_CHUNK_BYTES     (256u << 10)
#define DESCRIPTOR_BYTES_MAX (4u << 20)

struct part {
	int fd;
	uint64_t offset, size;
};

/* The bytes that a part stands for, by whichever path it was opened. */
struct part_origin {
	uint64_t device, inode, start, end;
};

/* Called several times per second during long operations. A negative result, with @e set, cancels the operation. */
typedef int (*watch_fn)(unsigned percent, struct err *e);

/* False if the range exceeds the part or cannot be read. */
bool part_read(const struct part *p, uint64_t at, void *ret, size_t n);

/* Append the content and a terminator, which ret->len does not count. Refuses more than DESCRIPTOR_BYTES_MAX. */
int part_text(const struct part *p, struct buf *ret, struct err *e);

/* Pass the content to @sink in chunks. */
typedef int (*part_sink)(void *ctx, const uint8_t *data, size_t n, struct err *e);
int part_stream(const struct part *p, part_sink sink, void *ctx, watch_fn watch, struct err *e);

/* Create an empty file without a name in @directory; if that is NULL, in TMPDIR or /var/tmp. */
int part_create(const char *directory, struct part *ret, struct err *e);

/* A part_sink for a file from part_create(). Zeroes become holes. */
int part_append(void *part, const uint8_t *data, size_t n, struct err *e);

/* Replace @p by a temporary copy that starts at offset 0, decompressed if @is_gzip. On failure @p is closed. */
int part_extract(struct part *p, bool is_gzip, watch_fn watch, struct err *e);

/* That of a temporary file is empty, because its inode is reused. */
struct part_origin part_origin_of(const struct part *p);
bool part_origins_overlap(const struct part_origin *a, const struct part_origin *b);

void part_close(struct part *p);

#endif
