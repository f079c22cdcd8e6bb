/* SPDX-License-Identifier: Apache-2.0
 * Keeps the leader's tasks for heartbeats running, and passes the heartbeats to and from kedge-backup, which accesses
 * the target. */
#include "features/second_site/channel.h"

#include "base/backoff.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define SLEEP_STEP    (20 * USEC_PER_MS)
#define SLEEP_STEPS   100                /* a long sleep checks for cancellation this often per period */
#define KEPT_OPEN_MAX (5 * USEC_PER_SEC) /* kedge-backup exits before a longer sleep: it keeps a mount busy */

/* ---- functions that run on the event loop ---- */

static bool channels_manage(const struct task *t)
{
	return t->run == channel_read || t->run == channel_write;
}

struct channel *channel_find(const struct backups *b, task_run run, const char *target, const char *peer)
{
	for (struct task *t = b->tasks; t; t = t->next)
		if (t->run == run && strcmp(t->spec.source.key.target, target) == 0 &&
		    strcmp(CONTAINER_OF(t, struct channel, task)->peer, peer) == 0)
			return CONTAINER_OF(t, struct channel, task);
	return NULL;
}

/* Returns the shortest heartbeat period of the plans with @target and @peer, or 0 if there is no such plan. */
static usec_t period_of(const struct site_plans *plans, const char *target, const char *peer)
{
	usec_t shortest = 0;

	for (size_t i = 0; i < plans->n; i++) {
		const struct recovery_plan_spec *plan = &plans->v[i];
		usec_t period = plan->rpo ? plan->rpo / HEARTBEATS_PER_RPO : plan->interval;

		if (strcmp(plan->target, target) == 0 && strcmp(plan->peer, peer) == 0 &&
		    (!shortest || period < shortest))
			shortest = period;
	}
	return shortest < HEARTBEAT_PERIOD_MAX ? shortest : HEARTBEAT_PERIOD_MAX;
}

/* Returns the revision of @target, or 0 if this node must run no channels for it: the node is not the leader, or the
 * target is gone. */
static uint64_t revision_of(const struct backups *b, const char *target)
{
	struct store_resource row;

	return node_leads(b->config.node) && store_resource(b->config.store, BACKUP_TARGET_KIND, target, &row)
		       ? row.revision
		       : 0;
}

/* Starts the channel that runs @run for the target and peer of @plan, unless it exists or must not run here. */
static void start_channel(struct backups *b, const struct site_plans *plans, const struct recovery_plan_spec *plan,
			  task_run run)
{
	usec_t period = period_of(plans, plan->target, plan->peer);
	struct channel *c;

	if (!period || channel_find(b, run, plan->target, plan->peer) || !revision_of(b, plan->target))
		return;
	c = xcalloc(1, sizeof *c);
	c->task.run = run;
	c->task.is_managed = true;
	c->task.spec.source.key = repository_key(plan->target, "");
	memcpy(c->peer, plan->peer, sizeof c->peer);
	c->target_revision = revision_of(b, plan->target);
	c->period = period;
	c->started = clock_boottime();
	c->plans = plans;
	task_start(b, &c->task);
}

void channels_step(struct backups *b, const struct site_plans *plans)
{
	for (struct task *t = b->tasks; t; t = t->next) {
		const struct channel *c = channels_manage(t) ? CONTAINER_OF(t, struct channel, task) : NULL;
		const char *target = t->spec.source.key.target;

		if (c &&
		    (c->period != period_of(plans, target, c->peer) || c->target_revision != revision_of(b, target)))
			t->control.cancel = true;
	}
	for (size_t i = 0; i < plans->n; i++) {
		start_channel(b, plans, &plans->v[i], channel_write);
		start_channel(b, plans, &plans->v[i], channel_read);
	}
}

int channel_check(struct channel *c)
{
	return c->task.control.cancel || !node_leads(c->task.backups->config.node) ? task_cancelled(&c->task) : 0;
}

const char *channel_identity(const struct site_vm *row)
{
	return row->identity[0] ? row->identity : row->uuid;
}

/* Records the task's error in the channel if @has_failed is not NULL, and otherwise clears the recorded error. */
static int record_error_cb(struct task *t, void *has_failed)
{
	struct channel *c = CONTAINER_OF(t, struct channel, task);

	text_fit(c->error, sizeof c->error, has_failed ? t->error.text : "");
	if (!has_failed || !c->failing_since)
		c->failing_since = has_failed ? clock_boottime() : 0;
	return 0;
}

/* ---- functions that run in the task's thread ---- */

static void close_process(struct channel *c)
{
	operation_close(&c->op);
	if (c->file >= 0)
		(void)close(c->file);
	c->file = -1;
}

/* Starts kedge-backup on the channel's directory, and passes it the memory file through which heartbeats are
 * exchanged. */
static int open_process(struct channel *c)
{
	const char *own = c->task.backups->config.cluster;
	bool writes = c->task.run == channel_write;
	char path[BACKUP_PATH_BYTES];
	int rc;

	c->file = memfd_create("heartbeat", MFD_CLOEXEC);
	if (c->file < 0)
		return err_set(&c->task.error, -EAGAIN, "cannot create a memory file: %s", strerror(errno));
	(void)snprintf(path, sizeof path, "%.39s/.heartbeats/%.39s", writes ? own : c->peer, writes ? c->peer : own);
	c->op = (struct operation){.task = c->borrower ? c->borrower : &c->task,
				   .source = &c->task.spec.source,
				   .request = {.operation = writes ? REPOSITORY_ANNOUNCE : REPOSITORY_LISTEN,
					       .patience_sec = DELTAS_PATIENCE_SEC},
				   .path = path};
	rc = operation_open(&c->op);
	c->op.path = NULL;
	return rc < 0 ? rc : operation_send(&c->op, &repository_file_type, &(struct repository_file){0}, c->file);
}

/* Encodes c->heartbeat into the memory file, and stores its size in @ret_bytes. */
static int store_content(struct channel *c, uint64_t *ret_bytes)
{
	struct buf content = {0};
	bool is_stored;

	heartbeat_encode(&c->heartbeat, &content);
	is_stored = pwrite(c->file, content.data, content.len, 0) == (ssize_t)content.len;
	*ret_bytes = content.len;
	buf_free(&content);
	return is_stored ? 0 : err_set(&c->task.error, -EAGAIN, "it does not fit into memory");
}

/* Parses the first @bytes of the memory file into c->heartbeat. Returns -EINVAL unless they are a valid heartbeat from
 * the peer to this cluster. */
static int load_content(struct channel *c, uint64_t bytes)
{
	const struct heartbeat_header *header = &c->heartbeat.header;
	struct buf content = {0};
	bool is_valid = bytes <= HEARTBEAT_BYTES_MAX &&
			pread(c->file, buf_reserve(&content, bytes), bytes, 0) == (ssize_t)bytes &&
			heartbeat_parse(content.data, bytes, &c->heartbeat) == 0 &&
			strcmp(header->from, c->peer) == 0 && strcmp(header->to, c->task.backups->config.cluster) == 0;

	buf_free(&content);
	return is_valid ? 0 : err_set(&c->task.error, -EINVAL, "it is invalid, or belongs to other sites");
}

int channel_step(struct channel *c, uint32_t action, uint64_t number)
{
	struct repository_step step = {.action = action, .delta.number = number};
	int rc = c->file < 0 ? open_process(c) : 0;

	if (rc == 0 && action == HEARTBEAT_PUT)
		rc = store_content(c, &step.delta.bytes);
	if (rc == 0)
		rc = operation_step(&c->op, &step);
	if (rc == 0 && step.is_found && action != HEARTBEAT_TIDY)
		rc = load_content(c, step.delta.bytes);
	if (rc == 0 && (step.is_found || action == HEARTBEAT_PUT))
		c->number = step.delta.number;
	if (rc == 0 && c->failing_since)
		rc = task_call(&c->task, record_error_cb, NULL);
	return rc < 0 ? rc : step.is_found;
}

struct channel *channel_borrow(struct task *t)
{
	struct channel *c = xcalloc(1, sizeof *c);

	c->task.backups = t->backups;
	c->task.run = channel_read;
	c->borrower = t;
	c->file = -1;
	return c;
}

void channel_return(struct channel *c)
{
	close_process(c);
	buf_free(&c->heartbeat.entries);
	free(c);
}

int channel_peek(struct channel *c)
{
	struct heartbeat previous = c->heartbeat;
	int rc;

	c->heartbeat = (struct heartbeat){0};
	rc = channel_step(c, HEARTBEAT_FIND, 0);
	if (rc < 0)
		close_process(c);
	buf_free(rc == 1 ? &previous.entries : &c->heartbeat.entries);
	if (rc != 1)
		c->heartbeat = previous;
	return rc < 0 ? rc : 0;
}

void channel_rest(struct channel *c, usec_t end)
{
	if (end > clock_boottime() + KEPT_OPEN_MAX)
		close_process(c);
}

int channel_sleep(struct channel *c, usec_t end, const _Atomic usec_t *is_interrupted)
{
	usec_t step = c->period / SLEEP_STEPS > SLEEP_STEP ? c->period / SLEEP_STEPS : SLEEP_STEP;

	channel_rest(c, end);
	for (usec_t now; !c->task.control.cancel; (void)usleep((useconds_t)(end - now < step ? end - now : step))) {
		now = clock_boottime();
		if (now >= end || (is_interrupted && *is_interrupted))
			return 0;
	}
	return task_cancelled(&c->task);
}

static int note_failure(struct task *t)
{
	(void)err_wrap(&t->error, -EAGAIN, "%s",
		       t->run == channel_read ? "read the other site's heartbeat" : "write a heartbeat");
	return task_call(t, record_error_cb, t);
}

void channel_run(struct task *t, int (*attempt)(struct channel *c))
{
	struct channel *c = CONTAINER_OF(t, struct channel, task);
	usec_t pause = 0;

	c->file = -1;
	do {
		int rc = attempt(c);

		close_process(c);
		if (rc == -ECANCELED || (rc < 0 && note_failure(t) < 0))
			break;
		pause = rc == 1 ? 0 : backoff_next(HEARTBEAT_PERIOD_MIN, 2 * c->period, pause);
	} while (channel_sleep(c, clock_boottime() + pause, NULL) == 0);
	buf_free(&c->heartbeat.entries);
}
