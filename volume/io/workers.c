/* SPDX-License-Identifier: Apache-2.0
 * A queue of jobs, and a few threads that take them in order. */
#include "volume/io/workers.h"

#include "base/base.h"
#include "volume/io/closer.h"

#include <pthread.h>
#include <stdlib.h>

#define THREADS_MAX 16

struct queue {
	struct job *first, *last;
};

struct workers {
	uv_async_t async;
	pthread_t threads[THREADS_MAX];
	char name[CLOSER_THREAD_NAME_BYTES];
	unsigned n_threads, n_jobs;
	usec_t progress_at; /* a job has ended, or the first has begun */
	void (*closed)(void *ctx);
	void *closed_ctx;

	pthread_mutex_t lock; /* of the rest */
	pthread_cond_t wake;
	struct queue waiting, finished;
	bool is_closing;
};

static void push(struct queue *q, struct job *j)
{
	j->next = NULL;
	*(q->first ? &q->last->next : &q->first) = j;
	q->last = j;
}

static void finish(struct job *j)
{
	if (j->running)
		(*j->running)--;
	j->done(j);
}

static void *thread_main(void *ctx)
{
	struct workers *w = ctx;

	CHECK(pthread_mutex_lock(&w->lock) == 0);
	while (!w->is_closing) {
		struct job *j = w->waiting.first;

		if (!j) {
			CHECK(pthread_cond_wait(&w->wake, &w->lock) == 0);
			continue;
		}
		w->waiting.first = j->next;
		CHECK(pthread_mutex_unlock(&w->lock) == 0);
		j->run(j);
		CHECK(pthread_mutex_lock(&w->lock) == 0);
		push(&w->finished, j);
		(void)uv_async_send(&w->async);
	}
	CHECK(pthread_mutex_unlock(&w->lock) == 0);
	return NULL;
}

static void async_cb(uv_async_t *async)
{
	struct workers *w = async->data;
	struct job *j, *next;

	CHECK(pthread_mutex_lock(&w->lock) == 0);
	j = w->finished.first;
	w->finished.first = NULL;
	CHECK(pthread_mutex_unlock(&w->lock) == 0);
	for (; j; j = next) {
		next = j->next;
		w->n_jobs--;
		w->progress_at = clock_boottime();
		finish(j);
	}
}

struct workers *workers_new(uv_loop_t *loop, const char *pool)
{
	struct workers *w = xcalloc(1, sizeof *w);

	CHECK(pthread_mutex_init(&w->lock, NULL) == 0 && pthread_cond_init(&w->wake, NULL) == 0);
	CHECK(uv_async_init(loop, &w->async, async_cb) == 0);
	w->async.data = w;
	closer_thread_name(pool, w->name);
	return w;
}

static void work_cb(uv_work_t *work)
{
	struct job *j = CONTAINER_OF(work, struct job, work);

	j->run(j);
}

static void worked_cb(uv_work_t *work, int)
{
	finish(CONTAINER_OF(work, struct job, work));
}

static void add_thread(struct workers *w)
{
	if (pthread_create(&w->threads[w->n_threads], NULL, thread_main, w) == 0)
		(void)pthread_setname_np(w->threads[w->n_threads++], w->name);
}

void workers_begin(struct workers *w, uv_loop_t *loop, struct job *j, unsigned *running)
{
	j->running = running;
	if (running)
		(*running)++;
	if (w && w->n_jobs >= w->n_threads && w->n_threads < THREADS_MAX)
		add_thread(w);
	if (!w || w->n_threads == 0) {
		CHECK(uv_queue_work(loop, &j->work, work_cb, worked_cb) == 0);
		return;
	}
	if (w->n_jobs++ == 0)
		w->progress_at = clock_boottime();
	CHECK(pthread_mutex_lock(&w->lock) == 0);
	push(&w->waiting, j);
	CHECK(pthread_mutex_unlock(&w->lock) == 0);
	CHECK(pthread_cond_signal(&w->wake) == 0);
}

bool workers_are_stuck(const struct workers *w, usec_t since)
{
	return w && w->n_jobs > 0 && w->progress_at <= since;
}

static void closed_cb(uv_handle_t *handle)
{
	struct workers *w = handle->data;

	CHECK(pthread_cond_destroy(&w->wake) == 0 && pthread_mutex_destroy(&w->lock) == 0);
	w->closed(w->closed_ctx);
	free(w);
}

void workers_close(struct workers *w, void (*closed)(void *ctx), void *ctx)
{
	CHECK(w->n_jobs == 0);
	w->closed = closed;
	w->closed_ctx = ctx;
	CHECK(pthread_mutex_lock(&w->lock) == 0);
	w->is_closing = true;
	CHECK(pthread_mutex_unlock(&w->lock) == 0);
	CHECK(pthread_cond_broadcast(&w->wake) == 0);
	for (unsigned i = 0; i < w->n_threads; i++)
		CHECK(pthread_join(w->threads[i], NULL) == 0);
	uv_close((uv_handle_t *)&w->async, closed_cb);
}
