/* SPDX-License-Identifier: Apache-2.0
 * The threads of tasks, and their calls into kedged's loop. */
#include "features/backup/internal.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#define SLEEP_STEP   (50 * USEC_PER_MS)
#define REPEAT_AFTER (200 * USEC_PER_MS)

static void *thread_cb(void *arg)
{
	struct task *t = arg;

	t->run(t);
	t->thread.has_ended = true;
	return NULL;
}

void task_start(struct backups *b, struct task *t)
{
	t->backups = b;
	t->next = b->tasks;
	b->tasks = t;
	CHECK(pthread_create(&t->thread.id, NULL, thread_cb, t) == 0);
}

void task_free(struct task *t)
{
	CHECK(pthread_join(t->thread.id, NULL) == 0);
	buf_free(&t->effect);
	buf_free(&t->answer);
	buf_free(&t->thread.response);
	free(t);
}

void tasks_serve(struct backups *b)
{
	CHECK(pthread_mutex_lock(&b->mutex) == 0);
	for (struct task *t = b->tasks; t; t = t->next) {
		if (!t->thread.function)
			continue;
		t->thread.rc = t->thread.function(t, t->thread.arg);
		if (t->thread.rc == CALL_AGAIN)
			continue;
		t->thread.function = NULL;
		CHECK(pthread_cond_broadcast(&b->called) == 0);
	}
	CHECK(pthread_mutex_unlock(&b->mutex) == 0);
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

int task_call(struct task *t, task_function function, void *arg)
{
	struct backups *b = t->backups;
	int rc;

	CHECK(pthread_mutex_lock(&b->mutex) == 0);
	t->thread.function = function;
	t->thread.arg = arg;
	if (!b->is_closing)
		CHECK(uv_async_send(b->wake) == 0);
	while (t->thread.function && !b->is_closing)
		CHECK(pthread_cond_wait(&b->called, &b->mutex) == 0);
	rc = t->thread.function ? task_cancelled(t) : t->thread.rc;
	t->thread.function = NULL;
	CHECK(pthread_mutex_unlock(&b->mutex) == 0);
	return rc;
}

int task_sleep(struct task *t, usec_t duration)
{
	for (usec_t end = clock_boottime() + duration; !t->control.cancel; (void)usleep(SLEEP_STEP))
		if (clock_boottime() >= end)
			return 0;
	return task_cancelled(t);
}

/* ---- requests ---- */

struct submission {
	struct caller caller;
	const char *method;
	const struct arg *args;
	bool is_sent;
};

static void responded_cb(void *ctx, const struct reply *reply)
{
	struct task *t = ctx;

	if (t->backups->is_closing) /* the thread no longer waits */
		return;
	t->thread.response.len = 0;
	buf_append(&t->thread.response, reply->raw.p, reply->raw.n);
	t->thread.has_response = true;
}

static int submit_cb(struct task *t, void *arg)
{
	struct submission *s = arg;

	if (!s->is_sent) {
		s->is_sent = true;
		t->thread.has_response = false;
		s->caller.is_raw = true;
		call_send(s->caller, s->method, s->args, responded_cb, t);
	}
	return t->thread.has_response ? 0 : CALL_AGAIN;
}

int task_request(struct task *t, struct caller caller, const char *method, const struct arg *args, struct unpack *u,
		 const struct msgpack_object **ret_result)
{
	int rc = task_call(t, submit_cb, &(struct submission){.caller = caller, .method = method, .args = args});
	struct reply reply;

	if (rc < 0)
		return rc;
	if (call_open(u, t->thread.response.data, t->thread.response.len, &reply) < 0)
		t->error = reply.error;
	*ret_result = reply.result;
	return reply.error.code;
}

/* A node that is cut off for good must still be able to cancel the task. */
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
	uint64_t index = 0;
	int rc;

	do {
		const struct msgpack_object *result = NULL;
		struct unpack u = {0};

		rc = task_request(t, t->backups->config.caller, method, request, &u, &result);
		(void)unpack_u64(unpack_key(result, "index"), &index);
		unpack_free(&u);
	} while (call_is_transient(rc) && task_sleep(t, REPEAT_AFTER) == 0);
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
