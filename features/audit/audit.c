/* SPDX-License-Identifier: Apache-2.0
 * The life cycle of the audit trail, and the queue between the loop and the disk. */
#include "features/audit/internal.h"
#include "agent/service/service.h"
#include "base/storage/data_file.h"
#include "features/audit/kinds/audit_policy.h"
#include "proto/resource/note.h"
#include "store/history/interruptions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define QUEUE_BYTES_MAX (2u << 20)          /* of each stream */
#define WRITE_PAUSE     (100 * USEC_PER_MS) /* the Raft log syncs on the same disk */
#define RETRY_PAUSE     USEC_PER_SEC
#define HUNG_AFTER      (20 * USEC_PER_SEC)
#define LOOK_EVERY      (250 * USEC_PER_MS)

constexpr int ENCRYPTED_AT_ONCE = 4; /* segments, for which new entries wait */
constexpr usec_t ENCRYPT_RETRY = 600 * USEC_PER_SEC;

struct audit *audit_open(const struct audit_config *config)
{
	struct audit *a = xcalloc(1, sizeof *a);

	a->config = *config;
	a->status.is_known = true;
	a->writing.work.data = a;
	CHECK(uv_rwlock_init(&a->copies) == 0);
	(void)snprintf(a->dir, sizeof a->dir, "%s/audit", config->dir);
	for (enum stream stream = 0; stream < STREAMS; stream++) {
		a->chains[stream].writer.end = (struct segment){.number = config->number, .stream = stream};
		a->chains[stream].durable = a->chains[stream].writer;
	}
	for (size_t i = 0; i < ARRAY_LEN(a->recorder.floods); i++)
		a->recorder.floods[i].sources.seed = random_u64();
	for (size_t i = 0; i < FOLLOWERS; i++)
		a->followers[i].audit = a;
	return a;
}

/* ---- the queue ---- */

static void add_draft(struct audit *a, struct own_chain *c, const struct buf *description, usec_t wall,
		      uint64_t repeats)
{
	entry_draft(wall, a->config.name, description, repeats, &c->queue);
	c->is_used = true;
	a->status.entries++;
}

static void describe_note(const char *action, const char *detail, struct buf *ret)
{
	entry_describe(&(struct audit_event){{[AUDIT_ACTION] = action, [AUDIT_DETAIL] = detail}}, ret);
}

/* After a loss, the queue must drain by half, so that one entry records the whole gap. */
static bool has_room(const struct own_chain *c)
{
	return c->queue.len + c->writing_bytes < (c->lost > 0 ? QUEUE_BYTES_MAX / 2 : QUEUE_BYTES_MAX);
}

static void record_loss(struct audit *a, struct own_chain *c)
{
	struct buf description = {0};

	if (c->lost == 0 || !has_room(c))
		return;
	describe_note("audit.lost", "entries were dropped because the disk did not accept them in time", &description);
	add_draft(a, c, &description, clock_cluster(), c->lost);
	buf_free(&description);
	c->lost = 0;
}

void audit_enqueue(struct audit *a, enum stream stream, const struct buf *description, usec_t wall, uint64_t repeats)
{
	struct own_chain *c = &a->chains[stream];

	record_loss(a, c);
	if (has_room(c)) {
		add_draft(a, c, description, wall, repeats);
		return;
	}
	if (c->lost++ == 0)
		log_error("the audit trail cannot be written, and its queue is full: entries are being dropped");
	a->status.lost++;
}

void audit_enqueue_note(struct audit *a, enum stream stream, const char *action, const char *detail, uint64_t repeats)
{
	struct buf description = {0};

	describe_note(action, detail, &description);
	audit_enqueue(a, stream, &description, clock_cluster(), repeats);
	buf_free(&description);
}

/* ---- writing ---- */

static void write_step(struct audit *a, usec_t now);

/* Encrypts some of the segments that predate encryption. Returns 0 if none is left, or an error if only failing ones
 * are. */
static int encrypt_some(struct audit *a, struct err *e)
{
	struct segments all;
	int rc = segments_list(a->dir, NULL, &all, e), n = 0;

	for (size_t i = 0; i < all.n && n < ENCRYPTED_AT_ONCE; i++) {
		int one;

		uv_rwlock_wrlock(&a->copies);
		one = segment_encrypt(a->dir, &all.v[i], e);
		uv_rwlock_wrunlock(&a->copies);
		n += one > 0;
		rc = one < 0 ? one : rc;
	}
	free(all.v);
	n += data_files_sweep(a->dir, NULL) > 0;
	return n > 0 ? n : rc;
}

static void note_encryption(struct audit *a)
{
	const struct writing *w = &a->writing;

	if (w->n_plain < 0)
		log_warning("cannot encrypt the audit trail: %s; will retry", w->encryption_error.text);
	a->encrypt_after =
		w->n_plain == 0 ? USEC_INFINITY : clock_boottime() + (w->n_plain < 0 ? ENCRYPT_RETRY : LOOK_EVERY);
}

static void write_cb(uv_work_t *work)
{
	struct audit *a = work->data;

	a->writing.rc = 0;
	for (struct own_chain *c = a->chains; c < a->chains + STREAMS && a->writing.rc == 0; c++)
		a->writing.rc = writer_append(a->dir, &c->writer, &c->writing, &a->writing.error);
	if (a->writing.encrypts)
		a->writing.n_plain = encrypt_some(a, &a->writing.encryption_error);
}

static void note_outcome(struct audit *a)
{
	char *problem = a->status.write_problem;

	if (a->writing.rc < 0 && !problem[0])
		log_warning("cannot write the audit trail: %s; will retry", a->writing.error.text);
	else if (a->writing.rc == 0 && problem[0])
		log_info("the audit trail is being written again");
	text_fit(problem, sizeof a->status.write_problem, a->writing.rc < 0 ? a->writing.error.text : "");
}

static void written_cb(uv_work_t *work, int status)
{
	struct audit *a = work->data;
	struct writer *actions = &a->chains[STREAM_ACTIONS].writer;

	(void)status;
	a->writing.is_busy = false;
	a->writing.not_before = clock_boottime() + (a->writing.rc < 0 ? RETRY_PAUSE : WRITE_PAUSE);
	note_outcome(a);
	if (a->writing.encrypts)
		note_encryption(a);
	for (struct own_chain *c = a->chains; c < a->chains + STREAMS; c++) {
		c->durable = c->writer;
		c->writing_bytes = c->writing.len;
		if (c->writing.len == 0)
			buf_free(&c->writing);
		record_loss(a, c);
	}
	if (actions->was_interrupted && !a->is_closed)
		audit_enqueue_note(a, STREAM_ACTIONS, WRITER_INTERRUPTED,
				   "kedged did not stop in order; the last entries of its previous run may be missing",
				   0);
	actions->was_interrupted = false;
	if (a->is_closed && a->writing.rc == 0)
		write_step(a, USEC_INFINITY);
}

static bool has_work(const struct audit *a, enum stream stream)
{
	const struct own_chain *c = &a->chains[stream];

	return c->queue.len > 0 || c->writing_bytes > 0 || !c->durable.is_loaded ||
	       c->durable.trail_bytes != a->trail_bytes;
}

static void write_step(struct audit *a, usec_t now)
{
	const bool encrypts = data_files_are_enabled() && !a->is_closed && now >= a->encrypt_after;
	struct writing *w = &a->writing;

	if (w->is_busy || now < w->not_before ||
	    (!encrypts && !has_work(a, STREAM_ACTIONS) && !has_work(a, STREAM_REFUSALS)))
		return;
	w->encrypts = encrypts;
	for (struct own_chain *c = a->chains; c < a->chains + STREAMS; c++) {
		if (c->queue.len > 0)
			buf_append(&c->writing, c->queue.data, c->queue.len);
		buf_free(&c->queue);
		c->writing_bytes = c->writing.len;
		c->writer.trail_bytes = a->trail_bytes;
	}
	w->is_busy = true;
	w->began = clock_boottime();
	CHECK(service_queue_work(a->config.loop, &w->work, write_cb, written_cb) == 0);
}

/* ---- retention ---- */

static void read_policy(struct audit *a)
{
	struct audit_policy_spec policy = {0};
	struct buf spec = {0};
	struct unpack u = {0};

	if (store_spec(a->config.store, AUDIT_POLICY_KIND, AUDIT_POLICY_NAME, &spec) &&
	    unpack_open(&u, spec.data, spec.len) == 0)
		note_read(kind_named(AUDIT_POLICY_KIND), u.root, &policy);
	a->trail_bytes = policy.size;
	unpack_free(&u);
	buf_free(&spec);
}

/* A chain will last twice as long as its newest half took to fill. Before that, a burst such as the setup of a site
 * says nothing. A full chain reaches back no further than it does now. The shorter chain counts. */
static struct audit_reach find_reach(const struct audit *a, usec_t wall)
{
	struct audit_reach reach = {.expected_us = USEC_INFINITY};
	usec_t limit = USEC_INFINITY;

	for (const struct own_chain *c = a->chains; c < a->chains + STREAMS; c++) {
		const struct chain_usage *u = &c->durable.usage;
		usec_t kept = u->oldest ? time_between(u->oldest, wall) : 0;

		if (!c->durable.is_loaded)
			return (struct audit_reach){0};
		if (u->half_since && 2 * time_between(u->half_since, wall) < reach.expected_us)
			reach.expected_us = 2 * time_between(u->half_since, wall);
		if (u->is_full && kept < limit)
			limit = kept;
		if (kept > reach.kept_us)
			reach.kept_us = kept;
	}
	reach.has_expired = limit != USEC_INFINITY;
	if (reach.has_expired)
		reach.kept_us = limit;
	if (limit < reach.expected_us)
		reach.expected_us = limit;
	reach.expected_us += reach.expected_us == 0;
	return reach;
}

/* ---- as a whole ---- */

bool audit_is_at_end(const struct audit *a, enum stream stream, const struct segment *cursor)
{
	const struct segment *end = &a->chains[stream].durable.end;

	return end->order == 0 || (cursor->order == end->order && cursor->bytes >= end->bytes);
}

const char *audit_obstacle(const struct audit *a, node_id_t node)
{
	return node == a->config.self || net_peer_is_up(a->config.net, node) ? NULL : "the node is unreachable";
}

void audit_step(struct audit *a)
{
	usec_t now = clock_boottime();

	if (now >= a->next_look) {
		recorder_step(a, now);
		gathers_step(a, now);
		if (a->next_look == 0 || a->changes != store_changes(a->config.store)) {
			followers_follow_store(a);
			forward_follow_store(a);
			read_policy(a);
		}
		a->status.reach = find_reach(a, clock_wall());
		followers_choose(a, now);
		a->changes = store_changes(a->config.store);
		a->next_look = now + LOOK_EVERY;
		if (a->writing.is_busy && now >= a->writing.began + HUNG_AFTER)
			text_fit(a->status.write_problem, sizeof a->status.write_problem, "the disk is unresponsive");
	}
	write_step(a, now);
	followers_step(a, now);
	forward_step(a, now);
}

void audit_link_down(struct audit *a, node_id_t node)
{
	for (size_t i = 0; a && i < FOLLOWERS; i++)
		if (a->followers[i].node == node)
			a->followers[i].node = 0; /* it may return with other files, or as another node */
}

const struct audit_status *audit_status(const struct audit *a)
{
	return &a->status;
}

void audit_close(struct audit *a)
{
	recorder_step(a, USEC_INFINITY);
	if (a->chains[STREAM_ACTIONS].is_used)
		audit_enqueue_note(a, STREAM_ACTIONS, WRITER_STOP, "", 0);
	a->is_closed = true;
	write_step(a, USEC_INFINITY);
	forward_close(a);
}

struct audit *audit_free(struct audit *a)
{
	if (!a)
		return NULL;
	for (struct own_chain *c = a->chains; c < a->chains + STREAMS; c++) {
		buf_free(&c->queue);
		buf_free(&c->writing);
	}
	for (size_t i = 0; i < FOLLOWERS; i++)
		buf_free(&a->followers[i].lines);
	gathers_free(a);
	uv_rwlock_destroy(&a->copies);
	free(a);
	return NULL;
}
