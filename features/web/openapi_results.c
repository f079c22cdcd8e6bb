/* SPDX-License-Identifier: Apache-2.0
 * The OpenAPI schemas of results. They allow further keys, because later releases add some. */
#include "features/web/results.h"

#include "proto/resource/resource.h"

#include <ctype.h>
#include <string.h>

static json_t *result_schema(const struct result *r);

static void set(json_t *object, const char *key, json_t *value)
{
	CHECK(json_object_set_new(object, key, value) == 0);
}

static json_t *typed(const char *type)
{
	return json_pack("{ss}", "type", type);
}

static json_t *formatted(const char *type, const char *format)
{
	return json_pack("{ss ss}", "type", type, "format", format);
}

static json_t *array_of(json_t *items)
{
	return json_pack("{ss so}", "type", "array", "items", items);
}

static json_t *map_of_strings(void)
{
	return json_pack("{ss so}", "type", "object", "additionalProperties", typed("string"));
}

static json_t *or_null(json_t *schema)
{
	set(schema, "nullable", json_true());
	if (json_object_get(schema, "enum"))
		CHECK(json_array_append_new(json_object_get(schema, "enum"), json_null()) == 0);
	return schema;
}

/* OpenAPI 3.0 ignores the siblings of a reference. */
static json_t *described(json_t *schema, const char *help)
{
	if (help && json_object_get(schema, "$ref"))
		schema = json_pack("{s[o]}", "allOf", schema);
	if (help)
		set(schema, "description", json_string(help));
	return schema;
}

/* ---- the fields of a kind, as note_show() packs them ---- */

static json_t *field_schema(const struct field *f);

static json_t *group_schema(const struct kind *k)
{
	json_t *properties = json_object();

	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->type != FIELD_LATER)
			set(properties, f->name, described(field_schema(f), f->help));
	return json_pack("{ss so}", "type", "object", "properties", properties);
}

static json_t *field_schema(const struct field *f)
{
	switch (f->type) {
	case FIELD_U32:
	case FIELD_SIZE:
		return formatted("integer", "int64");
	case FIELD_BOOL:
		return typed("boolean");
	case FIELD_GROUP:
		return group_schema(f->of);
	case FIELD_LIST:
		return array_of(group_schema(f->of));
	case FIELD_NAMES:
		return array_of(typed("string"));
	case FIELD_MAP:
		return map_of_strings();
	default:
		return typed("string");
	}
}

static void add_noted_fields(const struct kind *k, json_t *properties)
{
	for (const struct field *f = k->fields; f < k->fields + k->n; f++) {
		bool is_collection = f->type == FIELD_LIST || f->type == FIELD_NAMES || f->type == FIELD_MAP;

		if (f->type == FIELD_GROUP && !f->in_specs)
			add_noted_fields(f->of, properties);
		if (!f->in_specs || f->is_live)
			continue;
		set(properties, f->name,
		    described(is_collection ? field_schema(f) : or_null(field_schema(f)), f->help));
		set(json_object_get(properties, f->name), "x-kedge-field", json_true());
	}
}

/* ---- the table ---- */

static bool is_word(const char *text, size_t n, const char *word)
{
	return strlen(word) == n && strncmp(text, word, n) == 0;
}

static bool cut_suffix(const char *text, size_t *n, const char *suffix)
{
	size_t length = strlen(suffix);

	if (*n < length || strncmp(text + *n - length, suffix, length) != 0)
		return false;
	*n -= length;
	return true;
}

static const struct result *const tables[] = {results_cluster, results_vms};

static const struct result *result_named(const char *name, size_t n)
{
	const struct result *found = NULL;

	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		for (const struct result *r = tables[i]; r->name; r++)
			if (is_word(name, n, r->name))
				found = r;
	CHECK(found != NULL);
	return found;
}

static json_t *enumeration(const char *values, size_t n)
{
	json_t *list = json_array();

	for (size_t at = 0, length; at < n; at += length + 1) {
		length = strcspn(values + at, "|[");
		CHECK(json_array_append_new(list, json_stringn(values + at, length)) == 0);
	}
	return json_pack("{ss so}", "type", "string", "enum", list);
}

static json_t *type_schema(const char *type, size_t n)
{
	if (cut_suffix(type, &n, "|null")) /* a reference cannot be nullable */
		return or_null(isupper((unsigned char)type[0]) ? result_schema(result_named(type, n))
							       : type_schema(type, n));
	if (cut_suffix(type, &n, "[]"))
		return array_of(type_schema(type, n));
	if (isupper((unsigned char)type[0]))
		return json_pack("{ss+}", "$ref", "#/components/schemas/", result_named(type, n)->name);
	if (memchr(type, '|', n))
		return enumeration(type, n);
	if (is_word(type, n, "time"))
		return formatted("string", "date-time");
	if (is_word(type, n, "integer") || is_word(type, n, "uint64"))
		return formatted("integer", type[0] == 'u' ? "uint64" : "int64");
	return is_word(type, n, "map") ? map_of_strings() : json_pack("{ss%}", "type", type, n);
}

static json_t *result_schema(const struct result *r)
{
	json_t *properties = json_object(), *required = json_array();

	for (const struct result_key *key = r->keys; key->name; key++) {
		size_t n = strlen(key->name);

		if (!cut_suffix(key->name, &n, "?"))
			CHECK(json_array_append_new(required, json_string(key->name)) == 0);
		CHECK(json_object_setn_new(properties, key->name, n,
					   described(type_schema(key->type, strlen(key->type)), key->help)) == 0);
	}
	if (r->kind)
		add_noted_fields(kind_named(r->kind), properties);
	return json_pack("{ss so so}", "type", "object", "required", required, "properties", properties);
}

void results_add_schemas(json_t *schemas)
{
	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		for (const struct result *r = tables[i]; r->name; r++)
			set(schemas, r->name, result_schema(r));
}

static bool has_word(const char *words, const char *word)
{
	for (const char *at = words; at && *at; at += strcspn(at, " "), at += strspn(at, " "))
		if (is_word(at, strcspn(at, " "), word))
			return true;
	return false;
}

const char *results_name_of(const char *method)
{
	for (size_t i = 0; i < ARRAY_LEN(tables); i++)
		for (const struct result *r = tables[i]; r->name; r++)
			if (has_word(r->methods, method))
				return r->name;
	return NULL;
}
