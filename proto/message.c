/* SPDX-License-Identifier: Apache-2.0
 * Structs as msgpack arrays. */
#include "proto/message.h"

#include "proto/pack.h"
#include "proto/unpack.h"

#include <errno.h>
#include <msgpack.h>
#include <string.h>

static void encode_field(struct pack *p, const struct message_field *f, const void *msg)
{
	const void *at = (const char *)msg + f->offset;
	const struct message_bin *bin = at;

	switch (f->kind) {
	case MESSAGE_U64:
		pack_u64(p, *(const uint64_t *)at);
		break;
	case MESSAGE_U32:
		pack_u64(p, *(const uint32_t *)at);
		break;
	case MESSAGE_BOOL:
		pack_bool(p, *(const bool *)at);
		break;
	case MESSAGE_STR:
		CHECK(memchr(at, 0, f->size) != NULL);
		pack_str(p, at);
		break;
	case MESSAGE_BIN:
		pack_bin(p, bin->p, bin->n);
		break;
	}
}

void message_encode(const struct message_type *t, const void *msg, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_array(&p);
	pack_u64(&p, MESSAGE_VERSION);
	pack_u64(&p, t->id);
	for (size_t i = 0; i < t->n_fields; i++)
		encode_field(&p, &t->fields[i], msg);
	pack_end(&p);
}

static bool decode_u32(const struct msgpack_object *o, uint32_t *ret)
{
	uint64_t v;

	if (!unpack_u64(o, &v) || v > UINT32_MAX)
		return false;
	*ret = (uint32_t)v;
	return true;
}

static bool decode_field(const struct message_field *f, const struct msgpack_object *o, void *msg)
{
	void *at = (char *)msg + f->offset;
	struct message_bin *bin = at;

	switch (f->kind) {
	case MESSAGE_U64:
		return unpack_u64(o, at);
	case MESSAGE_U32:
		return decode_u32(o, at);
	case MESSAGE_BOOL:
		return unpack_bool(o, at);
	case MESSAGE_STR:
		return unpack_str(o, at, f->size);
	case MESSAGE_BIN:
		return unpack_bin(o, &bin->p, &bin->n);
	}
	return false;
}

/* Messages are flat, so they are read in place, without allocating. unpack_scan() has checked all lengths. */
struct cursor {
	const uint8_t *at, *end;
	uint64_t left; /* elements */
};

static uint64_t take_number(struct cursor *c, unsigned bytes)
{
	uint64_t v = 0;

	while (bytes-- > 0)
		v = v << 8 | *c->at++;
	return v;
}

static bool open_array(const uint8_t *p, size_t n, struct cursor *ret)
{
	size_t used;

	if (unpack_scan(p, n, &used) < 0 || !((p[0] & 0xf0) == 0x90 || p[0] == 0xdc || p[0] == 0xdd))
		return false;
	*ret = (struct cursor){p + 1, p + used, p[0] & 0x0f};
	if (p[0] >= 0xdc)
		ret->left = take_number(ret, p[0] == 0xdc ? 2 : 4);
	return ret->left >= 2;
}

static msgpack_object take_bytes(struct cursor *c, msgpack_object_type type, uint64_t n)
{
	msgpack_object o = {.type = type, .via.str = {(uint32_t)n, (const char *)c->at}};

	c->at += n;
	return o;
}

/* A value that no field can have is skipped, and yields nil. */
static msgpack_object take(struct cursor *c)
{
	uint8_t tag = *c->at++;
	size_t used;

	c->left--;
	if (tag <= 0x7f)
		return (msgpack_object){.type = MSGPACK_OBJECT_POSITIVE_INTEGER, .via.u64 = tag};
	if ((tag & 0xe0) == 0xa0)
		return take_bytes(c, MSGPACK_OBJECT_STR, tag & 0x1f);
	if ((tag & 0xfc) == 0xcc || ((tag & 0xfc) == 0xd0 && *c->at <= 0x7f)) /* uint, or an int that is not negative */
		return (msgpack_object){.type = MSGPACK_OBJECT_POSITIVE_INTEGER,
					.via.u64 = take_number(c, 1u << (tag & 3))};
	if (tag == 0xc2 || tag == 0xc3)
		return (msgpack_object){.type = MSGPACK_OBJECT_BOOLEAN, .via.boolean = tag == 0xc3};
	if (tag >= 0xd9 && tag <= 0xdb)
		return take_bytes(c, MSGPACK_OBJECT_STR, take_number(c, 1u << (tag - 0xd9)));
	if (tag >= 0xc4 && tag <= 0xc6)
		return take_bytes(c, MSGPACK_OBJECT_BIN, take_number(c, 1u << (tag - 0xc4)));
	c->at--;
	CHECK(unpack_scan(c->at, (size_t)(c->end - c->at), &used) == 0);
	c->at += used;
	return (msgpack_object){.type = MSGPACK_OBJECT_NIL};
}

static bool take_u64(struct cursor *c, uint64_t *ret)
{
	msgpack_object o = take(c);

	return unpack_u64(&o, ret);
}

static int read(const struct message_type *t, const uint8_t *p, size_t n, bool whole, void *ret, size_t *ret_used)
{
	uint64_t version, id;
	struct cursor c;

	if (!open_array(p, n, &c) || !take_u64(&c, &version) || version < 1 || !take_u64(&c, &id) || id != t->id)
		return -EBADMSG;
	if (whole && c.left > t->n_fields)
		return -EPROTONOSUPPORT;
	memset(ret, 0, t->size);
	for (size_t i = 0; i < t->n_fields && c.left > 0; i++) {
		msgpack_object o = take(&c);

		if (!decode_field(&t->fields[i], &o, ret))
			return -EBADMSG;
	}
	if (ret_used)
		*ret_used = (size_t)(c.end - p);
	return 0;
}

int message_decode(const struct message_type *t, const uint8_t *p, size_t n, void *ret, size_t *ret_used)
{
	return read(t, p, n, false, ret, ret_used);
}

int message_decode_whole(const struct message_type *t, const uint8_t *p, size_t n, void *ret, size_t *ret_used)
{
	return read(t, p, n, true, ret, ret_used);
}

int message_id(const uint8_t *p, size_t n, uint32_t *ret)
{
	struct cursor c;
	uint64_t id;

	if (!open_array(p, n, &c))
		return -EBADMSG;
	(void)take(&c);
	if (!take_u64(&c, &id) || id > UINT32_MAX)
		return -EBADMSG;
	*ret = (uint32_t)id;
	return 0;
}
