/* SPDX-License-Identifier: Apache-2.0
 * Showing a msgpack value as JSON (RFC 8259). */
#include "proto/unpack.h"

#include "base/codec.h"

#include <inttypes.h>
#include <msgpack.h>
#include <string.h>

#define COMPACT        (-1)
#define COMPACT_BASE64 (-2) /* as an indent, which nested values inherit */

/* The number of leading ASCII characters that need no escape. */
static size_t plain_length(const char *s, size_t n)
{
	size_t i = 0;

	while (i < n && s[i] >= 0x20 && s[i] < 0x7f && s[i] != '"' && s[i] != '\\')
		i++;
	return i;
}

static void json_string(const char *s, size_t n, struct buf *ret)
{
	if (n > 0 && plain_length(s, n) == n) {
		uint8_t *at = buf_reserve(ret, n + 2);

		at[0] = at[n + 1] = '"';
		memcpy(at + 1, s, n);
		ret->len += n + 2;
		return;
	}
	buf_append(ret, "\"", 1);
	for (size_t i = 0, length; i < n; i += length) {
		unsigned char c = (unsigned char)s[i];

		length = plain_length(s + i, n - i);
		if (length == 0)
			length = text_character(s + i, n - i);
		if (length == 0) { /* an older release has stored it */
			buf_printf(ret, "\\ufffd");
			length = 1;
		} else if (c == '"' || c == '\\') {
			buf_printf(ret, "\\%c", c);
		} else if (c < 0x20 || c == 0x7f) {
			buf_printf(ret, "\\u%04x", c);
		} else if (c == 0xc2 && (unsigned char)s[i + 1] < 0xa0) { /* C1 control */
			buf_printf(ret, "\\u%04x", (unsigned char)s[i + 1]);
		} else {
			buf_append(ret, s + i, length);
		}
	}
	buf_append(ret, "\"", 1);
}

/* Long lists are mostly numbers and literals, for which printf is slow. */
static void json_unsigned(uint64_t number, struct buf *ret)
{
	char digits[20];
	size_t at = sizeof digits;

	do {
		digits[--at] = (char)('0' + number % 10);
		number /= 10;
	} while (number > 0);
	buf_append(ret, digits + at, sizeof digits - at);
}

static void json_literal(const char *text, struct buf *ret)
{
	buf_append(ret, text, strlen(text));
}

static void newline(int indent, struct buf *ret)
{
	if (indent < 0)
		return;
	buf_append(ret, "\n", 1);
	for (int i = 0; i < indent; i++)
		buf_append(ret, "  ", 2);
}

static void json_value(const msgpack_object *o, int indent, struct buf *ret);

static void json_array(const msgpack_object *o, int indent, struct buf *ret)
{
	int deeper = indent < 0 ? indent : indent + 1;

	buf_append(ret, "[", 1);
	for (uint32_t i = 0; i < o->via.array.size; i++) {
		if (i)
			buf_append(ret, ",", 1);
		newline(deeper, ret);
		json_value(&o->via.array.ptr[i], deeper, ret);
	}
	if (o->via.array.size)
		newline(indent, ret);
	buf_append(ret, "]", 1);
}

static void json_map(const msgpack_object *o, int indent, struct buf *ret)
{
	int deeper = indent < 0 ? indent : indent + 1;

	buf_append(ret, "{", 1);
	for (uint32_t i = 0; i < o->via.map.size; i++) {
		if (i)
			buf_append(ret, ",", 1);
		newline(deeper, ret);
		json_value(&o->via.map.ptr[i].key, deeper, ret);
		buf_append(ret, ": ", indent < 0 ? 1 : 2);
		json_value(&o->via.map.ptr[i].val, deeper, ret);
	}
	if (o->via.map.size)
		newline(indent, ret);
	buf_append(ret, "}", 1);
}

static void json_bin(const msgpack_object *o, struct buf *ret)
{
	buf_append(ret, "\"", 1);
	hex_encode(o->via.bin.ptr, o->via.bin.size, (char *)buf_reserve(ret, 2 * (size_t)o->via.bin.size + 1));
	ret->len += 2 * (size_t)o->via.bin.size;
	buf_append(ret, "\"", 1);
}

static void json_base64(const msgpack_object *o, struct buf *ret)
{
	buf_append(ret, "\"", 1);
	base64_append(o->via.bin.ptr, o->via.bin.size, ret);
	buf_append(ret, "\"", 1);
}

static void json_value(const msgpack_object *o, int indent, struct buf *ret)
{
	switch (o->type) {
	case MSGPACK_OBJECT_BOOLEAN:
		json_literal(o->via.boolean ? "true" : "false", ret);
		break;
	case MSGPACK_OBJECT_POSITIVE_INTEGER:
		json_unsigned(o->via.u64, ret);
		break;
	case MSGPACK_OBJECT_NEGATIVE_INTEGER:
		buf_printf(ret, "%" PRId64, o->via.i64);
		break;
	case MSGPACK_OBJECT_FLOAT32:
	case MSGPACK_OBJECT_FLOAT64:
		buf_printf(ret, "%.15g", o->via.f64);
		break;
	case MSGPACK_OBJECT_STR:
		json_string(o->via.str.ptr, o->via.str.size, ret);
		break;
	case MSGPACK_OBJECT_BIN:
		if (indent == COMPACT_BASE64)
			json_base64(o, ret);
		else
			json_bin(o, ret);
		break;
	case MSGPACK_OBJECT_ARRAY:
		json_array(o, indent, ret);
		break;
	case MSGPACK_OBJECT_MAP:
		json_map(o, indent, ret);
		break;
	default:
		json_literal("null", ret);
	}
}

void unpack_json(const struct msgpack_object *o, int indent, struct buf *ret)
{
	json_value(o, indent < 0 ? COMPACT : indent, ret);
}

void unpack_json_base64(const struct msgpack_object *o, struct buf *ret)
{
	json_value(o, COMPACT_BASE64, ret);
}
