/* SPDX-License-Identifier: Apache-2.0
 * Threads for work that would stall the loop. Unlike libuv's workers, they can be waited for. */
#include "consensus/internal.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#define LARGE_BYTES (8u << 20)

struct consensus_work {
	struct consensus_work *next;
	struct consensus *c;
	work_function run, done;
	void *arg;
	pthread_t thread;
	bool has_thread;
	atomic_bool has_ended;
};

static void *thread_cb(void *work)
{
	struct consensus_work *w = work;

	w->run(w->c, w->arg);
	w->has_ended = true;
	if (w->c->cb.wake)
		w->c->cb.wake(w->c->cb.ctx);
	return NULL;
}

void work_start(struct consensus *c, work_function run, work_function done, void *arg)
{
	struct consensus_work *w = xcalloc(1, sizeof *w);

	*w = (struct consensus_work){.next = c->works, .c = c, .run = run, .done = done, .arg = arg};
	c->works = w;
	w->has_thread = c->cb.wake && pthread_create(&w->thread, NULL, thread_cb, w) == 0;
	if (!w->has_thread)
		(void)thread_cb(w);
}

static void join(struct consensus_work *w)
{
	if (w->has_thread)
		CHECK(pthread_join(w->thread, NULL) == 0);
	w->has_thread = false;
}

void work_wait(struct consensus *c)
{
	for (struct consensus_work *w = c->works; w; w = w->next)
		join(w);
}

void work_collect(struct consensus *c)
{
	for (struct consensus_work **at = &c->works, *w; (w = *at);) {
		if (!w->has_ended) {
			at = &w->next;
			continue;
		}
		*at = w->next;
		join(w);
		if (w->done)
			w->done(c, w->arg);
		free(w);
		at = &c->works;
	}
}

static void free_cb(struct consensus *, void *p)
{
	free(p);
}

void work_free(struct consensus *c, void *p, size_t n)
{
	if (n >= LARGE_BYTES && c->started)
		work_start(c, free_cb, NULL, p);
	else
		free(p);
}
