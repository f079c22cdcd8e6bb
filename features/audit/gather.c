/* SPDX-License-Identifier: Apache-2.0
 * Lists or verifies the trail of the whole cluster by asking each node. No leader is involved.
 *
 * A verification has two rounds. The first collects the ends of all copies, and the second has each node compare its
 * own files with them. A copy has only durable entries, so it cannot be ahead of what the second round reads. */
#include "features/audit/internal.h"

#include "proto/result.h"

#include <stdlib.h>
#include <string.h>

#define GATHERS_MAX 2 /* their responses share a link with leases, and together are no longer than one long list */
#define ROUND_TIME  (12 * USEC_PER_SEC) /* requests to other nodes time out earlier */

enum round { ROUND_SEARCH, ROUND_COPIES, ROUND_OWN, ROUND_OVER };

struct respondent {
	struct gather *gather;
	struct store_node row;
	bool is_asked;
	char error[REASON_BYTES_MAX]; /* why it could not be asked; then it is left out of later rounds */
	uint64_t entries, anchored;
	struct buf anchors; /* struct anchor each: what others have of its trail */
};

struct problem {
	const char *node;
	bool is_in_copy;
	struct check_problem found;
};

struct gather {
	struct gather *next;
	struct audit *audit;
	struct request *request;
	enum round round;
	usec_t deadline;
	struct respondent members[NODES_MAX + 1];
	size_t n;

	struct search search;
	size_t n_shown;       /* of its hits */
	const char *next_key; /* NULL: this is the last page */
	struct buf problems;  /* struct problem each */
};

static void gather_free(struct gather *g)
{
	for (size_t i = 0; i < g->n; i++)
		buf_free(&g->members[i].anchors);
	search_free(&g->search);
	buf_free(&g->problems);
	free(g);
}

/* ---- responses ---- */

static void take_lines(struct gather *g, const struct msgpack_object *result)
{
	struct message_bin lines;

	if (unpack_bin(unpack_key(result, "lines"), &lines.p, &lines.n))
		(void)search_lines(&g->search, lines);
}

static void take_anchor(struct gather *g, const struct respondent *holder, const struct msgpack_object *value)
{
	struct anchor anchor;

	if (!anchor_unpack(value, &anchor))
		return;
	memcpy(anchor.holder, holder->row.name, sizeof anchor.holder);
	for (struct respondent *m = g->members; m < g->members + g->n; m++)
		if (m->row.number == anchor.segment.number && m->anchors.len < ANCHORS_MAX * sizeof anchor)
			buf_append(&m->anchors, &anchor, sizeof anchor);
}

static void take_check(struct gather *g, struct respondent *m, const struct msgpack_object *result)
{
	const struct msgpack_object *problems = unpack_key(result, "problems"),
				    *anchors = unpack_key(result, "anchors");

	for (size_t i = 0; i < unpack_count(anchors); i++)
		take_anchor(g, m, unpack_at(anchors, i));
	for (size_t i = 0; i < unpack_count(problems); i++) {
		struct problem p = {.node = m->row.name, .is_in_copy = g->round == ROUND_COPIES};

		(void)unpack_str(unpack_key(unpack_at(problems, i), "file"), p.found.file, sizeof p.found.file);
		(void)unpack_str(unpack_key(unpack_at(problems, i), "text"), p.found.text, sizeof p.found.text);
		buf_append(&g->problems, &p, sizeof p);
	}
	if (g->round == ROUND_OWN) {
		(void)unpack_u64(unpack_key(result, "entries"), &m->entries);
		(void)unpack_u64(unpack_key(result, "anchored"), &m->anchored);
	}
}

static void advance(struct gather *g);

static void answered_cb(void *ctx, const struct reply *reply)
{
	struct respondent *m = ctx;
	struct gather *g = m->gather;

	m->is_asked = false;
	if (m->error[0]) /* too late */
		return;
	if (!reply->result)
		text_fit(m->error, sizeof m->error, reply->error.text[0] ? reply->error.text : "invalid response");
	else if (g->round == ROUND_SEARCH)
		take_lines(g, reply->result);
	else
		take_check(g, m, reply->result);
	advance(g);
}

/* ---- requests ---- */

static void ask(struct gather *g, struct respondent *m, const struct msgpack_object *filter)
{
	const struct audit_config *config = &g->audit->config;
	const struct anchor *anchors = (const void *)m->anchors.data;
	struct buf params = {0};
	struct pack p = {.out = &params};

	pack_map(&p);
	if (m->row.node != config->self)
		pack_kv_str(&p, "node", m->row.name);
	if (filter) {
		pack_key(&p, "filter");
		pack_copy(&p, filter);
	} else if (g->round == ROUND_OWN) {
		pack_key(&p, "anchors");
		pack_array(&p);
		for (size_t i = 0; i < m->anchors.len / sizeof *anchors; i++)
			anchor_pack(&anchors[i], &p);
		pack_end(&p);
	}
	pack_end(&p);
	m->is_asked = true;
	call_packed(config->caller, filter ? "audit.search" : "audit.check", &params, answered_cb, m);
	buf_free(&params);
}

static void begin_round(struct gather *g, enum round round, const struct msgpack_object *filter)
{
	g->round = round;
	g->deadline = clock_boottime() + ROUND_TIME;
	for (struct respondent *m = g->members; m < g->members + g->n; m++) {
		const char *obstacle = audit_obstacle(g->audit, m->row.node);

		if (obstacle && !m->error[0])
			text_fit(m->error, sizeof m->error,
				 store_node_is_off(&m->row) ? "the node is asleep (kedge node wake)" : obstacle);
		if (!m->error[0])
			ask(g, m, filter);
	}
}

/* ---- results ---- */

/* A node's response also ends at SEARCH_BYTES_MAX, so no node has a further entry that belongs in this page. */
static void end_page(struct gather *g)
{
	struct search *s = &g->search;
	size_t n = 0, bytes = 0;

	search_trim(s);
	for (; n < s->n_hits && bytes < SEARCH_BYTES_MAX; n++)
		bytes += s->hits[n].line.len + 1;
	g->n_shown = n;
	g->next_key = n == s->limit || bytes >= SEARCH_BYTES_MAX ? s->hits[n - 1].key : NULL;
}

static void put_entries(const void *row, struct result_out *out)
{
	const struct gather *g = row;
	struct entry e;

	for (size_t i = g->n_shown; i > 0; i--) {
		CHECK(entry_parse(bytes_of(&g->search.hits[i - 1].line), &e));
		entry_pack(&e, result_put_value(out));
	}
}

static void put_members(const struct gather *g, bool has_error, struct result_out *out)
{
	for (const struct respondent *m = g->members; m < g->members + g->n; m++)
		if ((m->error[0] != '\0') == has_error)
			result_put_row(out, m);
}

static void put_verified(const void *row, struct result_out *out)
{
	put_members(row, false, out);
}

static void put_unreachable(const void *row, struct result_out *out)
{
	put_members(row, true, out);
}

static void put_intact(const void *row, struct result_out *out)
{
	result_put_bool(out, ((const struct gather *)row)->problems.len == 0);
}

static void put_problems(const void *row, struct result_out *out)
{
	const struct gather *g = row;

	for (size_t at = 0; at < g->problems.len; at += sizeof(struct problem))
		result_put_row(out, g->problems.data + at);
}

#define S struct respondent
static const struct result_key unreachable_keys[] = {
	{"node", RESULT_STRING, FROM(row.name)},
	{"reason", RESULT_STRING, FROM(error)},
	{0},
};
static const struct result_key verified_keys[] = {
	{"node", RESULT_STRING, FROM(row.name), COLUMN(1, "NODE")},
	{"entries", RESULT_INTEGER, FROM(entries), COLUMN(2, "ENTRIES")},
	{"anchored", RESULT_INTEGER, FROM(anchored), COLUMN(3, "CONFIRMED BY COPIES"),
	 .help = "the entries that copies on other nodes confirm"},
	{0},
};
#undef S
static const struct result unreachable_result = {"AuditUnreachable", unreachable_keys};
static const struct result verified_result = {"AuditNode", verified_keys};

#define S struct problem
static const struct result_key problem_keys[] = {
	{"node", RESULT_STRING, FROM(node)},
	{"file", RESULT_STRING, FROM(found.file)},
	{"copy", RESULT_BOOLEAN, FROM(is_in_copy), .help = "the file is a copy of another node's"},
	{"text", RESULT_STRING, FROM(found.text)},
	{0},
};
#undef S
static const struct result problem_result = {"AuditProblem", problem_keys};

#define S struct gather
static const struct result_key list_keys[] = {
	{"entries", RESULT_OBJECT | AS_LIST, .put = put_entries, .of = &entry_result,
	 .help = "the newest, oldest first"},
	{"next", RESULT_STRING | OR_NULL, FROM(next_key), .help = "the `before` of the previous page"},
	{"unreachable", RESULT_OBJECT | AS_LIST, .put = put_unreachable, .of = &unreachable_result},
	{0},
};
static const struct result_key verify_keys[] = {
	{"intact", RESULT_BOOLEAN, .put = put_intact},
	{"problems", RESULT_OBJECT | AS_LIST, .put = put_problems, .of = &problem_result,
	 .help = "at most 100 for a node's own files, and 100 for its copies"},
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_verified, .of = &verified_result},
	{"unreachable", RESULT_OBJECT | AS_LIST, .put = put_unreachable, .of = &unreachable_result},
	{0},
};
#undef S
const struct result audit_list_result = {"AuditTrail", list_keys};
const struct result audit_verify_result = {"AuditVerification", verify_keys};

static void finish(struct gather *g)
{
	struct buf result = {0};

	if (g->round == ROUND_SEARCH)
		end_page(g);
	result_encode(g->round == ROUND_SEARCH ? &audit_list_result : &audit_verify_result, g, &result);
	g->round = ROUND_OVER;
	g->audit->config.answer(g->request, 0, "", &result);
	buf_free(&result);
	search_free(&g->search);
}

static bool is_waiting(const struct gather *g, bool also_for_late)
{
	for (const struct respondent *m = g->members; m < g->members + g->n; m++)
		if (m->is_asked && (also_for_late || !m->error[0]))
			return true;
	return false;
}

static void advance(struct gather *g)
{
	if (g->round == ROUND_COPIES && !is_waiting(g, false))
		begin_round(g, ROUND_OWN, NULL);
	if (g->round != ROUND_OVER && !is_waiting(g, false))
		finish(g);
}

/* ---- as a whole ---- */

static void add_members(struct audit *a, struct gather *g)
{
	struct store_node rows[NODES_MAX];
	size_t n = store_hosts(a->config.store, rows, NODES_MAX);
	struct store_node self = {.node = a->config.self, .number = a->config.number};

	text_fit(self.name, sizeof self.name, a->config.name);
	g->members[g->n++] = (struct respondent){.gather = g, .row = self}; /* even if the state does not have it */
	for (size_t i = 0; i < n; i++)
		if (rows[i].node != self.node)
			g->members[g->n++] = (struct respondent){.gather = g, .row = rows[i]};
}

/* NULL: the request was refused. */
static struct gather *gather_new(struct audit *a, struct request *r)
{
	struct gather *g;
	size_t n = 0;

	for (g = a->gathers; g; g = g->next)
		n += g->round != ROUND_OVER;
	if (n >= GATHERS_MAX) {
		a->config.answer(r, PROTO_E_TOO_MANY, "too many concurrent requests for the audit trail: retry", NULL);
		return NULL;
	}
	g = xcalloc(1, sizeof *g);
	g->next = a->gathers;
	g->audit = a;
	g->request = r;
	add_members(a, g);
	a->gathers = g;
	return g;
}

void audit_list(struct audit *a, struct request *r, const struct msgpack_object *params)
{
	struct search search = {0};
	struct err e = {0};
	struct gather *g;

	if (search_from_params(params, &search, &e) < 0) {
		a->config.answer(r, e.code, e.text, NULL);
		return;
	}
	g = gather_new(a, r);
	if (!g)
		return;
	g->search = search;
	begin_round(g, ROUND_SEARCH, params);
}

void audit_verify(struct audit *a, struct request *r)
{
	struct gather *g = gather_new(a, r);

	if (!g)
		return;
	begin_round(g, ROUND_COPIES, NULL);
}

static void time_out(struct gather *g)
{
	for (struct respondent *m = g->members; m < g->members + g->n; m++)
		if (m->is_asked && !m->error[0])
			text_fit(m->error, sizeof m->error, "timed out; the node's disk may be unresponsive");
	advance(g);
}

void gathers_step(struct audit *a, usec_t now)
{
	for (struct gather **at = &a->gathers, *g; (g = *at);) {
		if (g->round != ROUND_OVER && now >= g->deadline)
			time_out(g);
		if (g->round == ROUND_OVER && !is_waiting(g, true)) {
			*at = g->next;
			gather_free(g);
		} else {
			at = &g->next;
		}
	}
}

void gathers_free(struct audit *a)
{
	while (a->gathers) {
		struct gather *g = a->gathers;

		a->gathers = g->next;
		gather_free(g);
	}
}
