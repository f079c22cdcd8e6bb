/* SPDX-License-Identifier: Apache-2.0
 * The route table, generated from kedged's methods and the registered kinds. Dispatch, /v1/schema and the OpenAPI
 * document all read it, so they cannot disagree. */
#ifndef KEDGE_WEB_ROUTES_H
#define KEDGE_WEB_ROUTES_H

#include "proto/resource/resource.h"

#include <jansson.h>

#define ROUTE_PATH_BYTES_MAX 160

enum http_method { HTTP_GET, HTTP_POST, HTTP_PUT, HTTP_DELETE, HTTP_OTHER };

enum route_type {
	ROUTE_CALL,   /* one method; parameters come from the path, the query and a JSON body */
	ROUTE_ACTION, /* the same, for one object */
	ROUTE_LIST,
	ROUTE_GET,
	ROUTE_CREATE,
	ROUTE_REPLACE,
	ROUTE_DELETE,
	ROUTE_APPLY,
	ROUTE_EVENTS,
	ROUTE_METRICS,
	ROUTE_SUPPORT,
	ROUTE_COMPOSE,
	ROUTE_UPLOAD,
	ROUTE_WATCH,
	ROUTE_CONSOLE,
	ROUTE_SCREEN,
	ROUTE_SCHEMA,
	ROUTE_OPENAPI,
	ROUTE_SESSION,
	ROUTE_LOGOUT,
	ROUTE_LOGIN,      /* this one and the following need no credential */
	ROUTE_LOGIN_STEP, /* prepares a login; kedged gets the last segment of the path as the method */
	ROUTE_HEALTH,
	ROUTE_READY,
	ROUTE_TYPES,
};

struct route {
	enum http_method verb;
	char path[ROUTE_PATH_BYTES_MAX]; /* one segment may be {name} */
	enum route_type type;
	const char *summary;     /* NULL: the method's */
	const json_t *method;    /* as in api.describe; NULL: none */
	const struct kind *kind; /* NULL: not one of a kind's generic routes */
};

struct routes {
	json_t *description; /* as in struct web_setup */
	json_t *dry_runs;    /* the methods of their routes, which api.describe does not list */
	struct route *v;
	size_t n;
};

/* Takes over @description. */
void routes_build(json_t *description, struct routes *ret);
void routes_free(struct routes *routes);

/* NULL: no route. @ret_allowed has a bit for each verb that the path supports. */
const struct route *routes_find(const struct routes *routes, enum http_method verb, const char *path,
				char ret_name[NAME_BYTES_MAX], unsigned *ret_allowed);

bool route_is_public(const struct route *route);
bool route_is_websocket(const struct route *route);
/* Can the query parameter `site` send it to a site of the fleet? */
bool route_is_relayable(const struct route *route);
/* The weakest role that kedged accepts, for documentation. */
const char *route_role(const struct routes *routes, const struct route *route);
const char *route_summary(const struct route *route);
/* May the query of @route have the method's parameter @param? */
bool route_has_query(const struct route *route, const json_t *param);

const char *http_method_name(enum http_method verb);
/* The path segment of a collection: "vms" for "vm". */
void routes_plural(const char *noun, char ret[NAME_BYTES_MAX]);

/* A string member, or "". */
const char *member_text(const json_t *object, const char *key);
/* NULL: the method has no such parameter. */
const json_t *method_param(const json_t *method, const char *name);
/* The parameter that {name} stands for, or NULL. */
const char *method_name_key(const json_t *method);
bool method_is_change(const json_t *method);
/* The server supplies these. */
bool param_is_implicit(const json_t *param);

/* schema.c: the JSON Schema of each kind, by name, and the document /v1/schema. */
json_t *schema_of_kinds(void);
json_t *schema_document(const struct routes *routes);

/* openapi_results.c: add the schema of each result to @schemas. */
void results_add_schemas(const struct routes *routes, json_t *schemas);

/* openapi.c */
json_t *openapi_document(const struct routes *routes);

#endif
