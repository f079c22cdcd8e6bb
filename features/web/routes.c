/* SPDX-License-Identifier: Apache-2.0
 * The route table. */
#include "features/web/routes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAME_SEGMENT "{name}"

/* Routes that are more than a call of their method. One whose method kedged lacks is left out. */
static const struct {
	enum http_method verb;
	enum route_type type;
	const char *path, *method, *summary;
} fixed[] = {
	{HTTP_GET, ROUTE_HEALTH, "/healthz", NULL, "Check that kedged responds"},
	{HTTP_GET, ROUTE_READY, "/readyz", NULL, "Check that this node holds a lease from a quorum"},
	{HTTP_GET, ROUTE_METRICS, "/metrics", "metrics", "Read the metrics in the Prometheus text format"},
	{HTTP_GET, ROUTE_SESSION, "/v1/session", NULL, "Identify the caller"},
	{HTTP_POST, ROUTE_LOGIN, "/v1/session", NULL, "Log in with a password, a one-time code or OpenID Connect"},
	{HTTP_GET, ROUTE_LOGIN_STEP, "/v1/session/providers", NULL, "List the identity providers for logins"},
	{HTTP_POST, ROUTE_LOGIN_STEP, "/v1/session/authorize", NULL, "Begin a login by authorization code"},
	{HTTP_POST, ROUTE_LOGIN_STEP, "/v1/session/certificate", NULL, "Obtain a certificate, as kedge login does"},
	{HTTP_POST, ROUTE_LOGIN_STEP, "/v1/session/totp", NULL, "Generate a key for a directory user who enrols"},
	{HTTP_DELETE, ROUTE_LOGOUT, "/v1/session", NULL, "Log out"},
	{HTTP_GET, ROUTE_SCHEMA, "/v1/schema", NULL, "Describe the resource kinds"},
	{HTTP_GET, ROUTE_OPENAPI, "/v1/openapi.json", NULL, "Describe this API"},
	{HTTP_GET, ROUTE_EVENTS, "/v1/events", "events", "Read the event log, or follow it as server-sent events"},
	{HTTP_GET, ROUTE_SUPPORT, "/v1/support-bundle", "status", "Download a support bundle"},
	{HTTP_GET, ROUTE_WATCH, "/v1/watch", "status", "Follow the status and new events on a WebSocket"},
	{HTTP_POST, ROUTE_APPLY, "/v1/apply", "resource.apply", "Create or update several resources atomically"},
	{HTTP_POST, ROUTE_COMPOSE, "/v1/compose", "resource.apply", "Convert a Compose file into documents"},
	{HTTP_PUT, ROUTE_UPLOAD, "/v1/images/{name}", "upload.end", "Upload a raw or qcow2 image"},
	{HTTP_POST, ROUTE_UPLOAD, "/v1/files", "upload.end", "Upload a kernel, an initrd, or a file to convert"},
	{HTTP_GET, ROUTE_CONSOLE, "/v1/vms/{name}/console", "vm.console", "Open the serial console on a WebSocket"},
	{HTTP_GET, ROUTE_SCREEN, "/v1/vms/{name}/screen", "vm.screen", "Open the screen as RFB on a WebSocket"},
};

static const struct {
	enum http_method verb;
	enum route_type type;
	const char *suffix, *method, *summary;
} generic[] = {
	{HTTP_GET, ROUTE_LIST, "", "resource.list", "List the resources of this kind"},
	{HTTP_POST, ROUTE_CREATE, "", "resource.apply", "Create a resource"},
	{HTTP_GET, ROUTE_GET, "/" NAME_SEGMENT, "resource.get", "Read a resource"},
	{HTTP_PUT, ROUTE_REPLACE, "/" NAME_SEGMENT, "resource.apply", "Create or update a resource"},
	{HTTP_DELETE, ROUTE_DELETE, "/" NAME_SEGMENT, "delete", "Delete a resource"},
};

/* Objects that have methods but no documents. */
static const char *const collections[] = {"node", "image", "job"};

const char *member_text(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

static const json_t *find_named(const json_t *array, const char *name)
{
	for (size_t i = 0; name && i < json_array_size(array); i++)
		if (strcmp(member_text(json_array_get(array, i), "name"), name) == 0)
			return json_array_get(array, i);
	return NULL;
}

const json_t *method_param(const json_t *method, const char *name)
{
	return find_named(json_object_get(method, "parameters"), name);
}

const char *method_name_key(const json_t *method)
{
	if (method_param(method, "name"))
		return "name";
	return strcmp(member_text(method, "kind"), "node") == 0 && method_param(method, "node") ? "node" : NULL;
}

bool method_is_change(const json_t *method)
{
	return method_param(method, "session") != NULL;
}

bool param_is_implicit(const json_t *param)
{
	return strcmp(member_text(param, "name"), "session") == 0 || strcmp(member_text(param, "name"), "num") == 0;
}

const char *http_method_name(enum http_method verb)
{
	static const char *const names[] = {"GET", "POST", "PUT", "DELETE", ""};

	return names[verb];
}

void routes_plural(const char *noun, char ret[NAME_BYTES_MAX])
{
	size_t n = strlen(noun);
	bool is_ies = n > 1 && noun[n - 1] == 'y' && !strchr("aeiou", noun[n - 2]);

	(void)snprintf(ret, NAME_BYTES_MAX, "%.*s%s", (int)(n - is_ies), noun,
		       is_ies                        ? "ies"
		       : n > 0 && noun[n - 1] == 's' ? "es"
						     : "s");
}

/* ---- building ---- */

static const json_t *all_methods(const struct routes *routes)
{
	return json_object_get(json_object_get(routes->description, "api"), "methods");
}

static struct route *add(struct routes *routes, enum http_method verb, enum route_type type, const json_t *method)
{
	routes->v = xrealloc(routes->v, (routes->n + 1) * sizeof *routes->v);
	routes->v[routes->n] = (struct route){.verb = verb, .type = type, .method = method};
	return &routes->v[routes->n++];
}

static void add_kind(struct routes *routes, const struct kind *k)
{
	char plural[NAME_BYTES_MAX];

	routes_plural(k->name, plural);
	for (size_t i = 0; i < ARRAY_LEN(generic); i++) {
		struct route *r = add(routes, generic[i].verb, generic[i].type,
				      find_named(all_methods(routes), generic[i].method));

		(void)snprintf(r->path, sizeof r->path, "/v1/%s%s", plural, generic[i].suffix);
		r->summary = generic[i].summary;
		r->kind = k;
	}
}

static bool is_collection(const char *noun)
{
	for (size_t i = 0; i < ARRAY_LEN(collections); i++)
		if (strcmp(collections[i], noun) == 0)
			return true;
	return false;
}

static bool has_binary_param(const json_t *method)
{
	const json_t *params = json_object_get(method, "parameters");

	for (size_t i = 0; i < json_array_size(params); i++)
		if (strcmp(member_text(json_array_get(params, i), "type"), "binary") == 0)
			return true;
	return false;
}

/* NOUN.list, NOUN.show and NOUN.rm form a collection, unless the noun is a kind. Other methods are actions. */
static void add_object_route(struct routes *routes, const json_t *method, const char *noun, const char *action)
{
	bool is_list = strcmp(action, "list") == 0, is_show = strcmp(action, "show") == 0;
	bool is_read = strcmp(member_text(method, "verb"), "read") == 0;
	char plural[NAME_BYTES_MAX];
	struct route *r;

	routes_plural(noun, plural);
	if (is_list || is_show || strcmp(action, "rm") == 0 || strcmp(action, "remove") == 0) {
		if (!is_collection(noun))
			return;
		r = add(routes, is_read ? HTTP_GET : HTTP_DELETE, ROUTE_CALL, method);
		(void)snprintf(r->path, sizeof r->path, "/v1/%s%s", plural, is_list ? "" : "/" NAME_SEGMENT);
	} else if (method_name_key(method) && !has_binary_param(method)) {
		r = add(routes, is_read ? HTTP_GET : HTTP_POST, ROUTE_ACTION, method);
		(void)snprintf(r->path, sizeof r->path, "/v1/%s/" NAME_SEGMENT "/%.32s", plural, action);
	}
}

/* Uploads and login links belong to a control connection. */
static bool is_offered(const json_t *method)
{
	const char *name = member_text(method, "name");

	return !json_is_true(json_object_get(method, "internal")) && strncmp(name, "upload.", strlen("upload.")) != 0 &&
	       strcmp(name, "user.link") != 0;
}

static void add_dry_run(struct routes *routes, const json_t *method)
{
	json_t *copy = json_deep_copy(method);
	struct route *r = add(routes, HTTP_POST, ROUTE_CALL, copy);

	CHECK(json_object_set_new(copy, "name", json_sprintf("dry_run.%s", member_text(method, "name"))) == 0);
	CHECK(json_object_set_new(copy, "result", json_string("DryRun")) == 0);
	CHECK(json_array_append_new(routes->dry_runs, copy) == 0);
	(void)snprintf(r->path, sizeof r->path, "/v1/rpc/%s", member_text(copy, "name"));
	r->summary = "Check the request and list its effects, without changing anything";
}

static void add_own_route(struct routes *routes, const json_t *method)
{
	const char *route = member_text(method, "route"), *path = strchr(route, '/');

	for (enum http_method verb = HTTP_GET; path && verb < HTTP_OTHER; verb++)
		if (strncmp(route, http_method_name(verb), strlen(http_method_name(verb))) == 0)
			(void)snprintf(add(routes, verb, ROUTE_CALL, method)->path, ROUTE_PATH_BYTES_MAX, "%s", path);
}

static void add_method(struct routes *routes, const json_t *method)
{
	const char *name = member_text(method, "name"), *dot = strchr(name, '.');
	struct route *r = add(routes, HTTP_POST, ROUTE_CALL, method);
	char noun[NAME_BYTES_MAX];

	(void)snprintf(r->path, sizeof r->path, "/v1/rpc/%s", name);
	(void)snprintf(noun, sizeof noun, "%.*s", (int)strcspn(name, "."), name);
	if (dot && (kind_named(noun) || is_collection(noun)))
		add_object_route(routes, method, noun, dot + 1);
	if (json_is_true(json_object_get(method, "dry_run")))
		add_dry_run(routes, method);
}

void routes_build(json_t *description, struct routes *ret)
{
	*ret = (struct routes){.description = description, .dry_runs = json_array()};
	for (size_t i = 0; i < ARRAY_LEN(fixed); i++) {
		const json_t *method = find_named(all_methods(ret), fixed[i].method);
		struct route *r;

		if (fixed[i].method && !method)
			continue;
		r = add(ret, fixed[i].verb, fixed[i].type, method);
		(void)snprintf(r->path, sizeof r->path, "%s", fixed[i].path);
		r->summary = fixed[i].summary;
	}
	for (size_t i = 0; i < json_array_size(all_methods(ret)); i++)
		add_own_route(ret, json_array_get(all_methods(ret), i));
	for (size_t i = 0; kind_at(i); i++)
		add_kind(ret, kind_at(i));
	for (size_t i = 0; i < json_array_size(all_methods(ret)); i++)
		if (is_offered(json_array_get(all_methods(ret), i)))
			add_method(ret, json_array_get(all_methods(ret), i));
}

void routes_free(struct routes *routes)
{
	json_decref(routes->description);
	json_decref(routes->dry_runs);
	free(routes->v);
	*routes = (struct routes){0};
}

/* ---- reading ---- */

static bool matches(const char *template, const char *path, char ret_name[NAME_BYTES_MAX])
{
	size_t prefix = strcspn(template, "{"), n;

	ret_name[0] = '\0';
	if (!template[prefix])
		return strcmp(template, path) == 0;
	if (strncmp(template, path, prefix) != 0)
		return false;
	n = strcspn(path + prefix, "/");
	if (n >= NAME_BYTES_MAX || strcmp(template + prefix + strlen(NAME_SEGMENT), path + prefix + n) != 0)
		return false;
	memcpy(ret_name, path + prefix, n);
	ret_name[n] = '\0';
	return name_is_valid(ret_name);
}

const struct route *routes_find(const struct routes *routes, enum http_method verb, const char *path,
				char ret_name[NAME_BYTES_MAX], unsigned *ret_allowed)
{
	*ret_allowed = 0;
	for (const struct route *r = routes->v; r < routes->v + routes->n; r++) {
		if (!matches(r->path, path, ret_name))
			continue;
		if (r->verb == verb)
			return r;
		*ret_allowed |= 1U << r->verb;
	}
	return NULL;
}

bool route_is_public(const struct route *route)
{
	return route->type >= ROUTE_LOGIN;
}

bool route_is_websocket(const struct route *route)
{
	return route->type == ROUTE_WATCH || route->type == ROUTE_CONSOLE || route->type == ROUTE_SCREEN;
}

bool route_is_relayable(const struct route *route)
{
	const json_t *own = method_param(route->method, "site");

	return route->method && route->type != ROUTE_UPLOAD && route->type != ROUTE_WATCH &&
	       !(own && route_has_query(route, own));
}

const char *route_role(const struct routes *routes, const struct route *route)
{
	const json_t *kinds = json_object_get(routes->description, "kinds");

	if (route->kind)
		return member_text(json_object_get(kinds, route->kind->name),
				   route->verb == HTTP_GET ? "read" : "write");
	return route->method ? member_text(route->method, "role") : "viewer";
}

const char *route_summary(const struct route *route)
{
	return route->summary ? route->summary : member_text(route->method, "summary");
}

static bool is_scalar(const json_t *param)
{
	const char *type = member_text(param, "type");

	return strcmp(type, "string") == 0 || strcmp(type, "integer") == 0 || strcmp(type, "boolean") == 0;
}

static bool is_upload_query(const char *name, bool is_image)
{
	return strcmp(name, "digest") == 0 ||
	       (is_image && (strcmp(name, "copies") == 0 || strcmp(name, "project") == 0));
}

bool route_has_query(const struct route *route, const json_t *param)
{
	const char *name = member_text(param, "name");
	const char *key = strchr(route->path, '{') ? method_name_key(route->method) : NULL;

	if (route_is_websocket(route) || param_is_implicit(param) || (key && strcmp(key, name) == 0))
		return false;
	if (route->type == ROUTE_UPLOAD)
		return is_upload_query(name, key != NULL);
	if (route->type == ROUTE_CALL || route->type == ROUTE_ACTION) {
		if (route->verb == HTTP_POST) /* secrets do not belong in URLs */
			return false;
	} else if (route->type != ROUTE_EVENTS && (strcmp(name, "kind") == 0 || strcmp(name, "revision") == 0)) {
		return false;
	}
	return is_scalar(param);
}
