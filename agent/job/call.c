/* SPDX-License-Identifier: Apache-2.0
 * Calls from the thread of a job into the loop. */
#include "agent/job/call.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <uv.h>

/* On the stack of its thread. It is in the list while @rc is CALL_AGAIN and the gate is open. */
struct waiter {
	struct waiter *next;
	int (*function)(void *arg);
	void *arg;
	int rc;
};

struct job_gate {
	uv_async_t wake;
	pthread_mutex_t mutex; /* guards the rest */
	pthread_cond_t served;
	struct waiter *waiters;
	bool is_closed;
};

struct job_gate *job_gate_open(struct uv_loop_s *loop)
{
	struct job_gate *g = xcalloc(1, sizeof *g);

	CHECK(uv_async_init(loop, &g->wake, NULL) == 0);
	CHECK(pthread_mutex_init(&g->mutex, NULL) == 0 && pthread_cond_init(&g->served, NULL) == 0);
	return g;
}

void job_gate_serve(struct job_gate *g)
{
	CHECK(pthread_mutex_lock(&g->mutex) == 0);
	for (struct waiter **at = &g->waiters, *w; (w = *at);) {
		w->rc = w->function(w->arg);
		if (w->rc == CALL_AGAIN) {
			at = &w->next;
			continue;
		}
		*at = w->next;
		CHECK(pthread_cond_broadcast(&g->served) == 0);
	}
	CHECK(pthread_mutex_unlock(&g->mutex) == 0);
}

void job_gate_close(struct job_gate *g)
{
	CHECK(pthread_mutex_lock(&g->mutex) == 0);
	g->is_closed = true;
	g->waiters = NULL;
	uv_close((uv_handle_t *)&g->wake, NULL);
	CHECK(pthread_cond_broadcast(&g->served) == 0);
	CHECK(pthread_mutex_unlock(&g->mutex) == 0);
}

void job_gate_free(struct job_gate *g)
{
	CHECK(pthread_mutex_destroy(&g->mutex) == 0 && pthread_cond_destroy(&g->served) == 0);
	free(g);
}

int job_on_loop(struct job_gate *g, int (*function)(void *arg), void *arg, struct err *e)
{
	struct waiter w = {.function = function, .arg = arg, .rc = CALL_AGAIN};

	CHECK(pthread_mutex_lock(&g->mutex) == 0);
	if (!g->is_closed) {
		w.next = g->waiters;
		g->waiters = &w;
		CHECK(uv_async_send(&g->wake) == 0);
	}
	while (w.rc == CALL_AGAIN && !g->is_closed)
		CHECK(pthread_cond_wait(&g->served, &g->mutex) == 0);
	CHECK(pthread_mutex_unlock(&g->mutex) == 0);
	return w.rc == CALL_AGAIN ? err_set(e, -ECANCELED, "cancelled") : w.rc;
}

struct submission {
	const struct job_client *client;
	const char *method;
	const struct arg *args;
	bool is_sent;
};

static int submit_cb(void *arg)
{
	struct submission *s = arg;
	const struct job_client *c = s->client;

	if (c->cancel && *c->cancel)
		return -ECANCELED;
	if (!s->is_sent && !c->call->is_waiting) {
		s->is_sent = true;
		pending_call_start(c->call, c->caller, s->method, s->args);
	}
	return c->call->is_waiting ? CALL_AGAIN : 0;
}

int job_call(const struct job_client *c, const char *method, const struct arg *args,
	     const struct msgpack_object **ret_result, struct err *e)
{
	struct submission s = {.client = c, .method = method, .args = args};

	*ret_result = NULL;
	if (job_on_loop(c->gate, submit_cb, &s, NULL) < 0)
		return err_set(e, -ECANCELED, "cancelled");
	return pending_call_read(c->call, ret_result, e);
}
