/* SPDX-License-Identifier: Apache-2.0
 * Asking, and what every answer needs for being shown. */
#include "cli/command.h"
#include "cli/output/csv.h"
#include "cli/objects/dry_run.h"
#include "cli/output/times.h"
#include "cli/client/release.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_USUAL (30 * USEC_PER_SEC)
#define TIMEOUT_SLOW  (3600 * USEC_PER_SEC)

/* ---- asking ---- */

static bool has_contact;

bool ask_has_contact(void)
{
	return has_contact;
}

void ask_lose_contact(void)
{
	has_contact = false;
}

void ask_begin(struct pack *p, struct buf *params)
{
	*p = (struct pack){.out = params};
	pack_map(p);
}

/* A single document does not say that it is outdated, so the node's status is asked. kedge status has its own line. */
static void warn_if_outdated(const struct args *args, const char *method, const struct msgpack_object *result)
{
	static bool has_warned;
	struct rpc_answer status = {0};

	if (has_warned || strcmp(method, "status") == 0)
		return;
	if (args->stale && strcmp(method, "resource.get") == 0 &&
	    ask_local_status(args, &status, &(struct err){0}) == 0)
		result = status.result;
	has_warned = flag_of(result, "outdated");
	if (has_warned)
		(void)fprintf(stderr,
			      "kedge: warning: the node has no quorum or is catching up, so this may be out of date\n");
	rpc_free(&status);
}

int ask_within(const struct args *args, const char *method, struct pack *p, usec_t timeout, struct rpc_answer *ret,
	       struct err *e)
{
	struct rpc_target target = {0};
	int rc = project_pack(args, p, e);

	if (option_flag(args, "--remove-last-admin") &&
	    (strstr(method, "apply") || strstr(method, "delete") || strcmp(method, "user.password") == 0))
		pack_kv_bool(p, "remove_last_admin", true);
	pack_end(p);
	if (rc == 0)
		rc = context_find(args, &target, e);
	if (rc == 0)
		rc = release_explain(args, rpc_call(&target, method, p->out, deadline_request(timeout), ret, e), e);
	has_contact |= rc == 0;
	buf_free(p->out);
	if (rc == 0)
		warn_if_outdated(args, method, ret->result);
	return rc;
}

static int connect_to(const struct args *args, bool is_bulk, struct net_client **ret, struct err *e)
{
	struct rpc_target target = {0};
	int rc = context_find(args, &target, e);

	target.is_bulk = is_bulk;
	return rc < 0 ? rc : rpc_connect(&target, clock_boottime() + deadline_request(TIMEOUT_USUAL), ret, e);
}

int ask_connect(const struct args *args, struct net_client **ret, struct err *e)
{
	return connect_to(args, false, ret, e);
}

int ask_connect_bulk(const struct args *args, struct net_client **ret, struct err *e)
{
	if (args->site)
		return err_set(e, PROTO_E_INVALID,
			       "uploads do not pass through a hub: connect to the site, or use kedge image add NAME "
			       "URL --sha256 SUM");
	return connect_to(args, true, ret, e);
}

int ask_read(const struct args *args, const char *method, struct pack *p, struct rpc_answer *ret, struct err *e)
{
	pack_kv_bool(p, "stale", args->stale);
	return ask_within(args, method, p, TIMEOUT_USUAL, ret, e);
}

int ask_change(const struct args *args, const char *method, struct pack *p, struct rpc_answer *ret, struct err *e)
{
	if (args->previews)
		return dry_run_finish(args, method, p, ret, e);
	call_pack(p, ARGS(ARG_NEW_SESSION));
	return ask_within(args, method, p, TIMEOUT_USUAL, ret, e);
}

int ask_call(const struct args *args, enum ask_mode mode, const char *method, const struct arg *params,
	     struct rpc_answer *ret, struct err *e)
{
	struct buf packed = {0};
	struct pack p;

	ask_begin(&p, &packed);
	call_pack(&p, params);
	if (mode == ASK_SLOW)
		return ask_within(args, method, &p, TIMEOUT_SLOW, ret, e);
	if (mode == ASK_DRY_RUN)
		return dry_run_ask(args, method, &p, ret, e);
	if (mode == ASK_CHANGE || (mode == ASK_ACTION && args->previews))
		return ask_change(args, method, &p, ret, e);
	return ask_read(args, method, &p, ret, e);
}

int ask_local_status(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	struct args local = *args;

	local.stale = true;
	return ask_call(&local, ASK_READ, "status", NULL, ret, e);
}

/* ---- showing ---- */

void print_json(const struct msgpack_object *o, int indent)
{
	struct buf text = {0};

	unpack_json(o, indent, &text);
	(void)printf("%.*s\n", (int)text.len, (const char *)text.data);
	buf_free(&text);
}

char *text_plain(char *ret)
{
	text_mask_c1(ret, strlen(ret), NULL);
	for (char *c = ret, *end = ret + strlen(ret); c < end;) {
		size_t n = text_character(c, (size_t)(end - c));

		if (n == 0 || (unsigned char)*c < ' ' || *c == 0x7f)
			*c = '?'; /* a terminal would obey */
		c += n ? n : 1;
	}
	return ret;
}

void print_warning(const char *fmt, ...)
{
	char text[2 * PATH_BYTES_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	(void)fprintf(stderr, "kedge: warning: %s\n", text_plain(text));
}

const char *text_copy(const struct msgpack_object *string, char *ret, size_t size)
{
	ret[0] = '\0';
	if (unpack_is_str(string) && !unpack_str(string, ret, size)) {
		char *whole = xcalloc(1, FRAME_BYTES_MAX);

		(void)unpack_str(string, whole, FRAME_BYTES_MAX);
		text_fit(ret, size, whole);
		free(whole);
	}
	return text_plain(ret);
}

const char *text_of(const struct msgpack_object *map, const char *key, char *ret, size_t size)
{
	return text_copy(unpack_key(map, key), ret, size);
}

uint64_t number_of(const struct msgpack_object *map, const char *key)
{
	uint64_t v = 0;

	(void)unpack_u64(unpack_key(map, key), &v);
	return v;
}

bool flag_of(const struct msgpack_object *map, const char *key)
{
	bool v = false;

	(void)unpack_bool(unpack_key(map, key), &v);
	return v;
}

void table_begin(struct table *t, size_t columns, const char *const *titles)
{
	CHECK(columns > 0 && columns <= TABLE_COLUMNS_MAX);
	*t = (struct table){.columns = columns};
	for (size_t i = 0; i < columns; i++)
		table_cell(t, "%s", titles[i]);
}

void table_cell(struct table *t, const char *fmt, ...)
{
	va_list ap;

	if (t->at == t->cap) {
		t->cap = t->cap ? t->cap * 2 : 64;
		t->cells = xrealloc(t->cells, t->cap * sizeof *t->cells);
	}
	va_start(ap, fmt);
	(void)vsnprintf(t->cells[t->at], CELL_BYTES, fmt, ap);
	va_end(ap);
	(void)time_localize(t->cells[t->at++], CELL_BYTES);
}

static void print_aligned(const struct table *t, const char *indent)
{
	size_t widths[TABLE_COLUMNS_MAX] = {0};

	for (size_t i = 0; i < t->at; i++)
		if (strlen(t->cells[i]) > widths[i % t->columns])
			widths[i % t->columns] = strlen(t->cells[i]);
	for (size_t i = 0; i < t->at; i++) {
		bool is_last = i % t->columns == t->columns - 1;

		(void)printf("%s%-*s%s", i % t->columns ? "  " : indent, is_last ? 0 : (int)widths[i % t->columns],
			     t->cells[i], is_last ? "\n" : "");
	}
}

void table_print(struct table *t, const char *indent)
{
	CHECK(t->at % t->columns == 0);
	if (!csv_print_table(t))
		print_aligned(t, indent);
	free(t->cells);
	*t = (struct table){0};
}
