/* SPDX-License-Identifier: Apache-2.0
 * The document /v1/schema, from which the UI derives its lists and forms. */
#include "features/web/routes.h"

#include "proto/resource/presets.h"

#include <string.h>

json_t *schema_of_kinds(void)
{
	json_t *all, *by_name = json_object();
	struct buf text = {0};

	explain_schema(&text);
	all = json_loadb((const char *)text.data, text.len, 0, NULL);
	for (size_t i = 0; kind_at(i); i++)
		CHECK(json_object_set(by_name, kind_at(i)->name, json_array_get(json_object_get(all, "oneOf"), i)) ==
		      0);
	json_decref(all);
	buf_free(&text);
	return by_name;
}

static json_t *actions_of(const struct routes *routes, const struct kind *k)
{
	json_t *actions = json_array();
	size_t n = strlen(k->name);

	for (const struct route *r = routes->v; r < routes->v + routes->n; r++) {
		const char *method = member_text(r->method, "name");

		if (r->type != ROUTE_ACTION || strncmp(method, k->name, n) != 0 || method[n] != '.')
			continue;
		CHECK(json_array_append_new(actions,
					    json_pack("{ss sO ss ss ss sO}", "name", method + n + 1, "projects",
						      json_object_get(r->method, "projects"), "verb",
						      member_text(r->method, "verb"), "role", route_role(routes, r),
						      "description", route_summary(r), "parameters",
						      json_object_get(r->method, "parameters"))) == 0);
	}
	return actions;
}

static json_t *columns_of(const struct kind *k)
{
	json_t *columns = json_array();

	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->is_column)
			CHECK(json_array_append_new(columns, json_string(f->name)) == 0);
	return columns;
}

#define SET_FIELD(field, value) \
	CHECK(json_object_set_new(fields, field, json_loads(value, JSON_DECODE_ANY, nullptr)) == 0);

static json_t *describe_presets(void)
{
	json_t *fields = json_object();

	PRESET_WINDOWS_FIELDS(SET_FIELD)
	return json_pack("{ss si s{ss} s{ss ss si so}}", "memory", PRESET_MEMORY, "disk_gib", PRESET_DISK_GIB,
			 "installer", "memory", PRESET_INSTALLER_MEMORY, "windows", "vcpus", PRESET_WINDOWS_VCPUS,
			 "memory", PRESET_WINDOWS_MEMORY, "disk_gib", PRESET_WINDOWS_DISK_GIB, "fields", fields);
}

json_t *schema_document(const struct routes *routes)
{
	const json_t *roles = json_object_get(routes->description, "kinds");
	json_t *schemas = schema_of_kinds(), *kinds = json_array();
	const struct kind *k;

	for (size_t i = 0; (k = kind_at(i)); i++) {
		char plural[NAME_BYTES_MAX];

		routes_plural(k->name, plural);
		CHECK(json_array_append_new(kinds,
					    json_pack("{ss ss ss so sO? so sO}", "kind", k->name, "path", plural,
						      "description", k->help, "columns", columns_of(k), "roles",
						      json_object_get(roles, k->name), "actions", actions_of(routes, k),
						      "schema", json_object_get(schemas, k->name))) == 0);
	}
	json_decref(schemas);
	return json_pack("{so so}", "kinds", kinds, "presets", describe_presets());
}
