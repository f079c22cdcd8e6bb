/* SPDX-License-Identifier: Apache-2.0
 * Paths, queries, headers and bodies of HTTP requests: whatever is accepted becomes one MessagePack map. */
#include "tests/fuzz/fuzz.h"
#include "features/web/input.h"

#include <string.h>

#define PARAM(name, type)    "{\"name\": \"" name "\", \"type\": \"" type "\"}"
#define METHOD(name, params) "{\"name\": \"" name "\", \"parameters\": [" params "]}"

static struct routes routes;

/* An input has lines: verb and media type as two bytes, path, query, If-Match or Cookie, and then the body. */
bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {
		"21\n/v1/vms/a\ndry_run=true\n\"7\"\nmemory: 1GiB\nlabels: &a {b: c}\n",
		"10\n/v1/apply\n\n\n[{\"kind\": \"vm\", \"name\": \"a\", \"run\": false, \"vcpus\": 2}]",
		"11\n/v1/apply\n\n\nkind: secret\nname: a\nvalue: b\n---\nkind: volume\nname: c\nsize: 1MiB\n",
		"10\n/v1/rpc/vm.console\n\n\n{\"name\": \"a\", \"input\": \"YQ==\"}",
		"30\n/v1/vms/a\n\n\"7\"\n",
		"00\n/v1/vms\nlimit=5\na=b; session=c\n"};

	if (i < ARRAY_LEN(seeds))
		buf_printf(ret, "%s", seeds[i]);
	return i < ARRAY_LEN(seeds);
}

void fuzz_begin(void)
{
	static const char *const methods[] = {
		METHOD("resource.list", PARAM("kind", "string") "," PARAM("limit", "integer")),
		METHOD("resource.get", PARAM("kind", "string") "," PARAM("name", "string")),
		METHOD("delete", PARAM("kind", "string") "," PARAM("name", "string") "," PARAM("revision", "integer")),
		METHOD("resource.apply",
		       PARAM("documents", "array") "," PARAM("dry_run", "boolean") "," PARAM("preconditions", "array")),
		METHOD("vm.console", PARAM("name", "string") "," PARAM("input", "binary"))};
	json_t *list = json_array();

	for (size_t i = 0; i < ARRAY_LEN(methods); i++)
		CHECK(json_array_append_new(list, json_loads(methods[i], 0, NULL)) == 0);
	routes_build(json_pack("{s{so}}", "api", "methods", list), &routes);
}

static void convert(const struct route *route, const char *name, char *const *lines, const struct buf *body)
{
	bool is_yaml = lines[0][1] & 1;
	json_t *params = json_object();
	struct buf packed = {0};
	struct err e = {0};
	size_t used = 0;

	if ((!lines[2][0] || input_query(route, lines[2], params, &e) == 0) &&
	    input_body(route, name, body, is_yaml, params, &e) == 0 &&
	    input_conditions(route, lines[3], "", params, &e) == 0 &&
	    input_pack(route->method, params, &packed, &e) == 0)
		CHECK(unpack_scan(packed.data, packed.len, &used) == 0 && used == packed.len);
	else
		CHECK(e.text[0] != '\0');
	buf_free(&packed);
	json_decref(params);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct buf text = {0}, cookie = {0};
	char name[NAME_BYTES_MAX], *lines[4], *rest;
	const struct route *route = NULL;
	unsigned allowed;

	buf_append(&text, p, n);
	buf_append(&text, "", 1);
	rest = (char *)text.data;
	for (size_t i = 0; i < ARRAY_LEN(lines); i++)
		lines[i] = strsep(&rest, "\n");
	if (rest) {
		(void)input_cookie(lines[3], "session", &cookie);
		route = routes_find(&routes, (enum http_method)(lines[0][0] & 3), lines[1], name, &allowed);
	}
	if (route)
		convert(route, name, lines,
			&(struct buf){.data = (uint8_t *)rest, .len = n - (size_t)((uint8_t *)rest - text.data)});
	buf_free(&text);
	buf_free(&cookie);
	return 0;
}
