/* SPDX-License-Identifier: Apache-2.0
 * Runs each task in its own thread, and lets that thread call functions and send requests on kedged's event loop. */
#include "features/backup/internal.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SLEEP_STEP   (50 * USEC_PER_MS)
#define REPEAT_AFTER (200 * USEC_PER_MS)

static void *thread_cb(void *arg)
{
	struct task *t = arg;

	t->run(t);
	t->thread.has_ended = true;
	return NULL;
}

void task_add(struct backups *b, struct task *t)
{
	CHECK(!t->backups && b->builtin_ops && b->site_ops);
	t->backups = b;
	t->builtin = t->builtin ? t->builtin : xcalloc(1, b->builtin_ops->task_bytes);
	t->site = t->site ? t->site : xcalloc(1, b->site_ops->task_bytes);
	t->next = b->tasks;
	b->tasks = t;
}

void task_start(struct backups *b, struct task *t)
{
	CHECK(t->run && !t->job.id[0]); /* agent/job/runner.c runs the jobs */
	task_add(b, t);
	t->thread.is_started = true;
	CHECK(pthread_create(&t->thread.id, NULL, thread_cb, t) == 0);
}

void task_free(struct task *t)
{
	CHECK(!t->thread.is_started || pthread_join(t->thread.id, NULL) == 0);
	free(t->builtin);
	free(t->site);
	buf_free(&t->effect);
	buf_free(&t->answer);
	pending_call_forget(&t->thread.call);
	free(t);
}

int task_cancelled(struct task *t)
{
	return err_set(&t->error, -ECANCELED, "cancelled");
}

void task_warn(struct task *t, const char *format, ...)
{
	size_t used = strlen(t->warning);
	va_list ap;

	(void)snprintf(t->warning + used, sizeof t->warning - used, "%s", used ? "; " : "");
	used = strlen(t->warning);
	va_start(ap, format);
	(void)vsnprintf(t->warning + used, sizeof t->warning - used, format, ap);
	va_end(ap);
}

struct invocation {
	struct task *task;
	task_function function;
	void *arg;
};

static int invoke_cb(void *arg)
{
	const struct invocation *i = arg;

	return i->function(i->task, i->arg);
}

int task_call(struct task *t, task_function function, void *arg)
{
	return job_on_loop(t->backups->gate, invoke_cb, &(struct invocation){t, function, arg}, &t->error);
}

int task_sleep(struct task *t, usec_t duration)
{
	for (usec_t end = clock_boottime() + duration; !t->control.cancel; (void)usleep(SLEEP_STEP))
		if (clock_boottime() >= end)
			return 0;
	return task_cancelled(t);
}

/* ---- requests ---- */

int task_request(struct task *t, struct caller caller, const char *method, const struct arg *args,
		 const struct msgpack_object **ret_result)
{
	const struct job_client client = {.gate = t->backups->gate, .caller = caller, .call = &t->thread.call};

	return job_call(&client, method, args, ret_result, &t->error);
}

/* Waits until this node has applied the log index at @arg. The wait can be cancelled, because a node that is cut off
 * for good would never get the entry. */
static int applied_cb(struct task *t, void *arg)
{
	if (store_applied(t->backups->config.store) >= *(const uint64_t *)arg)
		return 0;
	return t->control.cancel ? task_cancelled(t) : CALL_AGAIN;
}

int task_await_entry(struct task *t, uint64_t index)
{
	return task_call(t, applied_cb, &index);
}

int task_change(struct task *t, const char *method, const struct arg *args)
{
	const struct arg *request = ARGS(ARG_ALL(args), ARG_NEW_SESSION);
	const struct msgpack_object *result;
	uint64_t index = 0;
	int rc;

	do
		rc = task_request(t, t->backups->config.caller, method, request, &result);
	while (call_is_transient(rc) && task_sleep(t, REPEAT_AFTER) == 0);
	(void)unpack_u64(unpack_key(result, "index"), &index);
	return rc < 0 ? rc : task_await_entry(t, index);
}

int task_commit(struct task *t, const struct buf *commands)
{
	return task_change(t, "backup.report", ARGS(ARG_BIN("commands", commands->data, commands->len)));
}

int task_commit_one(struct task *t, const struct message_type *type, const void *command)
{
	struct buf encoded = {0};
	int rc;

	message_encode(type, command, &encoded);
	rc = task_commit(t, &encoded);
	buf_free(&encoded);
	return rc;
}
