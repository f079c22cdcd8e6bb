/* SPDX-License-Identifier: Apache-2.0
 * Answers what other nodes, and this one, ask about the files here. The number of tasks is limited, because a disk that
 * hangs keeps their threads. */
#include "features/audit/internal.h"
#include "agent/service/service.h"
#include "proto/result.h"

#include <stdlib.h>
#include <string.h>

#define READS_MAX     6
#define COPIES_MAX    4
#define LIMIT_DEFAULT 50

struct task {
	uv_work_t work;
	struct audit *audit;
	struct request *request;
	node_id_t from; /* of a copy; 0: a read */
	struct buf input, result;
	struct err error;
	int rc;

	struct search search;
	struct segment at;
	uint64_t trail_bytes;
	bool checks_own;
};

static struct task *task_new(struct audit *a, struct request *r)
{
	struct task *t = xcalloc(1, sizeof *t);

	t->work.data = t;
	t->audit = a;
	t->request = r;
	t->trail_bytes = a->trail_bytes;
	return t;
}

static void finish(struct task *t, int code, const char *text)
{
	t->audit->config.answer(t->request, code, text, &t->result);
	search_free(&t->search);
	buf_free(&t->input);
	buf_free(&t->result);
	free(t);
}

static void done_cb(uv_work_t *work, int status)
{
	struct task *t = work->data;

	(void)status;
	if (t->from)
		t->audit->copying &= ~node_set_of(t->from);
	else
		t->audit->n_reads--;
	finish(t, t->rc < 0 ? PROTO_E_INTERNAL : 0, t->error.text);
}

static void start(struct task *t, uv_work_cb run)
{
	struct audit *a = t->audit;
	bool is_busy = t->from ? (a->copying & node_set_of(t->from)) || __builtin_popcountll(a->copying) >= COPIES_MAX
			       : a->n_reads >= READS_MAX;

	if (is_busy || a->is_closed) {
		finish(t, PROTO_E_TOO_MANY, "the node is busy with its audit trail, or its disk is unresponsive");
		return;
	}
	if (t->from)
		a->copying |= node_set_of(t->from);
	else
		a->n_reads++;
	CHECK(service_queue_work(a->config.loop, &t->work, run, done_cb) == 0);
}

/* ---- audit.search ---- */

static int read_text(const struct msgpack_object *params, const char *key, char *ret, size_t size, struct err *e)
{
	const struct msgpack_object *value = unpack_key(params, key);

	if (value && !unpack_str(value, ret, size))
		return err_set(e, PROTO_E_INVALID, "audit.list: '%s' must have at most %zu bytes", key, size - 1);
	return 0;
}

static int read_time(const struct msgpack_object *params, const char *key, char ret[SEARCH_KEY_BYTES_MAX],
		     struct err *e)
{
	static const char pattern[] = "0000-00-00T00:00:00.000Z";
	size_t n;
	bool is_valid = true;

	if (read_text(params, key, ret, SEARCH_KEY_BYTES_MAX, e) < 0)
		return PROTO_E_INVALID;
	n = strlen(ret);
	if (n > 0 && n < sizeof pattern && ret[n - 1] == 'Z') /* it would sort after the fraction */
		ret[--n] = '\0';
	for (size_t i = 0; i < n && pattern[i]; i++)
		is_valid &= pattern[i] == '0' ? ret[i] >= '0' && ret[i] <= '9' : ret[i] == pattern[i];
	if (is_valid && (n == 0 || n >= strlen("0000-00-00")))
		return 0;
	return err_set(e, PROTO_E_INVALID,
		       "audit.list: '%s' must be a UTC time such as 2026-03-01 or 2026-03-01T08:00Z", key);
}

int search_from_params(const struct msgpack_object *params, struct search *ret, struct err *e)
{
	uint64_t limit = LIMIT_DEFAULT;

	(void)unpack_u64(unpack_key(params, "limit"), &limit);
	if (limit == 0 || limit > SEARCH_LIMIT_MAX)
		return err_set(e, PROTO_E_INVALID, "audit.list: the limit must be from 1 to %d", SEARCH_LIMIT_MAX);
	ret->limit = limit;
	for (enum audit_field field = AUDIT_NODE; field < AUDIT_FIELDS; field++)
		if (read_text(params, entry_field_name(field), ret->text[field], sizeof ret->text[field], e) < 0)
			return PROTO_E_INVALID;
	if (read_text(params, "search", ret->words, sizeof ret->words, e) < 0 ||
	    read_time(params, "since", ret->since, e) < 0)
		return PROTO_E_INVALID;
	return read_time(params, "before", ret->before, e);
}

static void put_lines(const void *row, struct result_out *out)
{
	const struct buf *lines = row;

	result_put_bin(out, lines->len > 0 ? lines->data : (const uint8_t *)"", lines->len);
}

static const struct result_key search_keys[] = {
	{"lines", RESULT_BINARY, .put = put_lines, .help = "the node's matching entries, as they are stored"},
	{0},
};
const struct result audit_search_result = {"AuditSearch", search_keys};

static void search_cb(uv_work_t *work)
{
	struct task *t = work->data;
	struct buf lines = {0};

	t->rc = search_files(t->audit->dir, &t->search, &t->error);
	for (size_t i = 0; i < t->search.n_hits && lines.len < SEARCH_BYTES_MAX; i++) {
		buf_append(&lines, t->search.hits[i].line.data, t->search.hits[i].line.len);
		buf_append(&lines, "\n", 1);
	}
	result_encode(&audit_search_result, &lines, &t->result);
	buf_free(&lines);
}

void audit_serve_search(struct audit *a, struct request *r, const struct msgpack_object *params)
{
	struct task *t = task_new(a, r);

	if (search_from_params(unpack_key(params, "filter"), &t->search, &t->error) < 0)
		finish(t, PROTO_E_INVALID, t->error.text);
	else
		start(t, search_cb);
}

/* ---- audit.check ---- */

void anchor_pack(const struct anchor *anchor, struct pack *p)
{
	char file[SEGMENT_NAME_BYTES_MAX];

	segment_name(&anchor->segment, file);
	pack_array(p);
	pack_str(p, file);
	pack_u64(p, anchor->link.seq);
	pack_str(p, anchor->link.hash);
	pack_str(p, anchor->holder);
	pack_end(p);
}

bool anchor_unpack(const struct msgpack_object *o, struct anchor *ret)
{
	char file[SEGMENT_NAME_BYTES_MAX];

	return unpack_str(unpack_at(o, 0), file, sizeof file) && segment_parse_name(file, &ret->segment) &&
	       unpack_u64(unpack_at(o, 1), &ret->link.seq) &&
	       unpack_str(unpack_at(o, 2), ret->link.hash, sizeof ret->link.hash) &&
	       unpack_str(unpack_at(o, 3), ret->holder, sizeof ret->holder);
}

static void put_anchors(const void *row, struct result_out *out)
{
	const struct check_result *found = row;
	const struct anchor *anchors = (const void *)found->anchors.data;

	for (size_t i = 0; i < found->anchors.len / sizeof *anchors && i < ANCHORS_MAX; i++)
		anchor_pack(&anchors[i], result_put_value(out));
}

static void put_problems(const void *row, struct result_out *out)
{
	const struct check_result *found = row;

	for (size_t at = 0; at < found->problems.len; at += sizeof(struct check_problem))
		result_put_row(out, found->problems.data + at);
}

#define S struct check_problem
static const struct result_key problem_keys[] = {
	{"file", RESULT_STRING, FROM(file)}, {"text", RESULT_STRING, FROM(text)}, {0}};
#undef S
static const struct result problem_result = {"AuditCheckProblem", problem_keys};

#define S struct check_result
static const struct result_key check_keys[] = {
	{"entries", RESULT_INTEGER, FROM(entries)},
	{"anchored", RESULT_INTEGER, FROM(anchored)},
	{"anchors", RESULT_ANY | AS_LIST, .put = put_anchors,
	 .help = "the ends of the node's copies, if the request has no anchors; each is [file, seq, hash, holder]"},
	{"problems", RESULT_OBJECT | AS_LIST, .put = put_problems, .of = &problem_result},
	{0},
};
#undef S
const struct result audit_check_result = {"AuditCheck", check_keys};

static void check_cb(uv_work_t *work)
{
	struct task *t = work->data;
	const struct audit *a = t->audit;
	struct check_result found = {0};

	if (t->checks_own)
		check_own(a->dir, a->config.number, (const void *)t->input.data, t->input.len / sizeof(struct anchor),
			  &found);
	else
		check_copies(a->dir, a->config.number, &found);
	result_encode(&audit_check_result, &found, &t->result);
	check_result_free(&found);
}

void audit_serve_check(struct audit *a, struct request *r, const struct msgpack_object *params)
{
	const struct msgpack_object *anchors = unpack_key(params, "anchors");
	struct task *t = task_new(a, r);
	struct anchor anchor;

	t->checks_own = anchors != NULL;
	for (size_t i = 0; i < unpack_count(anchors) && i < ANCHORS_MAX; i++)
		if (anchor_unpack(unpack_at(anchors, i), &anchor))
			buf_append(&t->input, &anchor, sizeof anchor);
	for (const struct own_chain *c = a->chains; c < a->chains + STREAMS; c++)
		if (c->durable.is_open)
			buf_append(&t->input, &(struct anchor){c->durable.end, c->durable.head, ""}, sizeof anchor);
	start(t, check_cb);
}

/* ---- audit.copy ---- */

#define S struct segment
static const struct result_key copy_keys[] = {
	{"bytes", RESULT_INTEGER, FROM(bytes), .help = "the length of the receiver's copy of the sender's file"},
	{0},
};
#undef S
const struct result audit_copy_result = {"AuditCopy", copy_keys};

static void copy_cb(uv_work_t *work)
{
	struct task *t = work->data;

	uv_rwlock_rdlock(&t->audit->copies);
	t->rc = copy_append(t->audit->dir, t->audit->config.number, &t->at, bytes_of(&t->input), t->trail_bytes,
			    &t->error);
	uv_rwlock_rdunlock(&t->audit->copies);
	result_encode(&audit_copy_result, &t->at, &t->result);
}

void audit_serve_copy(struct audit *a, struct request *r, node_id_t from, const struct msgpack_object *params)
{
	struct task *t = task_new(a, r);
	char file[SEGMENT_NAME_BYTES_MAX];
	struct message_bin lines;

	if (!from || !unpack_str(unpack_key(params, "file"), file, sizeof file) || !segment_parse_name(file, &t->at) ||
	    t->at.number != net_peer_number(a->config.net, from) ||
	    !unpack_u64(unpack_key(params, "offset"), &t->at.bytes) ||
	    !unpack_bin(unpack_key(params, "lines"), &lines.p, &lines.n) || lines.n == 0 ||
	    lines.n > SEGMENT_BATCH_BYTES) {
		finish(t, PROTO_E_INVALID, "audit.copy: expected a part of the sender's own trail");
		return;
	}
	t->from = from;
	buf_append(&t->input, lines.p, lines.n);
	start(t, copy_cb);
}
