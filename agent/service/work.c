/* SPDX-License-Identifier: Apache-2.0
 * Worker threads of the service loop. Each exists only as long as its work. */
#include "agent/service/service.h"

#include <pthread.h>
#include <stdlib.h>
#include <uv.h>

struct worker {
	uv_async_t finished;
	pthread_t thread;
	uv_work_t *work;
	uv_work_cb run;
	uv_after_work_cb done;
};

static void *thread_cb(void *arg)
{
	struct worker *w = arg;

	(void)pthread_setname_np(pthread_self(), "service-work");
	w->run(w->work);
	CHECK(uv_async_send(&w->finished) == 0);
	return NULL;
}

static void closed_cb(uv_handle_t *handle)
{
	free(handle->data);
}

static void finished_cb(uv_async_t *handle)
{
	struct worker *w = handle->data;

	CHECK(pthread_join(w->thread, NULL) == 0);
	uv_close((uv_handle_t *)handle, closed_cb);
	w->done(w->work, 0);
}

int service_queue_work(uv_loop_t *loop, uv_work_t *work, uv_work_cb run, uv_after_work_cb done)
{
	struct worker *w = xcalloc(1, sizeof *w);

	*w = (struct worker){.finished.data = w, .work = work, .run = run, .done = done};
	work->loop = loop;
	CHECK(uv_async_init(loop, &w->finished, finished_cb) == 0);
	if (pthread_create(&w->thread, NULL, thread_cb, w) == 0)
		return 0;
	uv_close((uv_handle_t *)&w->finished, closed_cb);
	return uv_queue_work(loop, work, run, done); /* at the limit of threads, this is better than to exit */
}
