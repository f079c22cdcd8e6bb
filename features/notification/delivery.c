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
static void copy_secret(const char *name, const char *value, char *ret, size_t size, struct err *e)
{
	size_t n = strcspn(value, "\r\n");

	if (n >= size || value[n + strspn(value + n, "\r\n")])
		(void)err_set(e, -EINVAL, "secret '%s' must be one line of less than 4 KiB", name);
	else
		memcpy(ret, value, n);
}

static void describe(const struct delivery_request *r, struct worker_notify *ret, struct err *e)
{
	const struct notification_spec *to = r->to;

	if (r->notice->status == NOTICE_HEARTBEAT) { /* another server, which must not receive the credentials */
		(void)snprintf(ret->url, sizeof ret->url, "%s", to->heartbeat);
		ret->is_get = strcmp(to->heartbeat_method, "get") == 0;
		return;
	}
	(void)snprintf(ret->url, sizeof ret->url, "%s", to->url);
	(void)snprintf(ret->user, sizeof ret->user, "%s", to->user);
	(void)snprintf(ret->from, sizeof ret->from, "%s", to->from);
	(void)snprintf(ret->to, sizeof ret->to, "%s", to->to);
	ret->accepts_any_status = r->notice->status == NOTICE_CONTACT;
	ret->is_probe = r->notice->status == NOTICE_PROBE || ret->accepts_any_status;
	if (!ret->is_probe)
		notice_title(r->notice, ret->subject, sizeof ret->subject);
	ret->starttls = to->starttls;
	ret->needs_all_recipients = r->notice->status == NOTICE_TEST;
	text_fit(ret->token_url, sizeof ret->token_url, to->oauth2.token_url);
	text_fit(ret->client_id, sizeof ret->client_id, to->oauth2.client_id);
	text_fit(ret->scope, sizeof ret->scope, to->oauth2.scope);
	copy_secret(to->secret, r->secret, ret->secret, sizeof ret->secret, e);
	copy_secret(to->oauth2.refresh_token, r->refresh_token, ret->refresh_token, sizeof ret->refresh_token, e);
}

struct delivery_parcel delivery_pack(const struct delivery_request *r, struct buf *ret_spec, struct buf *body,
				     struct err *e)
{
	struct worker_notify spec = {0};
	struct buf headers = {0};
	bool is_mail;

	describe(r, &spec, e);
	is_mail = notification_is_mail(spec.url);
	if (spec.is_probe)
		buf_append(body, "", 1); /* unused */
	else if (is_mail)
		notice_text(r->notice, r->to, body);
	else
		notice_webhook(r->notice, r->to, body, &headers);
	buf_append(&headers, "", 1);
	text_fit(spec.headers, sizeof spec.headers, (const char *)headers.data);
	buf_free(&headers);
	message_encode(&worker_notify_type, &spec, ret_spec);
	return (struct delivery_parcel){is_mail, {ret_spec->data, ret_spec->len}, {body->data, body->len}};
}

static struct delivery *start(struct delivery *d, const struct delivery_request *r, bool is_mail)
{
	struct worker_request *request = &d->process.request;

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

struct delivery *delivery_start(const struct delivery_request *r)
{
	struct delivery *d = xcalloc(1, sizeof *d);

	return start(d, r, delivery_pack(r, &d->spec, &d->body, &d->error).is_mail);
}

struct delivery *delivery_start_parcel(const struct delivery_request *r, struct delivery_parcel parcel)
{
	struct delivery *d = xcalloc(1, sizeof *d);

	buf_append(&d->spec, parcel.spec.p, parcel.spec.n);
	buf_append(&d->body, parcel.body.p, parcel.body.n);
	return start(d, r, parcel.is_mail);
}

void delivery_cancel(struct delivery *d)
{
	if (d)
		d->control.cancel = true;
}
