/* SPDX-License-Identifier: Apache-2.0
 * Schedules remote write for each metrics target. kedge-worker does the sending.
 *
 * Only the leader pushes, under labels that do not name it, so a series continues across elections. The other nodes
 * collect the same samples without sending them: after an election they know which series to mark as stale. */
#include "features/metrics/internal.h"

#include "features/metrics/kinds/metrics_target.h"
#include "features/metrics/worker/push.h"
#include "proto/resource/resource.h"
#include "store/database/unreadable.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define LOOK_EVERY    (500 * USEC_PER_MS)
#define RETRY_AFTER   (15 * USEC_PER_SEC) /* or the interval, if that is shorter */
#define TOKEN_MARGIN  120u                /* seconds before it expires, a token is replaced */
#define TOKEN_SEC_MAX 86400u

static_assert(METRICS_TARGET_TEXT_BYTES_MAX == PUSH_TEXT_BYTES_MAX, "fields are copied as a whole");
static_assert(LABELS_MAX + 3 <= PUSH_EXTERNAL_MAX, "cluster, instance and job are added");

/* While its lane is busy, the worker thread owns everything from @spec on. */
struct target {
	struct target *next;
	struct metrics_push_status status;
	uint64_t revision;
	bool is_deleted, is_sending;
	usec_t due, token_until;
	struct lane lane;
	struct task task;
	struct job_control control;

	struct metrics_target_spec spec;
	struct view view;
	struct buf secret, token;
	struct buf previous; /* the samples that the receiver has */
	struct buf output;
	int rc;
	struct err error;
};

static void forget(struct buf *secret)
{
	if (secret->len > 0)
		explicit_bzero(secret->data, secret->len);
	buf_free(secret);
}

static void target_free(struct target *t)
{
	forget(&t->token);
	buf_free(&t->previous);
	free(t);
}

/* ---- on a worker thread ---- */

static void add_label(struct buf *labels, const char *name, const char *value)
{
	struct push_label label = {0};

	text_fit(label.name, sizeof label.name, name);
	text_fit(label.value, sizeof label.value, value);
	message_encode(&push_label_type, &label, labels);
}

static void encode_input(const struct target *t, const struct buf *samples, struct buf *ret)
{
	const struct metrics_target_spec *spec = &t->spec;
	struct push_input input = {.secret = messages_in(&t->secret),
				   .token = messages_in(&t->token),
				   .wall_ms = t->view.wall / USEC_PER_MS,
				   .samples = messages_in(samples),
				   .previous = messages_in(&t->previous)};
	struct buf labels = {0};

	memcpy(input.url, spec->url, sizeof input.url);
	memcpy(input.token_url, spec->oauth2.token_url, sizeof input.token_url);
	memcpy(input.scope, spec->oauth2.scope, sizeof input.scope);
	memcpy(input.user, spec->oauth2.token_url[0] ? spec->oauth2.client_id : spec->user, sizeof input.user);
	for (size_t i = 0; i < spec->n_external_labels; i++)
		add_label(&labels, spec->external_labels[i].name, spec->external_labels[i].text);
	add_label(&labels, "cluster", t->view.cluster);
	add_label(&labels, "instance", t->view.cluster);
	add_label(&labels, "job", "kedge");
	input.labels = messages_in(&labels);
	message_encode(&push_input_type, &input, ret);
	buf_free(&labels);
}

static int output_cb(void *ctx, const void *p, size_t n, struct err *e)
{
	struct buf *output = ctx;

	if (output->len + n > 2 * PUSH_TOKEN_BYTES_MAX)
		return err_set(e, -EINVAL, "the worker's output is too long");
	buf_append(output, p, n);
	return 0;
}

static int run_worker(struct target *t, const struct buf *samples)
{
	struct job_process process = {.request = {.kind = WORKER_REMOTE_WRITE, .settings = *t->task.m->config.settings},
				      .input = memfd_create("kedge-push", MFD_CLOEXEC),
				      .control = &t->control,
				      .sink = output_cb,
				      .ctx = &t->output};
	struct buf input = {0};
	int rc;

	if (process.input < 0)
		return err_set(&t->error, -errno, "create the worker's input: %s", strerror(errno));
	encode_input(t, samples, &input);
	if (pwrite(process.input, input.data, input.len, 0) == (ssize_t)input.len)
		rc = job_run_worker(&process, &t->error);
	else
		rc = err_set(&t->error, -ENOMEM, "write the worker's input: out of memory");
	forget(&input);
	(void)close(process.input);
	return rc;
}

static void push_run(struct task *task)
{
	struct target *t = CONTAINER_OF(task, struct target, task);
	struct buf samples = {0};

	view_decode(&t->view);
	view_write_samples(&t->view, &samples);
	t->rc = t->is_sending ? run_worker(t, &samples) : 0;
	view_free(&t->view);
	if (t->rc < 0) {
		buf_free(&samples);
		return;
	}
	buf_free(&t->previous);
	t->previous = samples;
}

/* ---- on the loop ---- */

static void load_secret(struct store *store, const char *name, struct buf *ret)
{
	char *value = xcalloc(1, FIELD_LINES_BYTES_MAX + 1);
	struct buf stored = {0};
	struct unpack u = {0};

	if (store_resource_part(store, "secret", name, RESOURCE_SECRET, &stored) &&
	    unpack_open(&u, stored.data, stored.len) == 0)
		(void)unpack_str(unpack_key(u.root, "value"), value, FIELD_LINES_BYTES_MAX + 1);
	buf_append(ret, value, strlen(value));
	explicit_bzero(value, ret->len);
	unpack_free(&u);
	forget(&stored);
	free(value);
}

static void push_begin(struct task *task)
{
	struct target *t = CONTAINER_OF(task, struct target, task);

	view_take(task->m, &t->view);
	view_take_alerts(task->m, &t->view);
	t->view.push_interval = t->spec.interval;
	if (t->is_sending && t->spec.secret[0])
		load_secret(task->m->config.store, t->spec.secret, &t->secret);
	if (clock_boottime() >= t->token_until)
		forget(&t->token);
}

static void keep_token(struct target *t)
{
	struct message_bin output = messages_in(&t->output);
	struct push_token token;

	if (!messages_next(&push_token_type, &output, &token))
		return;
	forget(&t->token);
	buf_append(&t->token, token.token.p, token.token.n);
	if (token.lifetime_sec > TOKEN_SEC_MAX)
		token.lifetime_sec = TOKEN_SEC_MAX;
	token.lifetime_sec -= token.lifetime_sec > 2 * TOKEN_MARGIN ? TOKEN_MARGIN : token.lifetime_sec / 2;
	t->token_until = clock_boottime() + token.lifetime_sec * USEC_PER_SEC;
}

static void record_outcome(struct target *t)
{
	struct metrics_push_status *status = &t->status;
	usec_t retry = clock_boottime() + RETRY_AFTER;

	if (t->rc == 0) {
		if (status->failures > 0)
			log_info("metrics target %s: pushing again", status->name);
		status->succeeded_wall = clock_cluster();
		status->failures = 0;
		status->error[0] = '\0';
		keep_token(t);
		return;
	}
	if (status->failures++ == 0)
		log_warning("metrics target %s: %s", status->name, t->error.text);
	text_fit(status->error, sizeof status->error, t->error.text);
	forget(&t->token);
	if (retry < t->due)
		t->due = retry;
}

static void push_done(struct task *task)
{
	struct target *t = CONTAINER_OF(task, struct target, task);

	if (t->is_sending && !t->is_deleted)
		record_outcome(t);
	forget(&t->secret);
	forget(&t->output);
	if (t->is_deleted)
		target_free(t);
}

/* A push in progress is cancelled, and frees the target when it has ended. */
static void target_remove(struct target **at)
{
	struct target *t = *at;

	*at = t->next;
	t->is_deleted = true;
	t->control.cancel = true;
	if (t->lane.n == 0)
		target_free(t);
}

static void target_add(struct metrics *m, const char *name, uint64_t revision)
{
	struct target *t = xcalloc(1, sizeof *t);
	struct buf spec = {0};
	struct unpack u = {0};

	memcpy(t->status.name, name, sizeof t->status.name);
	t->revision = revision;
	if (store_spec(m->config.store, METRICS_TARGET_KIND, name, &spec))
		(void)store_unpack(&u, &spec);
	note_read(kind_named(METRICS_TARGET_KIND), u.root, &t->spec);
	unpack_free(&u);
	buf_free(&spec);
	t->next = m->targets.list;
	m->targets.list = t;
}

static uint64_t revision_of(const struct metrics *m, const char *name)
{
	struct store_resource row;

	return store_resource(m->config.store, METRICS_TARGET_KIND, name, &row) ? row.revision : 0;
}

/* A target that was changed starts afresh. */
static void follow_store(struct metrics *m)
{
	char names[METRICS_TARGETS_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(m->config.store, METRICS_TARGET_KIND, "", names, METRICS_TARGETS_MAX);

	for (struct target **at = &m->targets.list; *at;)
		if ((*at)->revision != revision_of(m, (*at)->status.name))
			target_remove(at);
		else
			at = &(*at)->next;
	for (size_t i = 0; i < n; i++) {
		const struct target *t = m->targets.list;

		while (t && strcmp(t->status.name, names[i]) != 0)
			t = t->next;
		if (!t)
			target_add(m, names[i], revision_of(m, names[i]));
	}
}

/* True: it has begun to work. */
static bool target_step(struct metrics *m, struct target *t, usec_t now)
{
	struct consensus_view raft;
	bool leads;

	consensus_view(m->config.consensus, &raft);
	leads = raft.is_leader;
	if (t->lane.n > 0 || !metrics_has_quorum(m) || leads != node_leads(m->config.node) ||
	    (now < t->due && leads == t->is_sending))
		return false;
	if (leads != t->is_sending) {
		t->status.failures = 0;
		t->status.succeeded_wall = 0;
		t->status.error[0] = '\0';
	}
	t->is_sending = leads;
	t->due = (now - t->due < 2 * LOOK_EVERY ? t->due : now) + t->spec.interval;
	t->task = (struct task){.begin = push_begin, .run = push_run, .done = push_done};
	lane_add(m, &t->lane, &t->task);
	return true;
}

void targets_step(struct metrics *m, usec_t now)
{
	struct targets *all = &m->targets;

	if (now < all->next_look)
		return;
	if (all->changes != store_changes(m->config.store))
		follow_store(m);
	all->changes = store_changes(m->config.store);
	for (struct target *t = all->list; t; t = t->next)
		if (target_step(m, t, now))
			return; /* the others follow in the next turns */
	all->next_look = now + LOOK_EVERY;
}

void targets_close(struct metrics *m)
{
	while (m->targets.list)
		target_remove(&m->targets.list);
}

const struct metrics_push_status *metrics_push_status(const struct metrics *m, size_t i)
{
	const struct target *t = m ? m->targets.list : NULL;

	for (; t && i > 0; i--)
		t = t->next;
	return t ? &t->status : NULL;
}
