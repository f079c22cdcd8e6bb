/* SPDX-License-Identifier: Apache-2.0
 * Completes the schemas of results, which kedged sends, with the fields that results repeat from a kind's table. */
#include "features/web/routes.h"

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
	return schema;
}

static json_t *described(json_t *schema, const char *help)
{
	if (help)
		set(schema, "description", json_string(help));
	return schema;
}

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

/* Adds the fields of @k that note_show() packs. */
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

/* Adds the noted fields to each schema at or below @schema that names a kind. */
static void add_kinds(json_t *schema)
{
	const char *kind = json_string_value(json_object_get(schema, "x-kedge-kind"));

	for (void *it = json_object_iter(schema); it; it = json_object_iter_next(schema, it))
		add_kinds(json_object_iter_value(it));
	if (kind)
		add_noted_fields(kind_named(kind), json_object_get(schema, "properties"));
}

void results_add_schemas(const struct routes *routes, json_t *schemas)
{
	json_t *results = json_loads(member_text(routes->description, "results"), 0, nullptr);
	const json_t *methods = json_object_get(json_object_get(routes->description, "api"), "methods");

	add_kinds(results);
	for (size_t i = 0; i < json_array_size(methods); i++) {
		const json_t *method = json_array_get(methods, i);
		json_t *result = json_object_get(results, member_text(method, "result"));

		if (result && !method_is_change(method))
			set(json_object_get(result, "properties"), "outdated",
			    described(typed("boolean"), "read from a node that has no lease, or is catching up"));
	}
	(void)json_object_update(schemas, results);
	json_decref(results);
}
