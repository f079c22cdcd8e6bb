/* SPDX-License-Identifier: Apache-2.0
 * Reads an image from the hub piece by piece. Only the leader has the link, so each piece is a request. */
#include "agent/job/hub_download.h"

#include "base/calendar.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#define PIECE_BYTES_MIN (16u << 10)
#define PIECE_BYTES_MAX (256u << 10)
#define QUICK           USEC_PER_SEC /* pieces grow until they take this long, so they never crowd out a ping */
#define RETRY_AFTER     (2 * USEC_PER_SEC)
#define STALL_MAX       (3600 * USEC_PER_SEC) /* a new attempt would move to a node that has none of the data */
#define NAP_MS          100

/* The thread and the response each hold a reference, because a cancelled job does not wait. */
struct piece {
	_Atomic unsigned references;
	struct job_attempt *attempt;
	struct buf params, data;
	uint64_t size; /* of the image */
	struct err error;
	bool is_sent, is_answered;
};

static void release(struct piece *p)
{
	if (atomic_fetch_sub(&p->references, 1) > 1)
		return;
	buf_free(&p->params);
	buf_free(&p->data);
	free(p);
}

static void answered_cb(void *ctx, const struct reply *reply)
{
	struct piece *p = ctx;
	const uint8_t *bytes;
	size_t n;

	p->error = reply->error;
	(void)unpack_u64(unpack_key(reply->result, "size"), &p->size);
	if (unpack_bin(unpack_key(reply->result, "data"), &bytes, &n))
		buf_append(&p->data, bytes, n);
	p->is_answered = true;
	release(p);
}

static int ask_cb(void *arg)
{
	struct piece *p = arg;

	if (p->attempt->control.cancel)
		return -ECANCELED;
	if (!p->is_sent) {
		p->is_sent = true;
		p->references++;
		call_packed(p->attempt->config->caller, "job.read_hub", &p->params, answered_cb, p);
	}
	return p->is_answered ? 0 : CALL_AGAIN;
}

/* 1: the image is complete. -EAGAIN: the hub has not delivered. */
static int add_piece(struct job_attempt *a, const char *name, uint64_t length, struct image_writer *writer,
		     struct err *e)
{
	struct piece *p = xcalloc(1, sizeof *p);
	int rc;

	p->references = 1;
	p->attempt = a;
	call_params(
		ARGS(ARG_STR("name", name), ARG_U64("offset", image_writer_bytes(writer)), ARG_U64("length", length)),
		&p->params);
	if (job_on_loop(a->gate, ask_cb, p, NULL) < 0)
		rc = err_set(e, -ECANCELED, "cancelled");
	else if (p->error.code)
		rc = err_set(e, p->error.code == PROTO_E_NOT_FOUND ? -EINVAL : -EAGAIN, "%s", p->error.text);
	else
		rc = p->data.len ? image_writer_add(writer, p->data.data, p->data.len, e) : 1;
	if (rc == 0) {
		a->control.total = p->size;
		a->control.done = image_writer_bytes(writer);
		rc = image_writer_bytes(writer) >= p->size;
	}
	release(p);
	return rc;
}

/* A node that lacks the time zone uses UTC. True: it has waited for the window. */
static bool await_turn(struct job_attempt *a, const struct worker_pace *pace, usec_t due)
{
	struct calendar window = {0};
	bool was_closed = false;

	while (!a->control.cancel && clock_boottime() < due)
		(void)poll(NULL, 0, NAP_MS);
	(void)calendar_parse_window(pace->window, &window, NULL);
	for (; pace->window[0] && !a->control.cancel && !calendar_is_open(&window, clock_wall()); was_closed = true)
		(void)poll(NULL, 0, NAP_MS);
	return was_closed;
}

static uint64_t next_length(uint64_t length, usec_t took, uint64_t rate)
{
	if (took > 2 * QUICK)
		return PIECE_BYTES_MIN;
	return took < QUICK && length < PIECE_BYTES_MAX && (!rate || 2 * length <= rate) ? 2 * length : length;
}

int job_download_from_hub(struct job_attempt *a, const struct worker_download *spec, struct image_writer *writer,
			  struct err *e)
{
	uint64_t length = PIECE_BYTES_MIN, rate = spec->pace.rate;
	usec_t due = 0, advanced = clock_boottime();
	int rc;

	do {
		usec_t began;

		if (await_turn(a, &spec->pace, due))
			advanced = clock_boottime();
		began = clock_boottime();
		rc = add_piece(a, spec->url + strlen(HUB_URL_PREFIX), length, writer, e);
		if (rc == 0) {
			advanced = clock_boottime();
			due = rate ? began + length * USEC_PER_SEC / rate : 0;
		} else {
			due = clock_boottime() + RETRY_AFTER;
		}
		length = next_length(length, clock_boottime() - began, rate);
	} while (rc == 0 || (rc == -EAGAIN && clock_boottime() < advanced + STALL_MAX));
	return rc < 0 ? rc : 0;
}
