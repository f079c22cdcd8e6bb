/* SPDX-License-Identifier: Apache-2.0
 * Relays a VM's serial console or screen on a WebSocket. One call waits for output while another carries input, and
 * each has the client's credential. The serial console outlasts a failover; an RFB session cannot. */
#include "features/web/internal.h"

#include <stdlib.h>

#define CONSOLES_MAX 64
#define WAIT_MS      4000
#define INPUT_BYTES  1024U /* per call; the serial line takes little at a time */
#define BUFFER_BYTES (16U << 10)
#define RETRY_TIME   (300 * USEC_PER_MS)

struct console {
	bool is_open; /* the first call has succeeded */
	bool is_reading, is_writing;
	size_t in_flight; /* of r->body */
	usec_t retry_at;
	uint64_t source; /* the node, or the screen's stream */
	uint64_t after;
};

static unsigned n_consoles;

static bool is_screen(const struct request *r)
{
	return r->route->type == ROUTE_SCREEN;
}

static void send_params(struct request *r, const struct arg *args, link_reply_fn done)
{
	const struct console *c = r->state;
	struct buf params = {0};

	call_params(ARGS(ARG_STR("name", r->name),
			 ARG_IF(c->is_open, ARG_U64(is_screen(r) ? "stream" : "node", c->source)), ARG_ALL(args)),
		    &params);
	request_invoke(r, member_text(r->route->method, "name"), &params, done);
}

/* True: the call has failed, and the stream is either closed or will retry. */
static bool has_failed(struct request *r, const struct link_reply *reply)
{
	struct console *c = r->state;

	if (!is_screen(r) && reply_is_transient(reply)) {
		c->retry_at = clock_boottime() + RETRY_TIME;
		return true;
	}
	return request_failed(r, reply);
}

static void advance(struct request *r);

static void read_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	struct console *c = r->state;
	const uint8_t *data = NULL;
	size_t n = 0;

	c->is_reading = false;
	if (has_failed(r, reply))
		return;
	if (unpack_bin(unpack_key(reply->result, "data"), &data, &n) && n > 0)
		stream_write(r, data, n, true);
	if (!c->is_open || !is_screen(r))
		(void)unpack_u64(unpack_key(reply->result, is_screen(r) ? "stream" : "node"), &c->source);
	if (is_screen(r))
		c->after += n;
	else
		(void)unpack_u64(unpack_key(reply->result, "after"), &c->after);
	c->is_open = true;
	advance(r);
}

/* Input that was refused is sent again; input that may have arrived is not. */
static void written_cb(void *ctx, const struct link_reply *reply)
{
	struct request *r = ctx;
	struct console *c = r->state;

	c->is_writing = false;
	if (reply->code != PROTO_E_TOO_MANY)
		buf_consume(&r->body, c->in_flight);
	if (!has_failed(r, reply))
		advance(r);
}

static void advance(struct request *r)
{
	struct console *c = r->state;

	conn_pause(r, r->body.len >= BUFFER_BYTES);
	if (!stream_is_open(r) || clock_boottime() < c->retry_at)
		return;
	if (!c->is_reading && !stream_is_congested(r)) {
		c->is_reading = true;
		send_params(r, c->is_open ? ARGS(ARG_U64("after", c->after), ARG_U64("wait_ms", WAIT_MS)) : NULL,
			    read_cb);
	}
	if (c->is_open && !c->is_writing && r->body.len > 0) {
		size_t most = is_screen(r) ? BUFFER_BYTES : INPUT_BYTES;

		c->is_writing = true;
		c->in_flight = r->body.len < most ? r->body.len : most;
		send_params(r, ARGS(ARG_BIN("input", r->body.data, c->in_flight)), written_cb);
	}
}

static void tick(struct request *r, usec_t now)
{
	(void)now;
	advance(r);
}

static void end(struct request *r)
{
	struct console *c = r->state;

	if (is_screen(r) && c->is_open)
		send_params(r, ARGS(ARG_BOOL("close", true)), NULL);
	n_consoles--;
	free(c);
}

static void authorized_cb(void *ctx, const struct link_reply *reply)
{
	static const struct request_ops ops = {.input = advance, .drained = advance, .tick = tick, .end = end};
	struct request *r = ctx;

	if (request_failed(r, reply))
		return;
	if (n_consoles >= CONSOLES_MAX) {
		request_fail(r, 429, PROTO_E_TOO_MANY, "this node already serves %d consoles: close one", CONSOLES_MAX);
		return;
	}
	n_consoles++;
	r->state = xcalloc(1, sizeof(struct console));
	r->ops = &ops;
	advance(r);
}

static void hold_input(struct request *r)
{
	conn_pause(r, r->body.len >= BUFFER_BYTES);
}

void console_start(struct request *r)
{
	static const struct request_ops waiting = {.input = hold_input};

	r->ops = &waiting;
	request_authorize(r, authorized_cb);
}
