/* SPDX-License-Identifier: Apache-2.0
 * Forwards this node's entries to each audit target. kedge-worker does the sending.
 *
 * The segments are the queue. The position in them is saved after each delivery, so an entry is sent at least once,
 * across outages of the receiver and restarts of kedged. */
#include "features/audit/internal.h"

#include "agent/service/service.h"
#include "base/cluster_name.h"
#include "features/audit/kinds/audit_target.h"
#include "features/audit/worker/syslog.h"
#include "proto/resource/resource.h"
#include "store/database/unreadable.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define BATCH_BYTES     (512u << 10) /* of each stream */
#define SEND_PAUSE      USEC_PER_SEC
#define RETRY_STEPS_MAX 15
#define FAILURES_ALERT  3
#define FACILITY        13 /* "log audit" in RFC 5424 */
#define SEVERITY_NOTICE 5
#define SEVERITY_WARN   4

/* The content of the file `forwarded-NAME`, in the node's byte order. */
struct position {
	uint64_t uid; /* of the target */
	uint64_t order[STREAMS], bytes[STREAMS];
};

/* While it is busy, the worker owns everything from @spec on. */
struct target {
	struct target *next;
	struct audit *audit;
	char name[NAME_BYTES_MAX];
	struct store_resource row;
	bool is_busy, is_dropped, is_deleted;
	bool has_succeeded; /* in the last delivery */
	usec_t not_before;
	unsigned failures; /* in a row */
	char problem[REASON_BYTES_MAX];
	uv_work_t work;
	struct job_control control;

	struct audit_target_spec spec;
	char path[PATH_BYTES_MAX + 2 * NAME_BYTES_MAX];
	char host[2 * NAME_BYTES_MAX], cluster_id[NAME_BYTES_MAX];
	bool is_loaded;
	struct segment cursors[STREAMS], ends[STREAMS];
	int rc;
	struct err error;
};

/* ---- on a worker thread ---- */

static void load_position(struct target *t)
{
	struct position saved = {0};
	struct buf data = {0};

	if (file_read(t->path, sizeof saved, &data, NULL) == 0 && data.len == sizeof saved)
		memcpy(&saved, data.data, sizeof saved);
	for (enum stream s = 0; s < STREAMS && saved.uid == t->row.uid; s++)
		t->cursors[s] = (struct segment){t->ends[s].number, s, saved.order[s], saved.bytes[s]};
	buf_free(&data);
	t->is_loaded = true;
}

static void save_position(const struct target *t)
{
	struct position position = {.uid = t->row.uid};

	for (enum stream s = 0; s < STREAMS; s++) {
		position.order[s] = t->cursors[s].order;
		position.bytes[s] = t->cursors[s].bytes;
	}
	(void)file_replace(t->path, &position, sizeof position, 0600, NULL); /* at worst, entries are sent again */
}

/* Appends a message of RFC 5424 for each line, framed as in RFC 6587. A counted message also ends with a newline, so a
 * server that expects plain lines still separates the entries. */
static void add_messages(const struct target *t, enum stream stream, struct message_bin lines, struct buf *ret)
{
	int priority = 8 * FACILITY + (stream == STREAM_REFUSALS ? SEVERITY_WARN : SEVERITY_NOTICE);
	bool is_counted = strcmp(t->spec.framing, "newline") != 0;
	struct message_bin line;
	struct entry e;

	while (entry_next_line(&lines, &line)) {
		char header[512];
		int n;

		if (!entry_parse(line, &e))
			continue;
		n = snprintf(header, sizeof header, "<%d>1 %.*s %s kedge %s %s - ", priority, (int)e.text[AUDIT_TIME].n,
			     (const char *)e.text[AUDIT_TIME].p, t->host, t->cluster_id,
			     stream == STREAM_REFUSALS ? "refusals" : "actions");
		if (is_counted)
			buf_printf(ret, "%zu ", (size_t)n + line.n + strlen("\n"));
		buf_printf(ret, "%s%.*s\n", header, (int)line.n, (const char *)line.p);
	}
}

static int collect(struct target *t, enum stream stream, struct segment *cursor, struct buf *ret)
{
	struct buf lines = {0};
	size_t before;
	int rc;

	do {
		before = lines.len;
		rc = segment_read_from(t->audit->dir, cursor, &t->ends[stream], SEGMENT_BATCH_BYTES, &lines, &t->error);
		cursor->bytes += lines.len - before;
	} while (rc == 0 && lines.len > before && lines.len < BATCH_BYTES);
	add_messages(t, stream, bytes_of(&lines), ret);
	buf_free(&lines);
	return rc;
}

static int run_worker(struct target *t, const struct buf *messages)
{
	const struct syslog_input input = {{(const uint8_t *)t->spec.url, strlen(t->spec.url)},
					   {(const uint8_t *)t->spec.ca, strlen(t->spec.ca)},
					   bytes_of(messages)};
	struct job_process process = {.request = {.kind = WORKER_SYSLOG, .settings = *t->audit->config.settings},
				      .input = memfd_create("kedge-syslog", MFD_CLOEXEC),
				      .control = &t->control};
	struct buf encoded = {0};
	int rc;

	if (process.input < 0)
		return err_set(&t->error, -errno, "create the worker's input: %s", strerror(errno));
	message_encode(&syslog_input_type, &input, &encoded);
	if (pwrite(process.input, encoded.data, encoded.len, 0) == (ssize_t)encoded.len)
		rc = job_run_worker(&process, &t->error);
	else
		rc = err_set(&t->error, -ENOMEM, "write the worker's input: out of memory");
	buf_free(&encoded);
	(void)close(process.input);
	return rc;
}

static void send_cb(uv_work_t *work)
{
	struct target *t = work->data;
	struct segment cursors[STREAMS];
	struct buf messages = {0};

	if (!t->is_loaded)
		load_position(t);
	memcpy(cursors, t->cursors, sizeof cursors);
	t->rc = 0;
	for (enum stream s = 0; s < STREAMS && t->rc == 0; s++)
		t->rc = collect(t, s, &cursors[s], &messages);
	if (t->rc == 0 && messages.len > 0)
		t->rc = run_worker(t, &messages);
	if (t->rc == 0)
		memcpy(t->cursors, cursors, sizeof cursors);
	if (t->rc == 0 && messages.len > 0)
		save_position(t);
	buf_free(&messages);
}

static void remove_position_cb(uv_work_t *work)
{
	(void)unlink(((struct target *)work->data)->path);
}

/* ---- on the loop ---- */

static void free_cb(uv_work_t *work, int status)
{
	(void)status;
	free(work->data);
}

static void release(struct target *t)
{
	if (t->is_deleted)
		CHECK(service_queue_work(t->audit->config.loop, &t->work, remove_position_cb, free_cb) == 0);
	else
		free(t);
}

static uint64_t forwarded_revision(const struct audit *a)
{
	uint64_t newest = 0;

	for (const struct target *t = a->targets; t; t = t->next) {
		if (!t->has_succeeded)
			return 0;
		if (t->row.revision > newest)
			newest = t->row.revision;
	}
	return newest;
}

static void update_status(struct audit *a)
{
	const struct target *t = a->targets;

	a->status.forwarded_revision = forwarded_revision(a);
	while (t && t->failures < FAILURES_ALERT)
		t = t->next;
	text_fit(a->status.forward_problem, sizeof a->status.forward_problem, t ? t->problem : "");
}

static void sent_cb(uv_work_t *work, int status)
{
	struct target *t = work->data;

	(void)status;
	t->is_busy = false;
	if (t->is_dropped) {
		release(t);
		return;
	}
	if (t->rc < 0) {
		(void)err_wrap(&t->error, t->rc, "%s", t->name);
		text_fit(t->problem, sizeof t->problem, t->error.text);
	}
	if (t->rc < 0 && t->failures == 0)
		log_warning("audit target %s; will retry", t->error.text);
	else if (t->rc == 0 && t->failures > 0)
		log_info("audit target %s: forwarding again", t->name);
	t->has_succeeded = t->rc == 0;
	t->failures = t->rc == 0 ? 0 : t->failures + (t->failures < RETRY_STEPS_MAX);
	t->not_before = clock_boottime() + SEND_PAUSE * (t->failures ? t->failures : 1);
	update_status(t->audit);
}

static void drop(struct target **at, bool is_deleted)
{
	struct target *t = *at;

	*at = t->next;
	t->is_dropped = true;
	t->is_deleted = is_deleted;
	t->control.cancel = true;
	if (!t->is_busy)
		release(t);
}

/* Sets the sender of @t's messages. The host name is NODE.CLUSTER, because servers sort their files by it. */
static void name_sender(struct target *t)
{
	struct store_cluster cluster = {0};
	char name[NAME_BYTES_MAX];

	store_cluster(t->audit->config.store, &cluster);
	cluster_name_outside(cluster.name, cluster.cluster, name);
	for (char *c = name; *c; c++)
		if (!isalnum((unsigned char)*c) && *c != '.')
			*c = '-';
	(void)snprintf(t->host, sizeof t->host, "%.63s.%s", t->audit->config.name, name);
	text_fit(t->cluster_id, sizeof t->cluster_id, cluster.cluster);
}

static void add(struct audit *a, const char *name)
{
	struct target *t = xcalloc(1, sizeof *t);
	struct buf spec = {0};
	struct unpack u = {0};

	t->audit = a;
	t->work.data = t;
	name_sender(t);
	text_fit(t->name, sizeof t->name, name);
	(void)snprintf(t->path, sizeof t->path, "%s/forwarded-%s", a->dir, t->name);
	(void)store_resource(a->config.store, AUDIT_TARGET_KIND, name, &t->row);
	if (store_spec(a->config.store, AUDIT_TARGET_KIND, name, &spec))
		(void)store_unpack(&u, &spec);
	note_read(kind_named(AUDIT_TARGET_KIND), u.root, &t->spec);
	unpack_free(&u);
	buf_free(&spec);
	t->next = a->targets;
	a->targets = t;
}

void forward_follow_store(struct audit *a)
{
	char names[AUDIT_TARGETS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(a->config.store, AUDIT_TARGET_KIND, "", names, AUDIT_TARGETS_MAX);

	for (struct target **at = &a->targets; *at;) {
		struct store_resource row;
		bool exists = store_resource(a->config.store, AUDIT_TARGET_KIND, (*at)->name, &row);

		if (exists && row.revision == (*at)->row.revision)
			at = &(*at)->next;
		else
			drop(at, !exists);
	}
	for (size_t i = 0; i < n; i++) {
		const struct target *t = a->targets;

		while (t && strcmp(t->name, names[i]) != 0)
			t = t->next;
		if (!t)
			add(a, names[i]);
	}
	update_status(a);
}

static bool is_behind(const struct audit *a, const struct target *t)
{
	bool has_more = !t->has_succeeded; /* one attempt confirms that an empty trail has nothing to send */

	for (enum stream s = 0; s < STREAMS; s++) {
		if (!a->chains[s].durable.is_loaded)
			return false;
		has_more |= !audit_is_at_end(a, s, &t->cursors[s]);
	}
	return has_more;
}

void forward_step(struct audit *a, usec_t now)
{
	for (struct target *t = a->targets; t; t = t->next) {
		if (t->is_busy || now < t->not_before || !is_behind(a, t))
			continue;
		for (enum stream s = 0; s < STREAMS; s++)
			t->ends[s] = a->chains[s].durable.end;
		t->is_busy = true;
		CHECK(service_queue_work(a->config.loop, &t->work, send_cb, sent_cb) == 0);
	}
}

void forward_close(struct audit *a)
{
	while (a->targets)
		drop(&a->targets, false);
}
