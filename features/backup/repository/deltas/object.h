/* SPDX-License-Identifier: Apache-2.0
 * The stored form of the objects of replication by deltas (docs/internals/sites.md, "Objects"). A "delta" has changed
 * sectors, the "head" names the current chain of deltas, and a "receipt" reports the progress of a standby. Everything
 * is [any], and parsers return -EBADMSG. */
#ifndef KEDGE_REPOSITORY_DELTAS_OBJECT_H
#define KEDGE_REPOSITORY_DELTAS_OBJECT_H

#include "features/backup/repository/format.h"

#define DELTA_DIRECTORY  "deltas"
#define DELTA_PART_BYTES (4u << 20) /* a part of a delta is uploaded once its records reach this size */
#define DELTA_DATA_BYTES (1u << 20) /* the most data in one record */

/* Returns the object name of one part of a delta. Names sort by @chain, @number and @part. The head's name has 0 for
 * all three. */
struct id delta_name(uint64_t chain, uint64_t number, uint32_t part);
/* Returns the object name of the receipt that the standby's cluster with the ID @reader writes. */
struct id delta_receipt_name(const char *reader);
/* Returns the chain number in an object's @name, which is 0 for the head and for receipts. */
uint64_t delta_name_chain(const struct id *name);

/* One changed range of a disk. @disk is the disk's position in the VM. */
struct delta_record {
	uint32_t disk;
	uint64_t offset;
	uint32_t length;
	const uint8_t *data; /* NULL if the range is all zeroes */
};

/* Appends a record to @records. Returns the place where the caller must store its @length bytes of data, or NULL with
 * @is_zero. */
uint8_t *delta_record_add(struct buf *records, uint32_t disk, uint64_t offset, uint32_t length, bool is_zero);
/* Parses the first record of @rest into @ret, and advances @rest past it. Returns 1, or 0 if @rest is empty. */
[[nodiscard]] int delta_record_next(struct message_bin *rest, struct delta_record *ret);

/* Replaces @ret by the compressed and encrypted object that contains @name, the header @delta and @records. */
void delta_seal(const struct key *key, struct codec *c, const struct id *name, const struct repository_delta *delta,
		const struct buf *records, struct buf *ret);

/* A decrypted and parsed object. Zero-initialize, and free @plain after use. */
struct delta_object {
	struct repository_delta delta;
	struct message_bin records; /* points into @plain; every record was checked to fit its disk */
	struct buf plain;
};

/* Decrypts, decompresses and parses the object @sealed into @ret. Also fails if the object was written under another
 * name than @name. */
[[nodiscard]] int delta_open(const struct key *key, struct codec *c, const struct id *name, const struct buf *sealed,
			     struct delta_object *ret);
/* Parses the decrypted object in ret->plain into the other fields of @ret, with the same checks as delta_open(). */
[[nodiscard]] int delta_parse(const struct id *name, struct delta_object *ret);

#endif
