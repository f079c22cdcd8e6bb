/* SPDX-License-Identifier: Apache-2.0
 * Collects the tables of results from the methods and the kinds. */
#include "agent/api/requests/results.h"

#include "agent/api/kinds.h"
#include "agent/api/requests/dry_run.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void results_describe(struct pack *p)
{
	struct buf all = {0}, packed = {0}, text = {0};
	struct pack schemas = {.out = &packed};
	struct unpack u;

	result_collect(&dry_run_result, &all);
	for (size_t i = 0; method_at(i); i++)
		if (method_at(i)->result)
			result_collect(method_at(i)->result, &all);
	for (size_t i = 0; kind_at(i); i++) {
		const struct kind_ops *ops = kind_ops_named(kind_at(i)->name);

		if (ops && ops->status_result)
			result_collect(ops->status_result, &all);
	}
	pack_map(&schemas);
	for (size_t i = 0; i < all.len / sizeof(const struct result *); i++) {
		const struct result *r = ((const struct result *const *)all.data)[i];

		pack_key(&schemas, r->name);
		result_pack_schema(&schemas, r);
	}
	pack_end(&schemas);
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	unpack_json_base64(u.root, &text);
	buf_append(&text, "", 1);
	pack_kv_str(p, "results", (const char *)text.data);
	unpack_free(&u);
	buf_free(&text);
	buf_free(&packed);
	buf_free(&all);
}

/* Compares the status of the resource @object, which the table of resources leaves open, with the table of its kind. */
static void check_status(const struct msgpack_object *object, struct buf *faults)
{
	const struct msgpack_object *status = unpack_key(object, "status");
	char kind[NAME_BYTES_MAX];
	const struct kind_ops *ops =
		unpack_str(unpack_key(object, "kind"), kind, sizeof kind) ? kind_ops_named(kind) : nullptr;
	size_t before = faults->len;

	if (ops && unpack_is_map(status) && unpack_count(status) > 0)
		result_check(ops->status_result, status, faults);
	if (faults->len > before && !ops->status_result)
		buf_printf(faults, "the kind %s has no status_result\n", kind);
}

static void report_faults(const char *path, const char *method, const struct buf *faults)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

	for (size_t at = 0, n; fd >= 0 && at < faults->len; at += n + 1) {
		const char *line = (const char *)faults->data + at;

		n = (size_t)((const char *)memchr(line, '\n', faults->len - at) - line);
		(void)dprintf(fd, "%s: %.*s\n", method, (int)n, line);
	}
	if (fd >= 0)
		(void)close(fd);
}

/* Has the client allowed keys to be omitted? */
static bool is_abridged(const struct msgpack_object *params)
{
	bool value = false;

	return (unpack_bool(unpack_key(params, "brief"), &value) && value) ||
	       (unpack_bool(unpack_key(params, "level_only"), &value) && value);
}

/* An empty map always passes: it is the response to a repeated change (P4), whose result the state does not keep. */
void results_audit(const struct method *m, const struct msgpack_object *params, const struct buf *result)
{
	const char *path = getenv("KEDGE_RESULT_FAULTS");
	struct buf faults = {0};
	struct unpack u = {0};

	if (path && !is_abridged(params) && result->len > 0 && unpack_open(&u, result->data, result->len) == 0 &&
	    (!unpack_is_map(u.root) || unpack_count(u.root) > 0)) {
		const struct msgpack_object *resources = unpack_key(u.root, "resources");

		result_check(m->result, u.root, &faults);
		if (strcmp(m->name, "resource.get") == 0)
			check_status(u.root, &faults);
		for (size_t i = 0; strcmp(m->name, "resource.list") == 0 && i < unpack_count(resources); i++)
			check_status(unpack_at(resources, i), &faults);
	}
	if (faults.len > 0)
		report_faults(path, m->name, &faults);
	buf_free(&faults);
	unpack_free(&u);
}
