/* SPDX-License-Identifier: Apache-2.0
 * The OpenAPI document, generated from the route table. It is of version 3.0, which more tools read than 3.1. */
#include "features/web/routes.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define JSON "application/json"
#define YAML "application/yaml"

/* Single quotes stand for double quotes. */
static const char fixed_schemas[] =
	"{'Error': {'type': 'object', 'required': ['error'], 'properties': {'error': {'type': 'object',"
	"  'required': ['code', 'symbol', 'text'], 'properties': {'code': {'type': 'integer'},"
	"  'symbol': {'type': 'string'}, 'text': {'type': 'string'}, 'detail': {'type': ['string', 'null']},"
	"  'field': {'type': ['string', 'null']}, 'line': {'type': 'integer'}, 'cause': {'type': 'string'},"
	"  'remedy': {'type': 'object', 'required': ['method', 'params'], 'properties':"
	"  {'method': {'type': ['string', 'null']}, 'params': {'type': 'object'}}}}}}},"
	" 'Result': {'type': 'object', 'description': 'An empty result'},"
	" 'Login': {'type': 'object', 'description': 'User, password and totp; code; provider and id_token; or ticket, "
	"state,"
	" iss and authorization_code', 'properties':"
	"  {'user': {'type': 'string'}, 'password': {'type': 'string', 'writeOnly': true}, 'code': {'type': 'string'},"
	"  'totp': {'type': 'string', 'writeOnly': true}, 'secret': {'type': 'string', 'writeOnly': true},"
	"  'provider': {'type': 'string'}, 'id_token': {'type': 'string'}, 'ticket': {'type': 'string'},"
	"  'state': {'type': 'string'}, 'iss': {'type': 'string'}, 'authorization_code': {'type': 'string'}}},"
	" 'Authorize': {'type': 'object', 'required': ['provider', 'redirect_uri'], 'properties':"
	"  {'provider': {'type': 'string'}, 'redirect_uri': {'type': 'string'},"
	"  'reauthenticate': {'type': 'boolean'}}},"
	" 'Totp': {'type': 'object', 'required': ['user'], 'properties': {'user': {'type': 'string'}}},"
	" 'Certificate': {'type': 'object', 'properties': {'provider': {'type': 'string'},"
	"  'request': {'type': 'string'}, 'expires_sec': {'type': 'integer'}, 'device_code': {'type': 'string'},"
	"  'totp': {'type': 'string', 'writeOnly': true}, 'secret': {'type': 'string', 'writeOnly': true},"
	"  'user': {'type': 'string'}, 'password': {'type': 'string', 'writeOnly': true}}},"
	" 'Session': {'type': 'object', 'required': ['user', 'role'], 'properties': {'user': {'type': 'string'},"
	"  'role': {'type': 'string', 'enum': ['viewer', 'auditor', 'operator', 'admin']},"
	"  'auditor': {'type': 'boolean'}, 'cluster': {'type': 'string'}, 'node': "
	"{'type': "
	"'string'},"
	"  'totp': {'type': 'string', 'enum': ['on', 'off', 'required']}, 'idle_timeout_sec': {'type': 'integer'},"
	"  'must_change_password': {'type': 'boolean'}, 'password_rule': {'type': 'string'},"
	"  'logout_url': {'type': 'string'}, 'expires': {'type': 'string', 'format': 'date-time'}}}}";

static void set(json_t *object, const char *key, json_t *value)
{
	CHECK(json_object_set_new(object, key, value) == 0);
}

static void append(json_t *array, json_t *value)
{
	CHECK(json_array_append_new(array, value) == 0);
}

/* Append @text in camel case: "web-server" becomes "WebServer". */
static void append_camel(struct buf *b, const char *text)
{
	for (const char *c = text; *c; c++)
		if (isalnum((unsigned char)*c))
			buf_printf(b, "%c",
				   c == text || !isalnum((unsigned char)c[-1]) ? toupper((unsigned char)*c) : *c);
}

static json_t *camel(const char *prefix, const char *text, const char *suffix)
{
	struct buf b = {0};
	json_t *string;

	buf_printf(&b, "%s", prefix);
	append_camel(&b, text);
	buf_printf(&b, "%s", suffix);
	string = json_stringn((const char *)b.data, b.len);
	buf_free(&b);
	return string;
}

static json_t *reference(const char *name, const char *suffix)
{
	return json_pack("{so}", "$ref", camel("#/components/schemas/", name, suffix));
}

static json_t *typed(const char *type)
{
	return json_pack("{ss}", "type", type);
}

static json_t *array_of(json_t *items)
{
	return json_pack("{ss so}", "type", "array", "items", items);
}

/* ---- components ---- */

/* OpenAPI 3.0 has neither a list of types, nor const, nor propertyNames. */
static void restrict_dialect(json_t *schema)
{
	json_t *types = json_object_get(schema, "type");
	const char *second = json_string_value(json_array_get(types, 1));

	for (size_t i = 0; i < json_array_size(schema); i++)
		restrict_dialect(json_array_get(schema, i));
	for (void *it = json_object_iter(schema); it; it = json_object_iter_next(schema, it))
		restrict_dialect(json_object_iter_value(it));
	if (second && strcmp(second, "null") == 0) {
		set(schema, "nullable", json_true());
		set(schema, "type", json_incref(json_array_get(types, 0)));
	} else if (second) {
		set(schema, "anyOf", json_pack("[{sO} {ss}]", "type", json_array_get(types, 0), "type", second));
		(void)json_object_del(schema, "type");
	}
	if (json_is_string(json_object_get(schema, "const"))) {
		set(schema, "type", json_string("string"));
		set(schema, "enum", json_pack("[O]", json_object_get(schema, "const")));
		(void)json_object_del(schema, "const");
	}
	if (json_is_array(json_object_get(schema, "required")) &&
	    json_array_size(json_object_get(schema, "required")) == 0)
		(void)json_object_del(schema, "required");
	(void)json_object_del(schema, "propertyNames");
}

/* Generated clients send each `default`, which would override the server's choice and the existing value. */
static void withhold_defaults(json_t *schema)
{
	if (json_is_string(json_object_get(schema, "description")) && json_object_get(schema, "default")) {
		set(schema, "x-kedge-default", json_incref(json_object_get(schema, "default")));
		(void)json_object_del(schema, "default");
	}
	for (size_t i = 0; i < json_array_size(schema); i++)
		withhold_defaults(json_array_get(schema, i));
	for (void *it = json_object_iter(schema); it; it = json_object_iter_next(schema, it))
		withhold_defaults(json_object_iter_value(it));
}

static void set_component(json_t *schemas, const struct kind *k, const char *suffix, json_t *schema)
{
	json_t *name = camel("", k->name, suffix);

	if (json_object_get(schemas, json_string_value(name)))
		check_failed(__FILE__, __LINE__, json_string_value(name)); /* a result has this name */
	set(schemas, json_string_value(name), schema);
	json_decref(name);
}

/* A copy of the schema @generic, in which @key has the schema @value. */
static json_t *narrowed(const json_t *generic, const char *key, json_t *value)
{
	json_t *copy = json_deep_copy(generic);

	set(json_object_get(copy, "properties"), key, value);
	return copy;
}

/* A response has a placeholder for it, which `writeOnly` would forbid. */
static void describe_secret(const struct field *f, json_t *schema)
{
	(void)json_object_del(schema, "writeOnly");
	set(schema, "format", json_string("password"));
	set(schema, "description",
	    json_sprintf("%s; it is read as " VALUE_KEPT ", which leaves it unchanged", f->help));
}

static void add_kind_schemas(json_t *schemas, const struct kind *k, json_t *spec)
{
	json_t *resource = narrowed(json_object_get(schemas, "Resource"), "spec", reference(k->name, "Spec"));
	json_t *status = camel("", k->name, "Status");

	if (json_object_get(schemas, json_string_value(status)))
		set(json_object_get(resource, "properties"), "status", reference(k->name, "Status"));
	json_decref(status);
	for (const struct field *f = k->fields; f < k->fields + k->n; f++)
		if (f->is_secret)
			describe_secret(f, json_object_get(json_object_get(spec, "properties"), f->name));
	withhold_defaults(spec);
	set(spec, "description", json_string(k->help));
	(void)json_object_del(spec, "title"); /* generators would name the class after it */
	set_component(schemas, k, "Spec", json_incref(spec));
	set_component(schemas, k, "", resource);
	set_component(
		schemas, k, "List",
		narrowed(json_object_get(schemas, "ResourceList"), "resources", array_of(reference(k->name, ""))));
}

static json_t *components(const struct routes *routes)
{
	json_t *specs = schema_of_kinds(), *schemas;
	char text[sizeof fixed_schemas];

	memcpy(text, fixed_schemas, sizeof text);
	for (char *quote = text; (quote = strchr(quote, '\''));)
		*quote = '"';
	schemas = json_loads(text, 0, NULL);
	results_add_schemas(routes, schemas);
	for (size_t i = 0; kind_at(i); i++)
		add_kind_schemas(schemas, kind_at(i), json_object_get(specs, kind_at(i)->name));
	json_decref(specs);
	restrict_dialect(schemas);
	return json_pack("{so s{s{ss ss} s{ss ss ss ss}}}", "schemas", schemas, "securitySchemes", "token", "type",
			 "http", "scheme", "bearer", "session", "type", "apiKey", "in", "cookie", "name",
			 member_text(routes->description, "cookie"), "description",
			 "Requests other than GET also need the header X-Kedge-CSRF: 1");
}

/* ---- requests ---- */

static json_t *param_schema(const json_t *param)
{
	const char *type = member_text(param, "type");

	if (strcmp(type, "binary") == 0)
		return json_pack("{ss ss}", "type", "string", "format", "byte");
	if (strcmp(type, "integer") == 0)
		return json_pack("{ss si}", "type", type, "minimum", 0);
	return strcmp(type, "array") == 0 ? array_of(json_object()) : typed(type);
}

/* With these, the result of `status` would lack its required keys. */
static bool is_hidden(const json_t *param)
{
	return strcmp(member_text(param, "name"), "level_only") == 0 ||
	       strcmp(member_text(param, "name"), "brief") == 0;
}

static json_t *parameter(const char *name, const char *in, bool is_required, const char *description, json_t *schema)
{
	return json_pack("{ss ss sb ss so}", "name", name, "in", in, "required", is_required, "description",
			 description, "schema", schema);
}

static json_t *header(const char *name, const char *description)
{
	return parameter(name, "header", false, description, typed("string"));
}

static json_t *parameters(const struct route *r)
{
	const json_t *params = json_object_get(r->method, "parameters");
	json_t *list = json_array();

	if (strchr(r->path, '{'))
		append(list, parameter("name", "path", true, "the object's name", typed("string")));
	for (size_t i = 0; i < json_array_size(params); i++) {
		const json_t *p = json_array_get(params, i);
		bool is_required = r->type != ROUTE_UPLOAD && json_is_true(json_object_get(p, "required"));

		if (route_has_query(r, p) && !is_hidden(p))
			append(list, parameter(member_text(p, "name"), "query", is_required,
					       member_text(p, "description"), param_schema(p)));
	}
	if (route_is_relayable(r))
		append(list, parameter("site", "query", false, "on a hub: the site to ask", typed("string")));
	if (r->type == ROUTE_REPLACE || r->type == ROUTE_DELETE)
		append(list, header("If-Match", "fail with 412 unless the resource has this ETag"));
	if (r->type == ROUTE_REPLACE)
		append(list, header("If-None-Match", "*: fail with 412 if the resource exists"));
	if (r->type == ROUTE_EVENTS)
		append(list, header("Last-Event-ID", "resume the stream after this event"));
	if (method_is_change(r->method))
		append(list, header("Idempotency-Key", "repetitions of the request with this key are applied once"));
	return list;
}

static json_t *params_schema(const struct route *r)
{
	const char *key = strchr(r->path, '{') ? method_name_key(r->method) : "";
	const json_t *params = json_object_get(r->method, "parameters");
	json_t *properties = json_object(), *required = json_array(), *schema;

	for (size_t i = 0; i < json_array_size(params); i++) {
		const json_t *p = json_array_get(params, i);
		const char *name = member_text(p, "name");

		if (param_is_implicit(p) || is_hidden(p) || strcmp(name, key) == 0)
			continue;
		set(properties, name, param_schema(p));
		set(json_object_get(properties, name), "description", json_string(member_text(p, "description")));
		if (json_is_true(json_object_get(p, "required")))
			append(required, json_string(name));
	}
	schema = json_pack("{ss so so}", "type", "object", "properties", properties, "required", required);
	restrict_dialect(schema);
	return schema;
}

static json_t *content(const char *type, json_t *schema)
{
	return json_pack("{s{so}}", type, "schema", schema);
}

static json_t *with_text(json_t *content_map, const char *type)
{
	set(content_map, type, json_pack("{so}", "schema", typed("string")));
	return content_map;
}

/* NULL: the route takes none. */
static json_t *request_content(const struct route *r)
{
	if (r->verb != HTTP_POST && r->verb != HTTP_PUT)
		return NULL;
	if (r->type == ROUTE_UPLOAD)
		return content("application/octet-stream", json_pack("{ss ss}", "type", "string", "format", "binary"));
	if (r->type == ROUTE_COMPOSE)
		return content(JSON, json_pack("{ss s{so so so so} s[s]}", "type", "object", "properties", "file",
					       typed("string"), "variables", typed("string"), "name", typed("string"),
					       "address", typed("string"), "required", "file"));
	if (r->type == ROUTE_LOGIN)
		return content(JSON, reference("Login", ""));
	if (r->type == ROUTE_LOGIN_STEP)
		return content(JSON, reference(strrchr(r->path, '/') + 1, ""));
	if (r->kind)
		return with_text(content(JSON, reference(r->kind->name, "Spec")), YAML);
	return r->type == ROUTE_APPLY ? with_text(content(JSON, params_schema(r)), YAML)
				      : content(JSON, params_schema(r));
}

/* ---- responses ---- */

static json_t *response_content(const struct route *r)
{
	const char *result = member_text(r->method, "result");

	switch (r->type) {
	case ROUTE_LIST:
		return content(JSON, reference(r->kind->name, "List"));
	case ROUTE_GET:
		return with_text(content(JSON, reference(r->kind->name, "")), YAML);
	case ROUTE_COMPOSE: /* its method only determines the role */
		return content(JSON, reference("Result", ""));
	case ROUTE_EVENTS:
		return with_text(content(JSON, reference("Events", "")), "text/event-stream");
	case ROUTE_METRICS:
		return content("text/plain", typed("string"));
	case ROUTE_SUPPORT:
		return content("application/gzip", typed("string"));
	case ROUTE_SESSION:
	case ROUTE_LOGIN:
		return content(JSON, reference("Session", ""));
	default:
		return content(JSON, reference(result[0] ? result : "Result", ""));
	}
}

static json_t *response(const char *description, json_t *content_map)
{
	return json_pack("{ss so*}", "description", description, "content", content_map);
}

static json_t *responses(const struct route *r)
{
	json_t *all = json_object();

	if (route_is_websocket(r))
		set(all, "101", response("A WebSocket; it closes with 4000 plus the HTTP status of an error", NULL));
	else if (r->type != ROUTE_UPLOAD)
		set(all, "200", response(r->type == ROUTE_CREATE ? "A dry run" : "Success", response_content(r)));
	if (r->type == ROUTE_CREATE || r->type == ROUTE_REPLACE || r->type == ROUTE_UPLOAD)
		set(all, "201", response("Created", response_content(r)));
	if (r->type == ROUTE_GET)
		set(json_object_get(all, "200"), "headers",
		    json_pack("{s{ss so}}", "ETag", "description", "the revision of the spec", "schema",
			      typed("string")));
	set(all, "default", response("An error", content(JSON, reference("Error", ""))));
	return all;
}

static void lower_verb(const struct route *r, char ret[8])
{
	const char *name = http_method_name(r->verb);

	for (size_t i = 0; i <= strlen(name); i++)
		ret[i] = (char)tolower((unsigned char)name[i]);
}

static json_t *operation(const struct routes *routes, const struct route *r, const char *verb)
{
	const char *path = strncmp(r->path, "/v1/", 4) == 0 ? r->path + 4 : r->path + 1;
	json_t *body = request_content(r);
	json_t *op = json_pack("{so s[s#] ss so so}", "operationId", camel(verb, path, ""), "tags", path,
			       (int)strcspn(path, "/."), "summary", route_summary(r), "parameters", parameters(r),
			       "responses", responses(r));

	if (body)
		set(op, "requestBody",
		    json_pack("{sb so}", "required", r->type != ROUTE_CALL && r->type != ROUTE_ACTION, "content",
			      body));
	if (route_is_public(r))
		set(op, "security", json_array());
	else
		set(op, "x-kedge-role", json_string(route_role(routes, r)));
	if (r->method)
		set(op, "x-kedge-method", json_string(member_text(r->method, "name")));
	return op;
}

json_t *openapi_document(const struct routes *routes)
{
	json_t *paths = json_object();

	for (const struct route *r = routes->v; r < routes->v + routes->n; r++) {
		char verb[8];

		lower_verb(r, verb);
		if (!json_object_get(paths, r->path))
			set(paths, r->path, json_object());
		set(json_object_get(paths, r->path), verb, operation(routes, r, verb));
	}
	return json_pack("{ss s{ss ss ss} s[{s[]} {s[]}] so so}", "openapi", "3.0.3", "info", "title", "Kedge",
			 "version", version_own(), "description",
			 "A client certificate from kedge cert issue also authenticates.", "security", "token",
			 "session", "paths", paths, "components", components(routes));
}
