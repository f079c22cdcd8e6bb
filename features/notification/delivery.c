/* SPDX-License-Identifier: Apache-2.0
 * Runs kedge-worker for one message, on a pool thread. */
#include "features/notification/kinds/notification.h"
#include "agent/service/service.h"
#include "features/notification/notification.h"
#include "features/notification/worker/notify.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <uv.h>

struct delivery {
	uv_work_t work;
	struct job_control control;
	struct job_process process;
	struct buf spec, body;
	struct err error;
	void (*done)(void *ctx, const char *error);
	void *ctx;
};

static void deliver_work(uv_work_t *work)
{
	struct delivery *d = work->data;
	int fd, rc;

	if (d->error.code < 0)
		return;
	fd = memfd_create("notification", MFD_CLOEXEC);
	d->process.input = fd;
	if (fd < 0 || write(fd, d->body.data, d->body.len) != (ssize_t)d->body.len)
		rc = err_set(&d->error, -EAGAIN, "store the message: %s", strerror(errno));
	else
		rc = job_run_worker(&d->process, &d->error);
	d->error.code = rc;
	if (fd >= 0)
		(void)close(fd);
}

static void delivered_cb(uv_work_t *work, int status)
{
	struct delivery *d = work->data;

	(void)status;
	d->done(d->ctx, d->error.code < 0 ? d->error.text : NULL);
	explicit_bzero(d->spec.data, d->spec.len);
	buf_free(&d->spec);
	buf_free(&d->body);
	free(d);
}

/* A secret that was written as a YAML block or read from a file ends with a newline. */
static void copy_secret(const struct delivery_request *r, struct worker_notify *ret, struct err *e)
{
	size_t n = strcspn(r->secret, "\r\n");

	if (n >= sizeof ret->secret || r->secret[n + strspn(r->secret + n, "\r\n")])
		(void)err_set(e, -EINVAL, "secret '%s' must be one line of less than 4 KiB", r->to->secret);
	else
		memcpy(ret->secret, r->secret, n);
}

static void describe(const struct delivery_request *r, struct worker_notify *ret, struct err *e)
{
	const struct notification_spec *to = r->to;

	if (r->notice->status == NOTICE_HEARTBEAT) { /* another server, which must not receive the credentials */
		(void)snprintf(ret->url, sizeof ret->url, "%s", to->heartbeat);
		return;
	}
	(void)snprintf(ret->url, sizeof ret->url, "%s", to->url);
	(void)snprintf(ret->user, sizeof ret->user, "%s", to->user);
	(void)snprintf(ret->from, sizeof ret->from, "%s", to->from);
	(void)snprintf(ret->to, sizeof ret->to, "%s", to->to);
	notice_title(r->notice, ret->subject, sizeof ret->subject);
	ret->starttls = to->starttls;
	ret->needs_all_recipients = r->notice->status == NOTICE_TEST;
	copy_secret(r, ret, e);
}

struct delivery *delivery_start(const struct delivery_request *r)
{
	struct delivery *d = xcalloc(1, sizeof *d);
	struct worker_request *request = &d->process.request;
	struct worker_notify spec = {0};
	bool is_mail;

	describe(r, &spec, &d->error);
	is_mail = notification_is_mail(spec.url);
	(is_mail ? notice_text : notice_json)(r->notice, r->to, &d->body);
	message_encode(&worker_notify_type, &spec, &d->spec);
	(void)snprintf(request->kind, sizeof request->kind, "%s", is_mail ? WORKER_MAIL : WORKER_WEBHOOK);
	request->spec = (struct message_bin){d->spec.data, d->spec.len};
	request->settings = *r->settings;
	d->process.control = &d->control;
	d->done = r->done;
	d->ctx = r->ctx;
	d->work.data = d;
	CHECK(service_queue_work(r->loop, &d->work, deliver_work, delivered_cb) == 0);
	return d;
}

void delivery_cancel(struct delivery *d)
{
	if (d)
		d->control.cancel = true;
}
