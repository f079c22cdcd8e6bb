/* SPDX-License-Identifier: Apache-2.0
 * Names, encrypts and parses the objects that replication by deltas stores on the target. */
#include "features/backup/repository/deltas/object.h"

#include <errno.h>
#include <string.h>

#define RECORD_BYTES 14 /* a record's header: disk (1), is-zero flag (1), offset (8), length (4) */
#define PLAIN_MAX    (DELTA_PART_BYTES + 2 * DELTA_DATA_BYTES)

/* Stores @value in the @n bytes at @p, in big-endian. */
static void put_number(uint8_t *p, size_t n, uint64_t value)
{
	for (; n > 0; value >>= 8)
		p[--n] = (uint8_t)value;
}

/* Returns the big-endian number in the @n bytes at @p. */
static uint64_t get_number(const uint8_t *p, size_t n)
{
	uint64_t value = 0;

	for (size_t i = 0; i < n; i++)
		value = value << 8 | p[i];
	return value;
}

struct id delta_name(uint64_t chain, uint64_t number, uint32_t part)
{
	struct id name = {{0}};

	put_number(name.bytes, 8, chain);
	put_number(name.bytes + 8, 8, number);
	put_number(name.bytes + 16, 4, part);
	return name;
}

struct id delta_receipt_name(const char *reader)
{
	struct id name = id_of(reader, strlen(reader));

	put_number(name.bytes, 8, 0);
	return name;
}

uint64_t delta_name_chain(const struct id *name)
{
	return get_number(name->bytes, 8);
}

uint8_t *delta_record_add(struct buf *records, uint32_t disk, uint64_t offset, uint32_t length, bool is_zero)
{
	size_t n = RECORD_BYTES + (is_zero ? 0 : (size_t)length);
	uint8_t *p = buf_reserve(records, n);

	p[0] = (uint8_t)disk;
	p[1] = is_zero;
	put_number(p + 2, 8, offset);
	put_number(p + 10, 4, length);
	records->len += n;
	return is_zero ? NULL : p + RECORD_BYTES;
}

int delta_record_next(struct message_bin *rest, struct delta_record *ret)
{
	const uint8_t *p = rest->p;
	size_t n;

	if (rest->n == 0)
		return 0;
	CHECK(p != NULL);
	if (rest->n < RECORD_BYTES || p[1] > 1)
		return -EBADMSG;
	*ret = (struct delta_record){.disk = p[0],
				     .offset = get_number(p + 2, 8),
				     .length = (uint32_t)get_number(p + 10, 4),
				     .data = p[1] ? NULL : p + RECORD_BYTES};
	n = ret->data ? ret->length : 0;
	if (ret->length == 0 || n > rest->n - RECORD_BYTES)
		return -EBADMSG;
	*rest = (struct message_bin){p + RECORD_BYTES + n, rest->n - RECORD_BYTES - n};
	return 1;
}

void delta_seal(const struct key *key, struct codec *c, const struct id *name, const struct repository_delta *delta,
		const struct buf *records, struct buf *ret)
{
	struct message_type stored = repository_step_type;
	struct buf plain = {0};

	stored.n_fields--; /* the last field, `error`, is not stored */
	buf_append(&plain, name, sizeof *name);
	message_encode(&stored, &(struct repository_step){.delta = *delta}, &plain);
	if (records->len > 0)
		buf_append(&plain, records->data, records->len);
	c->scratch.len = ret->len = 0;
	codec_compress(c, plain.data, plain.len, &c->scratch);
	key_seal(key, c->scratch.data, c->scratch.len, ret);
	buf_free(&plain);
}

int delta_parse(const struct id *name, struct delta_object *ret)
{
	const struct buf *plain = &ret->plain;
	struct repository_step header;
	struct delta_record record;
	struct message_bin rest;
	size_t used;
	int rc;

	if (plain->len < sizeof *name || memcmp(plain->data, name, sizeof *name) != 0 ||
	    message_decode(&repository_step_type, plain->data + sizeof *name, plain->len - sizeof *name, &header,
			   &used) < 0)
		return -EBADMSG;
	ret->delta = header.delta;
	ret->records = rest = (struct message_bin){plain->data + sizeof *name + used, plain->len - sizeof *name - used};
	while ((rc = delta_record_next(&rest, &record)) == 1) {
		uint64_t bytes = repository_delta_disk_bytes(&ret->delta, record.disk);

		if (record.offset > bytes || record.length > bytes - record.offset)
			return -EBADMSG;
	}
	return rc;
}

int delta_open(const struct key *key, struct codec *c, const struct id *name, const struct buf *sealed,
	       struct delta_object *ret)
{
	c->scratch.len = ret->plain.len = 0;
	if (key_unseal(key, sealed->data, sealed->len, &c->scratch) < 0 ||
	    codec_decompress(c, c->scratch.data, c->scratch.len, PLAIN_MAX, &ret->plain) < 0)
		return -EBADMSG;
	return delta_parse(name, ret);
}
