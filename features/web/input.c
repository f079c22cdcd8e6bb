/* SPDX-License-Identifier: Apache-2.0
 * From HTTP to the parameters of a method. */
#include "features/web/input.h"

#include "base/codec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DEPTH_MAX (UNPACK_DEPTH_MAX - 3) /* the request's envelope takes the rest */

bool input_number(const char *text, uint64_t *ret)
{
	size_t n = strspn(text, "0123456789");

	if (n == 0 || n > 18 || text[n])
		return false;
	*ret = strtoull(text, NULL, 10);
	return true;
}

bool input_cookie(const char *header, const char *name, struct buf *ret)
{
	size_t n = strlen(name);

	for (const char *at = header; *at; at += strcspn(at, ";")) {
		at += strspn(at, "; ");
		if (strncmp(at, name, n) == 0 && at[n] == '=') {
			buf_append(ret, at + n + 1, strcspn(at + n + 1, "; "));
			return true;
		}
	}
	return false;
}

json_t *input_from_msgpack(const struct msgpack_object *o)
{
	struct buf text = {0};
	json_t *value;

	unpack_json(o, -1, &text);
	value = json_loadb((const char *)text.data, text.len, JSON_REJECT_DUPLICATES, NULL);
	buf_free(&text);
	return value;
}

static bool has_type(const json_t *param, const char *type)
{
	return strcmp(member_text(param, "type"), type) == 0;
}

static int wrong_type(const json_t *param, struct err *e)
{
	return err_set(e, PROTO_E_INVALID, "parameter '%s' must be of type %s", member_text(param, "name"),
		       has_type(param, "binary") ? "string, in base64" : member_text(param, "type"));
}

static json_t *query_value(const json_t *param, const char *text)
{
	uint64_t number;

	if (has_type(param, "integer"))
		return input_number(text, &number) ? json_integer((json_int_t)number) : NULL;
	if (has_type(param, "boolean"))
		return strcmp(text, "true") == 0 ? json_true() : strcmp(text, "false") == 0 ? json_false() : NULL;
	return json_string(text);
}

int input_query(const struct route *route, const char *pair, json_t *params, struct err *e)
{
	size_t n = strcspn(pair, "=");
	char name[NAME_BYTES_MAX];
	const json_t *param;

	(void)snprintf(name, sizeof name, "%.*s", (int)n, pair);
	param = method_param(route->method, name);
	if (!param && route->verb == HTTP_GET && strcmp(name, "stale") == 0) /* such reads are always local */
		return 0;
	if (!param || !route_has_query(route, param))
		return err_set(e, PROTO_E_INVALID, "unknown query parameter '%s' (see /v1/openapi.json)", name);
	if (json_object_get(params, name))
		return err_set(e, PROTO_E_INVALID, "query parameter '%s' is given twice", name);
	if (json_object_set_new(params, name, query_value(param, pair[n] ? pair + n + 1 : "")) < 0)
		return wrong_type(param, e);
	return 0;
}

/* ---- bodies ---- */

/* The leader repeats this check, but only here is the line of a mistake known. */
static int check_yaml(const struct yaml_value *v)
{
	char name[NAME_BYTES_MAX] = "";
	struct mistake m = {0};
	const struct kind *k;
	void *spec;
	int rc;

	(void)unpack_str(unpack_key(v->root, "kind"), name, sizeof name);
	k = kind_named(name);
	if (!k || !unpack_key(v->root, "name"))
		return 0;
	spec = xcalloc(1, k->size);
	rc = kind_read(k, v->root, "/.", spec, &m);
	if (rc == 0 && k->check)
		rc = k->check(spec, v->root, &m);
	free(spec);
	return rc < 0 ? yaml_report(v, &m) : 0;
}

struct yaml_documents {
	json_t *array;
	struct buf packed; /* measures what aliases expand to */
};

static int take_yaml(void *arg, const struct yaml_value *v)
{
	struct yaml_documents *all = arg;

	unpack_copy(v->root, &all->packed);
	if (json_array_size(all->array) == DOCUMENTS_MAX || all->packed.len > FRAME_BYTES_MAX)
		return yaml_say(v->source, yaml_find(v, v->root), "too many or too large documents: split the request");
	if (check_yaml(v) < 0)
		return -1;
	if (!unpack_is_map(v->root) || json_array_append_new(all->array, input_from_msgpack(v->root)) < 0)
		return yaml_say(v->source, yaml_find(v, v->root), "expected a mapping with unique keys");
	return 0;
}

/* jansson quotes the text at the fault, which may be a password. */
static const char *without_excerpt(char *problem)
{
	char *excerpt = strstr(problem, " near '");

	if (excerpt)
		*excerpt = '\0';
	return problem;
}

/* YAML yields an array of documents. */
static json_t *parse(const struct buf *body, bool is_yaml, struct err *e)
{
	struct yaml_documents all = {0};
	json_error_t error;
	json_t *value;
	int rc;

	if (body->len == 0)
		return json_object();
	if (!is_yaml) {
		value = json_loadb((const char *)body->data, body->len, JSON_REJECT_DUPLICATES, &error);
		if (!value) {
			(void)err_set(e, PROTO_E_INVALID, "body:%d:%d: invalid JSON: %s", error.line, error.column,
				      without_excerpt(error.text));
			e->keys.line = error.line > 0 ? (uint32_t)error.line : 0;
		}
		return value;
	}
	all.array = json_array();
	rc = yaml_each(&(struct yaml_source){"body", body, e}, take_yaml, &all);
	buf_free(&all.packed);
	if (rc == 0)
		return all.array;
	json_decref(all.array);
	return NULL;
}

/* What the path determines may be omitted from the body, but not contradicted. */
static int imply(json_t *object, const char *key, const char *value, struct err *e)
{
	if (json_object_get(object, key) && strcmp(member_text(object, key), value) != 0)
		return err_set_in(e, PROTO_E_INVALID, key, "'%s' in the body must be \"%s\", as in the path", key,
				  value);
	CHECK(json_object_set_new(object, key, json_string(value)) == 0);
	return 0;
}

static int take_document(const struct route *route, const char *name, json_t *body, json_t *params, struct err *e)
{
	json_t *doc = json_array_size(body) == 1 ? json_array_get(body, 0) : body;

	if (!json_is_object(doc))
		return err_set(e, PROTO_E_INVALID, "the body must be one document; send several to /v1/apply");
	if (imply(doc, "kind", route->kind->name, e) < 0 || (name[0] && imply(doc, "name", name, e) < 0))
		return PROTO_E_INVALID;
	if (!name_is_valid(member_text(doc, "name")))
		return err_set_in(e, PROTO_E_INVALID, "name",
				  "'name' must be a string of at most 63 letters, digits, '.', '_' and '-'");
	CHECK(json_object_set_new(params, "documents", json_pack("[O]", doc)) == 0);
	return 0;
}

/* `documents` may be a string of YAML. */
static int parse_documents(json_t *params, struct err *e)
{
	const json_t *text = json_object_get(params, "documents");
	const struct buf yaml = {.data = (uint8_t *)json_string_value(text), .len = json_string_length(text)};

	return yaml.len > 0 && json_object_set_new(params, "documents", parse(&yaml, true, e)) < 0 ? PROTO_E_INVALID
												   : 0;
}

/* The query wins, so that a body cannot cancel ?dry_run=true. */
static int take_params(const struct route *route, const char *name, json_t *body, json_t *params, struct err *e)
{
	if (route->type == ROUTE_APPLY && (json_is_array(body) || json_object_get(body, "kind")))
		CHECK(json_object_set_new(params, "documents", json_pack(json_is_array(body) ? "O" : "[O]", body)) ==
		      0);
	else if (json_object_update_missing(params, body) < 0)
		return err_set(e, PROTO_E_INVALID, "the body must be a JSON object");
	if (route->type == ROUTE_APPLY)
		return parse_documents(params, e);
	if (route->kind && imply(params, "kind", route->kind->name, e) < 0)
		return PROTO_E_INVALID;
	return name[0] ? imply(params, method_name_key(route->method), name, e) : 0;
}

static int pack_value(json_t *value, struct pack *p, struct err *e);

/* kedged cannot apply the rules that need a YAML parser. It reports all other mistakes. */
static int check_rule(json_t *doc, struct err *e)
{
	const struct kind *k = kind_named(member_text(doc, "kind"));
	const struct document_rule *rule = document_rule_of(k);
	struct buf packed = {0};
	struct unpack u = {0};
	struct mistake m = {0};
	json_t *fields;
	void *spec;
	int rc = 0;

	if (!rule)
		return 0;
	fields = json_copy(doc);
	(void)json_object_del(fields, "where");
	spec = xcalloc(1, k->size);
	if (pack_value(fields, &(struct pack){.out = &packed}, NULL) == 0 &&
	    unpack_open(&u, packed.data, packed.len) == 0 && kind_read(k, u.root, "/.", spec, &m) == 0 &&
	    rule->check(spec, u.root, &m) < 0)
		rc = err_wrap(e, mistake_report(&m, u.root, PROTO_E_INVALID, e), "%s '%s'", k->name,
			      kind_spec_name(k, spec));
	unpack_free(&u);
	buf_free(&packed);
	free(spec);
	json_decref(fields);
	return rc;
}

int input_body(const struct route *route, const char *name, const struct buf *body, bool is_yaml, json_t *params,
	       struct err *e)
{
	json_t *value = parse(body, is_yaml, e);
	int rc;

	if (!value)
		return PROTO_E_INVALID;
	if (route->type == ROUTE_CREATE || route->type == ROUTE_REPLACE)
		rc = take_document(route, name, value, params, e);
	else
		rc = take_params(route, name, value, params, e);
	json_decref(value);
	value = json_object_get(params, "documents");
	for (size_t i = 0; rc == 0 && i < json_array_size(value); i++)
		if (check_rule(json_array_get(value, i), e) < 0)
			rc = err_wrap(e, PROTO_E_INVALID, "document %zu", i + 1);
	return rc;
}

/* ---- conditions ---- */

static bool read_etag(const char *text, uint64_t *ret)
{
	size_t n = strlen(text);
	char digits[24];

	if (n < 3 || n > sizeof digits || text[0] != '"' || text[n - 1] != '"')
		return false;
	(void)snprintf(digits, sizeof digits, "%.*s", (int)n - 2, text + 1);
	return input_number(digits, ret) && *ret > 0;
}

int input_conditions(const struct route *route, const char *if_match, const char *if_none_match, json_t *params,
		     struct err *e)
{
	const json_t *doc = json_array_get(json_object_get(params, "documents"), 0);
	bool is_put = route->type == ROUTE_REPLACE;
	uint64_t revision = 0;

	if (route->verb == HTTP_GET)
		return 0;
	if (if_match[0] && ((!is_put && route->type != ROUTE_DELETE) || !read_etag(if_match, &revision)))
		return err_set(e, PROTO_E_INVALID,
			       "If-Match takes one ETag, and only with PUT or DELETE of a resource");
	if (if_none_match[0] && (!is_put || if_match[0] || strcmp(if_none_match, "*") != 0))
		return err_set(e, PROTO_E_INVALID, "If-None-Match takes *, and only with PUT of a resource");
	if (route->type == ROUTE_DELETE && revision)
		CHECK(json_object_set_new(params, "revision", json_integer((json_int_t)revision)) == 0);
	else if (route->type == ROUTE_CREATE || revision || if_none_match[0])
		CHECK(json_object_set_new(params, "preconditions",
					  json_pack("[{ss ss sI}]", "kind", route->kind->name, "name",
						    member_text(doc, "name"), "revision", (json_int_t)revision)) == 0);
	return 0;
}

/* ---- packing ---- */

static int pack_container(json_t *value, struct pack *p, struct err *e)
{
	int rc = 0;

	if (p->depth >= DEPTH_MAX)
		return err_set(e, PROTO_E_INVALID, "the body is nested deeper than %d levels", DEPTH_MAX);
	if (json_is_array(value))
		pack_array(p);
	else
		pack_map(p);
	for (size_t i = 0; rc == 0 && i < json_array_size(value); i++)
		rc = pack_value(json_array_get(value, i), p, e);
	for (void *it = json_object_iter(value); rc == 0 && it; it = json_object_iter_next(value, it)) {
		pack_key(p, json_object_iter_key(it));
		rc = pack_value(json_object_iter_value(it), p, e);
	}
	if (rc == 0)
		pack_end(p);
	return rc;
}

static int pack_value(json_t *value, struct pack *p, struct err *e)
{
	if (json_is_real(value))
		return err_set(e, PROTO_E_INVALID,
			       "numbers must be integers; write sizes as strings, such as \"1.5GiB\"");
	if (json_is_array(value) || json_is_object(value))
		return pack_container(value, p, e);
	if (json_is_string(value))
		pack_str(p, json_string_value(value));
	else if (json_is_integer(value))
		pack_i64(p, json_integer_value(value));
	else if (json_is_boolean(value))
		pack_bool(p, json_is_true(value));
	else
		pack_nil(p);
	return 0;
}

static bool pack_base64(const json_t *value, struct pack *p)
{
	struct buf bytes = {0};
	bool is_valid =
		json_is_string(value) && base64_decode(json_string_value(value), json_string_length(value), &bytes);

	if (is_valid)
		pack_bin(p, bytes.data, bytes.len);
	buf_free(&bytes);
	return is_valid;
}

static const char *type_of(const json_t *value)
{
	if (json_is_integer(value))
		return json_integer_value(value) >= 0 ? "integer" : "negative";
	if (json_is_boolean(value))
		return "boolean";
	return json_is_string(value)   ? "string"
	       : json_is_array(value)  ? "array"
	       : json_is_object(value) ? "object"
				       : "";
}

/* Older methods ignore unknown and mistyped parameters, which would turn a typo into a different request. */
static int pack_param(const json_t *method, const char *name, json_t *value, struct pack *p, struct err *e)
{
	const json_t *param = method_param(method, name);

	if (method && !param && strcmp(name, "stale") != 0)
		return err_set(e, PROTO_E_INVALID, "unknown parameter '%.60s' (see /v1/openapi.json)", name);
	pack_key(p, name);
	if (has_type(param, "binary"))
		return pack_base64(value, p) ? 0 : wrong_type(param, e);
	if (param && !has_type(param, type_of(value)))
		return wrong_type(param, e);
	return pack_value(value, p, e);
}

int input_pack(const json_t *method, json_t *params, struct buf *ret, struct err *e)
{
	struct pack p = {.out = ret};

	pack_map(&p);
	for (void *it = json_object_iter(params); it; it = json_object_iter_next(params, it))
		if (pack_param(method, json_object_iter_key(it), json_object_iter_value(it), &p, e) < 0)
			return PROTO_E_INVALID;
	pack_end(&p);
	if (ret->len > FRAME_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, "the request exceeds %u MiB: split it", FRAME_BYTES_MAX >> 20);
	return 0;
}
