/* SPDX-License-Identifier: Apache-2.0
 * The OpenAPI schemas of results, and the assertions about their tables.
 *
 * The keys of an included table are copied into the schema that includes them, and are optional there if the inclusion
 * is. Extensions carry what only Kedge's generators read: x-kedge-column, x-kedge-kind and x-kedge-result. */
#include "proto/result.h"

#include <stdio.h>
#include <string.h>

#define NAME_TEXT_BYTES 96

/* ---- the tables ---- */

static bool fits_source(const struct result_key *key)
{
	unsigned source = key->from.type;
	bool is_text = source == SOURCE_CHARS || source == SOURCE_TEXT_POINTER;

	switch (key->type & RESULT_TYPE_MASK) {
	case RESULT_STRING:
		return is_text;
	case RESULT_TIME:
		return is_text || (source == SOURCE_UNSIGNED && key->from.size == sizeof(usec_t));
	case RESULT_INTEGER:
	case RESULT_UINT64:
		return source == SOURCE_UNSIGNED || source == SOURCE_SIGNED;
	case RESULT_NUMBER:
		return source == SOURCE_DOUBLE;
	case RESULT_BOOLEAN:
		return source != SOURCE_NONE;
	case RESULT_OBJECT:
	case RESULT_KEYS:
		return key->of && (source == SOURCE_OTHER || source == SOURCE_NONE);
	default:
		return false;
	}
}

static bool is_sound(const struct result_key *key)
{
	if ((key->name[0] == '\0') != ((key->type & RESULT_TYPE_MASK) == RESULT_KEYS))
		return false;
	if (key->put || (key->type & AS_STREAM))
		return key->from.type == SOURCE_NONE;
	return fits_source(key) && (key->count.type != SOURCE_NONE) == ((key->type & AS_LIST) != 0);
}

static void collect_parts(const struct result *r, struct buf *all)
{
	for (const struct result_key *key = r->keys; key->name; key++) {
		char place[2 * NAME_TEXT_BYTES];

		(void)snprintf(place, sizeof place, "the key %s.%s fits its source", r->name, key->name);
		if (!is_sound(key))
			check_failed(__FILE__, __LINE__, place);
		if (key->of && (key->type & RESULT_TYPE_MASK) == RESULT_KEYS)
			collect_parts(key->of, all);
		else if (key->of)
			result_collect(key->of, all);
	}
}

void result_collect(const struct result *r, struct buf *all)
{
	const struct result *const *known = (const struct result *const *)all->data;

	for (size_t i = 0; i < all->len / sizeof(const struct result *); i++) {
		if (known[i] == r)
			return;
		if (strcmp(known[i]->name, r->name) == 0)
			check_failed(__FILE__, __LINE__, r->name); /* two results have this name */
	}
	buf_append(all, (const void *)&r, sizeof(const struct result *));
	collect_parts(r, all);
}

/* ---- schemas ---- */

static void pack_schema_keys(struct pack *p, const struct result *r);

static void pack_reference(struct pack *p, const struct result *r)
{
	char path[NAME_TEXT_BYTES];

	(void)snprintf(path, sizeof path, "#/components/schemas/%s", r->name);
	pack_kv_str(p, "$ref", path);
}

static void pack_enumeration(struct pack *p, const char *values, bool is_nullable)
{
	pack_key(p, "enum");
	pack_array(p);
	for (const char *at = values; at; at = strchr(at, '|') ? strchr(at, '|') + 1 : nullptr) {
		char value[NAME_TEXT_BYTES];

		(void)snprintf(value, sizeof value, "%.*s", (int)strcspn(at, "|"), at);
		pack_str(p, value);
	}
	if (is_nullable)
		pack_nil(p);
	pack_end(p);
}

/* Packs the keys of the schema of a nested result. OpenAPI 3.0 ignores the siblings of a reference. */
static void pack_nested(struct pack *p, const struct result *r, bool is_nullable, bool has_siblings)
{
	if (is_nullable) {
		pack_schema_keys(p, r);
	} else if (has_siblings) {
		pack_key(p, "allOf");
		pack_array(p);
		pack_map(p);
		pack_reference(p, r);
		pack_end(p);
		pack_end(p);
	} else {
		pack_reference(p, r);
	}
}

/* Packs the keys of the schema of one value of @key. */
static void pack_type(struct pack *p, const struct result_key *key, bool is_nullable, bool has_siblings)
{
	static const struct {
		const char *type, *format;
	} types[RESULT_KEYS] = {
		[RESULT_STRING] = {"string", nullptr},   [RESULT_TIME] = {"string", "date-time"},
		[RESULT_INTEGER] = {"integer", "int64"}, [RESULT_UINT64] = {"integer", "uint64"},
		[RESULT_NUMBER] = {"number", nullptr},   [RESULT_BOOLEAN] = {"boolean", nullptr},
		[RESULT_BINARY] = {"string", "byte"},    [RESULT_MAP] = {"object", nullptr},
		[RESULT_OBJECT] = {"object", nullptr},
	};
	unsigned type = key->type & RESULT_TYPE_MASK;

	CHECK(type < RESULT_KEYS);
	if (type == RESULT_OBJECT && key->of) {
		pack_nested(p, key->of, is_nullable, has_siblings);
		return;
	}
	if (types[type].type)
		pack_kv_str(p, "type", types[type].type);
	if (types[type].format)
		pack_kv_str(p, "format", types[type].format);
	if (key->values)
		pack_enumeration(p, key->values, is_nullable);
	if (type != RESULT_MAP)
		return;
	pack_key(p, "additionalProperties");
	pack_map(p);
	if (key->of)
		pack_reference(p, key->of);
	else
		pack_kv_str(p, "type", "string");
	pack_end(p);
}

static void pack_property(struct pack *p, const struct result_key *key)
{
	static const char *const formats[] = {[COLUMN_PLAIN] = "plain", [COLUMN_SIZE] = "size", [COLUMN_OWN] = "own"};
	bool is_nullable = result_key_is_nullable(key);

	pack_key(p, key->name);
	pack_map(p);
	if (key->type & (AS_LIST | AS_STREAM)) {
		pack_kv_str(p, "type", "array");
		pack_key(p, "items");
		pack_map(p);
		pack_type(p, key, false, false);
		if (key->type & OR_UNKNOWN)
			pack_kv_bool(p, "nullable", true);
		pack_end(p);
	} else {
		pack_type(p, key, is_nullable, key->help || key->column.position);
	}
	if (is_nullable && (key->type & RESULT_TYPE_MASK) != RESULT_ANY)
		pack_kv_bool(p, "nullable", true);
	if (key->help)
		pack_kv_str(p, "description", key->help);
	if (key->column.position) {
		pack_key(p, "x-kedge-column");
		pack_map(p);
		pack_kv_u64(p, "position", key->column.position);
		pack_kv_str(p, "title", key->column.title);
		pack_kv_str(p, "format", formats[key->column.format]);
		pack_end(p);
	}
	pack_end(p);
}

/* Returns the kind whose noted fields @r includes, or NULL. */
static const char *pack_properties(struct pack *p, const struct result *r)
{
	const char *kind = nullptr;

	for (const struct result_key *key = r->keys; key->name; key++) {
		const char *included = key->kind;

		if (key->name[0])
			pack_property(p, key);
		else if (key->of)
			included = pack_properties(p, key->of);
		kind = included ? included : kind;
	}
	return kind;
}

static void pack_required(struct pack *p, const struct result *r)
{
	for (const struct result_key *key = r->keys; key->name; key++)
		if (!result_key_is_optional(key) && key->name[0])
			pack_str(p, key->name);
		else if (!result_key_is_optional(key) && key->of)
			pack_required(p, key->of);
}

static void pack_schema_keys(struct pack *p, const struct result *r)
{
	const char *kind;

	pack_kv_str(p, "type", "object");
	pack_key(p, "required");
	pack_array(p);
	pack_required(p, r);
	pack_end(p);
	pack_key(p, "properties");
	pack_map(p);
	kind = pack_properties(p, r);
	pack_end(p);
	pack_kv_str(p, "x-kedge-result", r->name);
	if (kind)
		pack_kv_str(p, "x-kedge-kind", kind);
}

void result_pack_schema(struct pack *p, const struct result *r)
{
	pack_map(p);
	pack_schema_keys(p, r);
	pack_end(p);
}
