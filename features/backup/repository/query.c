/* SPDX-License-Identifier: Apache-2.0
 * Runs LIST: sends the restore points that a struct repository_query selects.
 *
 * One pass visits the points from the last commit backwards, and skips each branch of the ledger that no part of the
 * query needs. For a page it keeps the latest candidates so far, and the time that a further one must reach. Times
 * usually rise with the numbers, so that excludes all older branches, but the page is right even if they do not.
 * Without a ledger, the same pass visits the snapshot files. */
#include "features/backup/repository/ledger.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

constexpr int LEDGER_TRIES = 2; /* a prune may replace the pages during the pass */

struct search {
	struct repository *r;
	struct repository_query q; /* what is still wanted */
	struct buf taken, page;    /* struct repository_point */
	uint64_t page_from;        /* no point before this time can be on the page */
	uint64_t candidates;       /* the points that could be on a page of any size */
	uint64_t latest;
	uint64_t sent; /* for a listing of all points, the number of the last one that was sent */
};

static int by_time(const void *a, const void *b)
{
	const struct repository_point *x = a, *y = b;

	return (x->time < y->time) - (x->time > y->time);
}

static int by_number(const void *a, const void *b)
{
	const struct repository_point *x = a, *y = b;

	return x->number == y->number ? strcmp(x->id, y->id) : x->number < y->number ? -1 : 1;
}

/* Reduces the candidates for the page to the latest ones, and those in the same millisecond as the last of them. */
static void trim_page(struct search *s)
{
	struct repository_point *page = ITEMS(struct repository_point, &s->page);
	size_t n = COUNT(struct repository_point, &s->page);

	if (n == 0 || n < s->q.page)
		return;
	qsort(page, n, sizeof *page, by_time);
	s->page_from = page[s->q.page - 1].time / USEC_PER_MS * USEC_PER_MS;
	while (page[n - 1].time < s->page_from)
		n--;
	s->page.len = n * sizeof *page;
}

static bool enters_cb(void *ctx, const struct ledger_branch *branch)
{
	struct search *s = ctx;
	const struct repository_query *q = &s->q;
	bool has_candidates = q->page && branch->earliest < q->before;

	s->latest = branch->latest > s->latest ? branch->latest : s->latest;
	if (has_candidates && branch->latest >= s->page_from)
		trim_page(s);
	if (q->newest || (q->named && branch->named) || (q->prefix[0] && ledger_branch_may_have(branch, q->prefix)) ||
	    (has_candidates && (branch->latest >= s->page_from || branch->latest >= q->before)))
		return true;
	s->candidates += has_candidates ? branch->points - branch->named : 0;
	return false;
}

static void visit_cb(void *ctx, const struct repository_point *p)
{
	struct search *s = ctx;
	struct repository_query *q = &s->q;
	bool is_named = p->name[0], has_prefix = q->prefix[0] && strncmp(p->id, q->prefix, strlen(q->prefix)) == 0;

	s->latest = p->time > s->latest ? p->time : s->latest;
	if (q->newest || (q->named && is_named) || has_prefix)
		buf_append(&s->taken, p, sizeof *p);
	q->newest -= q->newest && !is_named;
	if (has_prefix)
		q->prefix[0] = '\0';
	if (!q->page || is_named || p->time >= q->before)
		return;
	s->candidates++;
	if (p->time < s->page_from)
		return;
	buf_append(&s->page, p, sizeof *p);
	if (COUNT(struct repository_point, &s->page) % (2ULL * q->page) == 0)
		trim_page(s);
}

static void send_point(struct repository *r, struct repository_point point)
{
	state_apply_shortened(&r->state, point.number, &point.keep);
	supervisor_send(&repository_point_type, &point, -1);
}

/* Sends each point at once, unless an earlier pass has sent it. */
static void send_cb(void *ctx, const struct repository_point *p)
{
	struct search *s = ctx;

	s->latest = p->time > s->latest ? p->time : s->latest;
	if (p->number <= s->sent)
		return;
	send_point(s->r, *p);
	s->sent = p->number - !s->r->ledger.is_open; /* two snapshot files can have the same number */
}

static void begin_pass(struct search *s)
{
	s->q = s->r->request.query;
	s->q.before = s->q.before ? s->q.before : UINT64_MAX;
	s->taken.len = s->page.len = s->page_from = s->candidates = 0;
}

/* Makes a pass over the ledger. -EBADMSG: there is no usable one. */
static int walk_ledger(struct search *s, const struct ledger_visitor *v, struct err *e)
{
	for (int i = 0; i < LEDGER_TRIES; i++) {
		int rc = ledger_open(s->r, e);

		if (rc < 0 || !s->r->ledger.is_open)
			return rc < 0 ? rc : -EBADMSG;
		begin_pass(s);
		rc = ledger_walk(s->r, v, e);
		if (rc != -EBADMSG)
			return rc;
	}
	return -EBADMSG;
}

/* Makes a pass over the snapshot files. */
static int walk_files(struct search *s, const struct ledger_visitor *v, struct err *e)
{
	int rc = points_load_files(s->r, e);
	const size_t n = COUNT(struct point_summary, &s->r->points);

	begin_pass(s);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		const struct point_summary *summary =
			ITEMS(struct point_summary, &s->r->points) + (v->is_newest_first ? n - 1 - i : i);
		struct point p;

		if (!summary->number)
			continue;
		points_read(s->r, summary, &p);
		v->visit(s, &p.info);
	}
	return rc;
}

/* Sends the selected points once each, in the order of their commits. */
static void send_selected(struct search *s)
{
	const struct repository_point *points;

	trim_page(s);
	CHECK(COUNT(struct repository_point, &s->page) <= s->candidates);
	s->r->result.omitted = s->candidates - COUNT(struct repository_point, &s->page);
	buf_append(&s->taken, s->page.data, s->page.len);
	if (s->taken.len == 0)
		return;
	qsort(s->taken.data, COUNT(struct repository_point, &s->taken), sizeof *points, by_number);
	points = ITEMS(struct repository_point, &s->taken);
	for (size_t i = 0; i < COUNT(struct repository_point, &s->taken); i++)
		if (i == 0 || by_number(&points[i - 1], &points[i]) != 0)
			send_point(s->r, points[i]);
}

int list_run(struct repository *r, struct err *e)
{
	const struct repository_query *q = &r->request.query;
	bool selects = q->newest || q->page || q->named || q->prefix[0];
	struct search s = {.r = r};
	const struct ledger_visitor v = {selects ? enters_cb : nullptr, selects ? visit_cb : send_cb, &s, selects};
	int rc = walk_ledger(&s, &v, e);

	if (rc == -EBADMSG)
		rc = walk_files(&s, &v, e);
	if (rc == 0)
		send_selected(&s);
	r->result.latest = s.latest;
	buf_free(&s.taken);
	buf_free(&s.page);
	return rc;
}
