/* SPDX-License-Identifier: Apache-2.0
 * Finds changed, missing and reordered entries. Three things must hold for a node's own chains: within a segment, each
 * entry continues the previous one; each segment continues an entry of an earlier one; and each anchor is present. */
#include "features/audit/files.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PROBLEMS_MAX 100

/* An entry that is being looked for. */
struct wanted {
	struct segment of;           /* the segment that must contain it, or continue it */
	const struct anchor *anchor; /* NULL: the latter */
	struct entry_link link;
	bool is_found;
};

struct walk {
	struct segment segment;
	struct entry_link first, last; /* of the valid entries */
	struct entry_link origin;      /* what the first entry continues */
	bool is_damaged;
};

static void KEDGE_PRINTF(3, 4) report(struct check_result *r, const struct segment *s, const char *fmt, ...)
{
	struct check_problem problem = {0};
	va_list ap;

	if (r->problems.len >= PROBLEMS_MAX * sizeof problem)
		return;
	if (s)
		segment_name(s, problem.file);
	va_start(ap, fmt);
	(void)vsnprintf(problem.text, sizeof problem.text, fmt, ap);
	va_end(ap);
	buf_append(&r->problems, &problem, sizeof problem);
}

static bool continues(const struct walk *w, struct message_bin line, struct entry *e, struct check_result *r)
{
	unsigned long long last = w->last.seq;

	if (!entry_parse(line, e))
		report(r, &w->segment, "the line after entry %llu is not an entry", last);
	else if (!entry_hash_matches(e))
		report(r, &w->segment, "entry %llu was changed", (unsigned long long)e->link.seq);
	else if (last && e->previous.seq != last)
		report(r, &w->segment, "entry %llu follows entry %llu: entries are missing or reordered",
		       (unsigned long long)e->link.seq, last);
	else if (last && !entry_link_equals(&e->previous, &w->last))
		report(r, &w->segment, "entry %llu was changed or replaced: the next entry has another hash for it",
		       last);
	else
		return true;
	return false;
}

static void mark(struct wanted *wanted, size_t n, const struct segment *s, const struct entry_link *link)
{
	for (size_t i = 0; i < n; i++) {
		struct wanted *w = &wanted[i];

		if (entry_link_equals(&w->link, link) && (w->anchor ? w->of.order == s->order : w->of.order > s->order))
			w->is_found = true;
	}
}

/* Stops at the first problem. False: the segment has expired since it was listed. */
static bool walk(const char *dir, struct walk *w, struct wanted *wanted, size_t n_wanted, struct check_result *r)
{
	struct message_bin rest, line;
	struct buf data = {0};
	struct err error = {0};
	struct entry e;
	int rc = segment_read(dir, &w->segment, &data, &error);

	w->is_damaged = rc < 0;
	if (rc < 0 && rc != -ENOENT)
		report(r, &w->segment, "cannot be read: %s", strerror(-rc));
	for (rest = bytes_of(&data); !w->is_damaged && rest.n > 0;) {
		if (!entry_next_line(&rest, &line))
			line = (struct message_bin){rest.p, 0};
		w->is_damaged = !continues(w, line, &e, r);
		if (w->is_damaged)
			break;
		if (w->last.seq == 0) {
			w->first = e.link;
			w->origin = e.previous;
		}
		w->last = e.link;
		mark(wanted, n_wanted, &w->segment, &e.link);
		r->entries++;
	}
	buf_free(&data);
	return rc != -ENOENT;
}

void check_copies(const char *dir, uint32_t own_number, struct check_result *ret)
{
	struct segments all;
	struct err e = {0};

	if (segments_list(dir, NULL, &all, &e) < 0)
		report(ret, NULL, "%s", e.text);
	for (size_t i = 0; i < all.n; i++) {
		struct walk w = {.segment = all.v[i]};
		bool is_recent = i + CHAIN_SEGMENTS_FEW >= all.n ||
				 !segment_same_chain(&all.v[i], &all.v[i + CHAIN_SEGMENTS_FEW]);

		/* Only the newest segments give anchors, so that these fit into a request. They link to the older ones.
		 */
		if (w.segment.number != own_number && walk(dir, &w, NULL, 0, ret) && w.last.seq > 0 && is_recent)
			buf_append(&ret->anchors, &(struct anchor){w.segment, w.last, ""}, sizeof(struct anchor));
	}
	free(all.v);
}

/* ---- this node's chains ---- */

struct chain {
	struct walk *walks; /* oldest first */
	size_t n;
	bool is_full;
};

static const struct walk *walk_of(const struct chain *c, uint64_t order)
{
	for (size_t i = 0; i < c->n; i++)
		if (c->walks[i].segment.order == order)
			return &c->walks[i];
	return NULL;
}

static void report_anchor(const struct chain *c, const struct anchor *a, struct check_result *r)
{
	const struct walk *w = walk_of(c, a->segment.order);
	unsigned long long seq = a->link.seq;
	char witness[NAME_BYTES_MAX + 32] = "the running kedged";

	if (a->holder[0])
		(void)snprintf(witness, sizeof witness, "the copy on %s", a->holder);
	if (!w && !(c->is_full && a->segment.order < c->walks[0].segment.order))
		report(r, &a->segment, "the file is missing; according to %s, it ends with entry %llu", witness, seq);
	else if (w && !w->is_damaged && w->last.seq < seq)
		report(r, &a->segment, "entries are missing at the end; according to %s, it reaches entry %llu",
		       witness, seq);
	else if (w && !w->is_damaged)
		report(r, &a->segment, "entries up to %llu were rewritten: the hash differs from that of %s", seq,
		       witness);
}

static void report_origin(const struct chain *c, const struct wanted *origin, struct check_result *r)
{
	const struct walk *w = walk_of(c, origin->of.order);

	if (c->is_full && (w == c->walks || origin->link.seq < c->walks[0].first.seq))
		return;
	if (w == c->walks || !w[-1].is_damaged)
		report(r, &origin->of, "the file continues entry %llu, which is missing or was rewritten",
		       (unsigned long long)origin->link.seq);
}

/* The entries of @w that other nodes vouch for. */
static uint64_t count_anchored(const struct walk *w, const struct wanted *wanted, size_t n)
{
	uint64_t most = 0;

	for (const struct wanted *a = wanted; a < wanted + n; a++)
		if (a->anchor && a->anchor->holder[0] && a->is_found && a->of.order == w->segment.order &&
		    a->link.seq - w->origin.seq > most)
			most = a->link.seq - w->origin.seq;
	return most;
}

/* Newest first, so that the entry that a segment continues is known before the segment that has it is read. */
static void check_chain(const char *dir, const struct segments *files, struct wanted *wanted, size_t n,
			struct check_result *r)
{
	struct walk *walks = xcalloc(files->n + 1, sizeof *walks);
	struct chain c = {.walks = walks + files->n,
			  .is_full = files->n + 1 >= CHAIN_SEGMENTS_FEW || segments_are_full(files, TRAIL_BYTES_MIN)};

	for (size_t i = files->n; i > 0; i--) {
		struct walk *w = &walks[i - 1];

		w->segment = files->v[i - 1];
		if (!walk(dir, w, wanted, n, r))
			break;
		c.walks = w;
		c.n++;
		r->anchored += count_anchored(w, wanted, n);
		if (w->origin.seq > 0)
			wanted[n++] = (struct wanted){.of = w->segment, .link = w->origin};
	}
	for (size_t i = 0; i < n; i++)
		if (!wanted[i].is_found && wanted[i].anchor)
			report_anchor(&c, wanted[i].anchor, r);
		else if (!wanted[i].is_found)
			report_origin(&c, &wanted[i], r);
	free(walks);
}

void check_own(const char *dir, uint32_t own_number, const struct anchor *anchors, size_t n, struct check_result *ret)
{
	for (struct segment chain = {.number = own_number}; chain.stream < STREAMS; chain.stream++) {
		struct segments files;
		struct wanted *wanted;
		struct err e = {0};
		size_t n_wanted = 0;

		if (segments_list(dir, &chain, &files, &e) < 0)
			report(ret, NULL, "%s", e.text);
		wanted = xcalloc(n + files.n + 1, sizeof *wanted);
		for (size_t i = 0; i < n; i++) {
			const struct anchor *a = &anchors[i];

			if (segment_same_chain(&a->segment, &chain))
				wanted[n_wanted++] = (struct wanted){.of = a->segment, .anchor = a, .link = a->link};
		}
		check_chain(dir, &files, wanted, n_wanted, ret);
		free(wanted);
		free(files.v);
	}
}

void check_result_free(struct check_result *r)
{
	buf_free(&r->anchors);
	buf_free(&r->problems);
}
