/* SPDX-License-Identifier: Apache-2.0
 * Applies committed entries in order, without stalling the loop (L59). An entry waits if no time is left. A
 * large one is applied on a thread, while the loop continues with the earlier state. */
#include "consensus/internal.h"

#include "store/database/background.h"
#include "store/volumes/copy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE_MS        3000
#define COMMIT_PATIENCE_MS 10000
#define COMMIT_EVERY_MS    1000
#define LARGE_BODIES       48 /* more than in the failover of any VM */

struct waiting_entry {
	struct waiting_entry *next;
	uint64_t index;
	bool is_large, is_skipped;
	struct store *store; /* to which it is applied */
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

static bool has_thread(const struct consensus *c)
{
	return c->backlog.is_forked || c->backlog.is_committing;
}

/* The first entry, if it has this size and may be applied now. */
static struct waiting_entry *admit(struct consensus *c, bool is_large)
{
	struct waiting_entry *e = c->backlog.first;
	enum consensus_admission admission = CONSENSUS_APPLY;

	if (!e || e->is_large != is_large || has_thread(c) || snapshot_precedes(c, e->index))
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
	c->backlog.waits_until = c->io->time(c->io) + PATIENCE_MS;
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
	if (has_thread(c) && c->io->time(c->io) > c->backlog.waits_until)
		work_wait(c);
	work_collect(c);
	if (!was_forked) /* a large entry gets its own iteration */
		apply_small(c);
}

/* [any] */
static void commit_cb(struct consensus *, void *writer)
{
	store_commit(writer);
}

static void committed_cb(struct consensus *c, void *writer)
{
	store_join(c->store, writer);
	c->backlog.is_committing = false;
	c->backlog.next_commit = c->io->time(c->io) + COMMIT_EVERY_MS;
}

static bool needs_commit(struct consensus *c, const struct waiting_entry *e)
{
	return e && (e->is_large || snapshot_precedes(c, e->index));
}

static bool is_strained(const struct log_pace *pace)
{
	usec_t now = clock_boottime();

	return now < pace->strained_until || (pace->waits_since && now - pace->waits_since >= DISK_STRAIN);
}

/* Even a write to the page cache can wait for a busy disk. The loop risks that only if the disk has just stored these
 * entries promptly. False: the commit is postponed for that. */
static bool commit(struct consensus *c)
{
	const struct log_pace *pace = c->backlog.pace;
	raft_time now = c->io->time(c->io);
	struct store *writer = NULL;

	if (has_thread(c) || store_is_committed(c->store))
		return true;
	if (pace && is_strained(pace)) {
		if (now < c->backlog.next_commit && !needs_commit(c, c->backlog.first))
			return false;
		writer = store_fork_commit(c->store);
	} else if (pace && pace->waits_since && pace->stored < store_applied(c->store)) {
		return false;
	}
	if (!writer) {
		store_commit_paced(c->store, now * USEC_PER_MS);
		return true;
	}
	c->backlog.is_committing = true;
	c->backlog.waits_until = now + COMMIT_PATIENCE_MS;
	work_start(c, commit_cb, committed_cb, writer);
	return true;
}

void consensus_end(struct consensus *c)
{
	if (commit(c)) { /* these would commit on the loop */
		snapshot_step(c);
		witness_prepare_offer(c);
		start_large(c);
	}
	if (c->backlog.first && !has_thread(c) && c->cb.wake)
		c->cb.wake(c->cb.ctx);
}
