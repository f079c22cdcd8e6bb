/* SPDX-License-Identifier: Apache-2.0
 * Supervises kedge-worker from a thread, and returns its output to the loop. */
#include "features/identity/run.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <uv.h>

#define OUTPUT_BYTES_MAX (1u << 20)

struct identity_run {
	struct identity_run *next;
	struct identity_runs *all;
	pthread_t thread;
	uv_async_t finished;
	struct job_control control;
	struct job_process process;
	struct buf input, output;
	struct err error;
	identity_run_done done;
	void *ctx;
};

void identity_wipe(struct buf *b)
{
	if (b->data)
		explicit_bzero(b->data, b->len);
	buf_free(b);
}

static int collect(void *ctx, const void *p, size_t n, struct err *e)
{
	struct buf *output = ctx;

	if (output->len + n > OUTPUT_BYTES_MAX)
		return err_set(e, -EINVAL, "the worker's output is too long");
	buf_append(output, p, n);
	return 0;
}

static void *supervise(void *ctx)
{
	struct identity_run *r = ctx;
	int fd = memfd_create("identity", MFD_CLOEXEC);

	r->process.input = fd;
	if (fd < 0 || pwrite(fd, r->input.data, r->input.len, 0) != (ssize_t)r->input.len)
		(void)err_set(&r->error, -EAGAIN, "store the worker's input: %s", strerror(errno));
	else
		r->error.code = job_run_worker(&r->process, &r->error);
	if (fd >= 0)
		(void)close(fd);
	CHECK(uv_async_send(&r->finished) == 0);
	return NULL;
}

static void closed_cb(uv_handle_t *handle)
{
	struct identity_run *r = handle->data;

	identity_wipe(&r->input);
	identity_wipe(&r->output);
	free(r);
}

static void finished_cb(uv_async_t *handle)
{
	struct identity_run *r = handle->data, **at = &r->all->first;

	CHECK(pthread_join(r->thread, NULL) == 0);
	while (*at != r)
		at = &(*at)->next;
	*at = r->next;
	r->all->n--;
	r->done(r->ctx, &r->output, r->error.code < 0 ? &r->error : NULL);
	uv_close((uv_handle_t *)handle, closed_cb);
}

int identity_run(struct identity_runs *all, const char *kind, struct buf *input, identity_run_done done, void *ctx,
		 struct err *e)
{
	struct identity_run *r = xcalloc(1, sizeof *r);
	int rc;

	*r = (struct identity_run){.next = all->first, .all = all, .input = *input, .done = done, .ctx = ctx};
	*input = (struct buf){0};
	r->process = (struct job_process){.control = &r->control, .sink = collect, .ctx = &r->output};
	r->process.request.settings = *all->settings;
	text_fit(r->process.request.kind, sizeof r->process.request.kind, kind);
	CHECK(uv_async_init(all->loop, &r->finished, finished_cb) == 0);
	r->finished.data = r;
	rc = pthread_create(&r->thread, NULL, supervise, r);
	if (rc != 0) {
		uv_close((uv_handle_t *)&r->finished, closed_cb);
		return err_set(e, PROTO_E_TOO_MANY, "start a thread: %s", strerror(rc));
	}
	all->first = r;
	all->n++;
	return 0;
}

void identity_runs_cancel(struct identity_runs *all)
{
	for (struct identity_run *r = all->first; r; r = r->next)
		r->control.cancel = true;
}
