/* SPDX-License-Identifier: Apache-2.0
 * Compares a packed value with the table of its result.
 *
 * A table cannot vouch for what a @put function packs itself, for the values of an enumeration, or for the result that
 * a method names. The check walks the table for missing and mistyped keys, and then the value for undeclared ones. */
#include "proto/result.h"

#include "base/date.h"
#include "proto/unpack.h"

#include <msgpack.h>
#include <string.h>

static bool is_among(const char *values, const msgpack_object_str *text)
{
	for (const char *at = values; at; at = strchr(at, '|') ? strchr(at, '|') + 1 : nullptr)
		if (strcspn(at, "|") == text->size && strncmp(at, text->ptr, text->size) == 0)
			return true;
	return false;
}

static bool has_type(const struct result_key *key, const msgpack_object *value)
{
	bool is_integer =
		value->type == MSGPACK_OBJECT_POSITIVE_INTEGER || value->type == MSGPACK_OBJECT_NEGATIVE_INTEGER;
	char text[64];
	usec_t time;

	switch (key->type & RESULT_TYPE_MASK) {
	case RESULT_STRING:
		return unpack_is_str(value) && (!key->values || is_among(key->values, &value->via.str));
	case RESULT_TIME:
		return unpack_str(value, text, sizeof text) && date_parse_rfc3339(text, &time);
	case RESULT_INTEGER:
	case RESULT_UINT64:
		return is_integer;
	case RESULT_NUMBER:
		return is_integer || value->type == MSGPACK_OBJECT_FLOAT64;
	case RESULT_BOOLEAN:
		return value->type == MSGPACK_OBJECT_BOOLEAN;
	case RESULT_BINARY:
		return value->type == MSGPACK_OBJECT_BIN;
	case RESULT_ANY:
		return true;
	default:
		return unpack_is_map(value);
	}
}

static void check_value(const struct result *r, const struct result_key *key, const msgpack_object *value,
			struct buf *ret)
{
	const msgpack_object *name, *item;

	if (!has_type(key, value)) {
		buf_printf(ret, "%s.%s has another type or value", r->name, key->name);
		if (key->values && unpack_is_str(value))
			buf_printf(ret, ": '%.*s'", (int)value->via.str.size, value->via.str.ptr);
		buf_printf(ret, "\n");
	} else if (key->of && (key->type & RESULT_TYPE_MASK) == RESULT_MAP) {
		for (size_t i = 0; unpack_pair(value, i, &name, &item); i++)
			result_check(key->of, item, ret);
	} else if (key->of) {
		result_check(key->of, value, ret);
	}
}

static const msgpack_object *find_value(const msgpack_object *map, const char *wanted)
{
	const msgpack_object *name, *value;

	for (size_t i = 0; unpack_pair(map, i, &name, &value); i++)
		if (unpack_is_str(name) && is_among(wanted, &name->via.str))
			return value;
	return nullptr;
}

static void check_key(const struct result *r, const struct result_key *key, const msgpack_object *value,
		      struct buf *ret)
{
	if (value->type == MSGPACK_OBJECT_NIL) {
		if (!result_key_is_nullable(key) && (key->type & RESULT_TYPE_MASK) != RESULT_ANY)
			buf_printf(ret, "%s.%s is null\n", r->name, key->name);
	} else if (!(key->type & (AS_LIST | AS_STREAM))) {
		check_value(r, key, value, ret);
	} else if (!unpack_is_array(value)) {
		buf_printf(ret, "%s.%s is not a list\n", r->name, key->name);
	} else {
		for (size_t i = 0; i < unpack_count(value); i++)
			if (!(key->type & OR_UNKNOWN) || !unpack_is_nil(unpack_at(value, i)))
				check_value(r, key, unpack_at(value, i), ret);
	}
}

static void check_declared(const struct result *r, const msgpack_object *map, bool may_lack, struct buf *ret)
{
	for (const struct result_key *key = r->keys; key->name; key++) {
		const msgpack_object *value = key->name[0] ? find_value(map, key->name) : nullptr;
		bool is_optional = may_lack || result_key_is_optional(key);

		if (!key->name[0] && key->of)
			check_declared(key->of, map, is_optional, ret);
		else if (value)
			check_key(r, key, value, ret);
		else if (key->name[0] && !is_optional)
			buf_printf(ret, "%s.%s is missing\n", r->name, key->name);
	}
}

/* The noted fields of a kind have their own table, so any name may be one of them. */
static bool declares(const struct result *r, const msgpack_object_str *name)
{
	for (const struct result_key *key = r->keys; key->name; key++)
		if (key->name[0] ? is_among(key->name, name) : !key->of || declares(key->of, name))
			return true;
	return false;
}

void result_check(const struct result *r, const struct msgpack_object *value, struct buf *ret)
{
	static const struct result_key no_keys[] = {{0}};
	static const struct result empty = {"(empty)", no_keys};
	const msgpack_object *name, *item;

	r = r ? r : &empty;
	if (!unpack_is_map(value)) {
		buf_printf(ret, "%s is not a map\n", r->name);
		return;
	}
	check_declared(r, value, false, ret);
	for (size_t i = 0; unpack_pair(value, i, &name, &item); i++)
		if (unpack_is_str(name) && !declares(r, &name->via.str))
			buf_printf(ret, "%s.%.*s is not declared\n", r->name, (int)name->via.str.size,
				   name->via.str.ptr);
}
