/* SPDX-License-Identifier: Apache-2.0
 * Packs a row by the table of its result.
 *
 * Each key gets a struct result_out, which packs nothing until the first value is put. The first value packs the key's
 * name, and opens the array of a list. So a key without a value can still be omitted, or become null. A source in the
 * row and a @put function go through the same result_put_*(), and thus follow the same rules. */
#include "proto/result.h"

#include <math.h>
#include "proto/unpack.h"

#include <string.h>

struct result_out {
	struct pack *p;
	const struct result_key *key;
	size_t n; /* values put */
};

static unsigned type_of(const struct result_key *key)
{
	return key->type & RESULT_TYPE_MASK;
}

bool result_key_is_optional(const struct result_key *key)
{
	return (key->type & (OR_ABSENT | MAY_LACK)) || key->when.type != SOURCE_NONE;
}

bool result_key_is_nullable(const struct result_key *key)
{
	return (key->type & OR_NULL) || (key->type & (OR_UNKNOWN | AS_LIST)) == OR_UNKNOWN ||
	       key->known.type != SOURCE_NONE;
}

/* ---- values ---- */

struct pack *result_put_value(struct result_out *out)
{
	bool is_list = out->key->type & AS_LIST;

	if (type_of(out->key) == RESULT_KEYS)
		return out->p;
	CHECK(out->n == 0 || is_list);
	if (out->n++ > 0)
		return out->p;
	pack_key(out->p, out->key->name);
	if (is_list)
		pack_array(out->p);
	return out->p;
}

/* Does an empty value count as none? An item of a list always counts. */
static bool drops_empty(const struct result_out *out)
{
	const struct result_key *key = out->key;

	return (key->type & (OR_NULL | OR_ABSENT)) && !(key->type & AS_LIST) && key->known.type == SOURCE_NONE;
}

void result_put_text(struct result_out *out, const char *text)
{
	if (text && (text[0] || !drops_empty(out)))
		pack_str(result_put_value(out), text);
}

void result_put_time(struct result_out *out, usec_t wall)
{
	char text[32];

	if (wall == 0 && (result_key_is_nullable(out->key) || (out->key->type & OR_ABSENT)))
		return;
	clock_format(wall, text, sizeof text);
	pack_str(result_put_value(out), text);
}

void result_put_u64(struct result_out *out, uint64_t value)
{
	pack_u64(result_put_value(out), value);
}

/* A whole number is shorter as an integer. */
void result_put_double(struct result_out *out, double value)
{
	if (out->key->rounded_by)
		value = out->key->rounded_by(value);
	if (!isfinite(value) && (out->key->type & OR_UNKNOWN))
		pack_nil(result_put_value(out));
	else if (value >= 0 && value < 0x1p63 && value == (double)(uint64_t)value)
		pack_u64(result_put_value(out), (uint64_t)value);
	else
		pack_double(result_put_value(out), value);
}

void result_put_bool(struct result_out *out, bool value)
{
	pack_bool(result_put_value(out), value);
}

void result_put_row(struct result_out *out, const void *row)
{
	CHECK(out->key->of != nullptr);
	if (row && type_of(out->key) == RESULT_KEYS)
		result_pack_keys(out->p, out->key->of, row);
	else if (row)
		result_pack(result_put_value(out), out->key->of, row);
}

void result_put_bin(struct result_out *out, const void *data, size_t n)
{
	pack_bin(result_put_value(out), data, n);
}

void result_put_packed(struct result_out *out, const struct buf *packed)
{
	for (size_t at = 0, n; at < packed->len; at += n) {
		CHECK(unpack_scan(packed->data + at, packed->len - at, &n) == 0);
		pack_raw(result_put_value(out), packed->data + at, n);
	}
}

void result_put_copy(struct result_out *out, const struct msgpack_object *value)
{
	if (out->key->type & AS_LIST)
		for (size_t i = 0; unpack_at(value, i); i++)
			pack_copy(result_put_value(out), unpack_at(value, i));
	else if (value)
		pack_copy(result_put_value(out), value);
}

/* ---- sources ---- */

/* Returns the address of the value of @source in @row, or NULL. */
static const uint8_t *locate_value(const struct result_source *source, const void *row)
{
	const uint8_t *base = row;

	if (source->is_indirect)
		memcpy((void *)&base, base + source->pointer_offset, sizeof base);
	return base ? base + source->offset : nullptr;
}

static const char *read_text(const struct result_source *source, const uint8_t *at)
{
	const char *text = (const char *)at;

	if (source->type == SOURCE_TEXT_POINTER)
		memcpy((void *)&text, at, sizeof text);
	return text;
}

static uint64_t read_unsigned(const struct result_source *source, const uint8_t *at)
{
	uint64_t value = 0;

	static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__);
	CHECK(source->size <= sizeof value);
	memcpy(&value, at, source->size);
	return value;
}

static int64_t read_signed(const struct result_source *source, const uint8_t *at)
{
	uint64_t sign = UINT64_C(1) << (8 * source->size - 1);

	return (int64_t)((read_unsigned(source, at) ^ sign) - sign);
}

static double read_real(const struct result_source *source, const uint8_t *at)
{
	union {
		float narrow;
		double wide;
	} value = {0};

	memcpy(&value, at, source->size);
	return source->size == sizeof value.narrow ? value.narrow : value.wide;
}

static bool is_empty(const struct result_source *source, const uint8_t *at)
{
	const char *text;

	if (source->type != SOURCE_CHARS && source->type != SOURCE_TEXT_POINTER)
		return read_unsigned(source, at) == 0;
	text = read_text(source, at);
	return !text || !text[0];
}

static bool is_unmet(const struct result_source *condition, const void *row)
{
	return condition->type != SOURCE_NONE && is_empty(condition, locate_value(condition, row));
}

static void put_number(struct result_out *out, const struct result_source *source, const uint8_t *at)
{
	if (type_of(out->key) == RESULT_TIME) {
		result_put_time(out, read_unsigned(source, at));
	} else if (drops_empty(out) && is_empty(source, at)) {
		return;
	} else if (type_of(out->key) == RESULT_BOOLEAN) {
		result_put_bool(out, !is_empty(source, at));
	} else if (source->type == SOURCE_DOUBLE) {
		result_put_double(out, read_real(source, at));
	} else if (source->type == SOURCE_SIGNED && (out->key->type & OR_UNKNOWN) && read_signed(source, at) < 0) {
		pack_nil(result_put_value(out));
	} else if (source->type == SOURCE_SIGNED) {
		pack_i64(result_put_value(out), read_signed(source, at));
	} else {
		result_put_u64(out, read_unsigned(source, at));
	}
}

static void put_source(struct result_out *out, const void *row)
{
	const struct result_key *key = out->key;
	const struct result_source *source = &key->from;
	const uint8_t *at = locate_value(source, row);
	size_t n = key->count.type == SOURCE_NONE ? 1 : read_unsigned(&key->count, locate_value(&key->count, row));

	for (size_t i = 0; at && i < n; i++, at += source->size)
		if (key->of)
			result_put_row(out, at);
		else if (type_of(key) != RESULT_BOOLEAN &&
			 (source->type == SOURCE_CHARS || source->type == SOURCE_TEXT_POINTER))
			result_put_text(out, read_text(source, at));
		else
			put_number(out, source, at);
}

/* ---- keys ---- */

/* Packs a key that got no value. */
static void pack_missing(struct pack *p, const struct result_key *key, bool is_unknown)
{
	if (type_of(key) == RESULT_KEYS || ((key->type & OR_ABSENT) && !is_unknown))
		return;
	pack_key(p, key->name);
	if ((key->type & AS_LIST) && !(key->type & OR_NULL) && !is_unknown) {
		pack_array(p);
		pack_end(p);
	} else {
		pack_nil(p);
	}
}

static void pack_one_key(struct pack *p, const struct result_key *key, const void *row)
{
	struct result_out out = {.p = p, .key = key};
	unsigned depth = p->depth;
	bool is_unknown;

	if (is_unmet(&key->when, row))
		return;
	is_unknown = is_unmet(&key->known, row);
	if (!is_unknown && key->put)
		key->put(row, &out);
	else if (!is_unknown)
		put_source(&out, row);
	if (out.n == 0)
		pack_missing(p, key, is_unknown);
	else if (key->type & AS_LIST)
		pack_end(p);
	CHECK(p->depth == depth);
}

void result_pack_keys(struct pack *p, const struct result *r, const void *row)
{
	for (const struct result_key *key = r->keys; key->name; key++) {
		CHECK(!(key->type & AS_STREAM));
		pack_one_key(p, key, row);
	}
}

void result_pack(struct pack *p, const struct result *r, const void *row)
{
	pack_map(p);
	result_pack_keys(p, r, row);
	pack_end(p);
}

void result_encode(const struct result *r, const void *row, struct buf *ret)
{
	result_pack(&(struct pack){.out = ret}, r, row);
}

bool result_pack_until(struct pack *p, const struct result *r, const void *row, unsigned *position)
{
	CHECK(*position == 0 || (r->keys[*position - 1].type & AS_STREAM));
	if (*position == 0)
		pack_map(p);
	else if (type_of(&r->keys[*position - 1]) != RESULT_KEYS)
		pack_end(p);
	while (r->keys[*position].name) {
		const struct result_key *key = &r->keys[(*position)++];

		if (!(key->type & AS_STREAM)) {
			pack_one_key(p, key, row);
		} else if (!is_unmet(&key->when, row)) {
			if (type_of(key) != RESULT_KEYS) {
				pack_key(p, key->name);
				pack_array(p);
			}
			return false;
		}
	}
	pack_end(p);
	return true;
}
