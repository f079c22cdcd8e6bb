/* SPDX-License-Identifier: Apache-2.0
 * Applies committed entries in order, without stalling the loop (L59). An entry waits if no time is left. A
 * large one is applied on a thread, while the loop continues with the earlier state. */
#include "consensus/internal.h"

#include "store/background.h"
#include "store/copy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE_MS  3000
#define LARGE_BODIES 48 /* more than in the failover of any VM */

struct waiting_entry {
	struct waiting_entry *next;
	uint64_t index;
	bool is_large, is_skipped;
	struct store *store; /* to which it is applied */
	raft_time forked_at;
	int rc;
	struct store_result result;
	size_t n;
	uint8_t bytes[];
};

/* [any] */
static void apply_cb(struct consensus *c, void *entry)
{
	struct waiting_entry *e = entry;

	e->rc = (e->is_skipped ? store_skip : store_apply)(e->store, e->index, e->bytes, e->n, &e->result);
	if (e->store != c->store)
		store_read_ahead(e->store);
}

static void applied_cb(struct consensus *c, void *entry)
{
	struct waiting_entry *e = entry;
	char what[40];

	if (c->backlog.is_forked)
		store_join(c->store, e->store);
	if (e->rc < 0) {
		(void)snprintf(what, sizeof what, "Raft log entry %llu", (unsigned long long)e->index);
		fsm_too_new(c, what);
	}
	c->backlog.first = e->next;
	c->backlog.is_forked = false;
	if (c->cb.applied)
		c->cb.applied(c->cb.ctx, e->index, e->bytes, e->n);
	for (struct proposal *p = c->proposals; p; p = p->next)
		if (!p->is_barrier && p->req.apply.index == e->index)
			p->result = e->result;
	free(e);
}

/* The first entry, if it has this size and may be applied now. */
static struct waiting_entry *admit(struct consensus *c, bool is_large)
{
	struct waiting_entry *e = c->backlog.first;
	enum consensus_admission admission = CONSENSUS_APPLY;

	if (!e || e->is_large != is_large || c->backlog.is_forked || snapshot_precedes(c, e->index))
		return NULL;
	if (c->cb.admit)
		admission = c->cb.admit(c->cb.ctx, e->index, e->bytes, e->n);
	e->is_skipped = admission == CONSENSUS_SKIP;
	return admission == CONSENSUS_LATER ? NULL : e;
}

static void apply_small(struct consensus *c)
{
	for (struct waiting_entry *e; (e = admit(c, false));) {
		e->store = c->store;
		apply_cb(c, e);
		applied_cb(c, e);
	}
}

static void start_large(struct consensus *c)
{
	struct waiting_entry *e = admit(c, true);

	if (!e)
		return;
	e->forked_at = c->io->time(c->io);
	e->store = store_fork(c->store);
	c->backlog.is_forked = e->is_large = e->store != NULL;
	if (e->store)
		work_start(c, apply_cb, applied_cb, e);
}

void backlog_add(struct consensus *c, uint64_t index, const struct raft_buffer *entry)
{
	struct waiting_entry *e = xcalloc(1, sizeof *e + entry->len);
	struct command_head head;

	e->index = index;
	e->n = entry->len;
	memcpy(e->bytes, entry->base, e->n);
	e->is_large = c->started && message_decode(&command_head_type, e->bytes, e->n, &head, NULL) == 0 &&
		      head.bodies >= LARGE_BODIES && !(c->cb.replays && c->cb.replays(c->cb.ctx));
	*(c->backlog.first ? &c->backlog.last->next : &c->backlog.first) = e;
	c->backlog.last = e;
	if (c->backlog.first == e)
		apply_small(c);
}

uint64_t backlog_applied(struct consensus *c)
{
	return c->backlog.first ? c->backlog.first->index - 1 : raft_last_applied(&c->raft);
}

void backlog_clear(struct consensus *c)
{
	work_wait(c);
	work_collect(c);
	for (struct waiting_entry *e; (e = c->backlog.first); free(e))
		c->backlog.first = e->next;
}

void consensus_begin(struct consensus *c)
{
	bool was_forked = c->backlog.is_forked;

	/* A node whose state hangs must lose its lease and the leadership, so the loop then hangs with it. */
	if (was_forked && c->io->time(c->io) > c->backlog.first->forked_at + PATIENCE_MS)
		work_wait(c);
	work_collect(c);
	if (!was_forked) /* a large entry gets its own iteration */
		apply_small(c);
}

void consensus_end(struct consensus *c)
{
	store_commit_paced(c->store, c->io->time(c->io) * USEC_PER_MS);
	snapshot_step(c);
	witness_prepare_offer(c);
	start_large(c);
	if (c->backlog.first && !c->backlog.is_forked && c->cb.wake)
		c->cb.wake(c->cb.ctx);
}
