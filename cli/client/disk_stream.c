/* SPDX-License-Identifier: Apache-2.0
 * A thread relays the bytes of an NBD session between a socket pair and disk.io. */
#include "cli/client/disk_stream.h"

#include "cli/client/follow.h"
#include "cli/output/transfer.h"
#include "net/records.h"
#include "cli/client/freeze_args.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CALL_MAX    (60 * USEC_PER_SEC)
#define CLOSE_MAX   (5 * USEC_PER_SEC)
#define OPEN_MAX    (90 * USEC_PER_SEC) /* a freeze can take 30 s */
#define IDLE_MS_MAX 32
#define WINDOW_MAX  8
#define INPUT_BYTES (256u << 10) /* of a call with an offset */
#define WRITE_BYTES 4096         /* more input than this is disk data, of which more will follow */
#define GATHER_MS   1
#define CARRIED_MAX (64ULL << 30) /* then the connection is replaced: see net/records.h */

#define STREAM_ARGS(s) ARG_IF((s)->node[0], ARG_STR("node", (s)->node)), ARG_IF((s)->id, ARG_U64("stream", (s)->id))

static int call(struct disk_stream *s, const char *method, const struct arg *params, usec_t patience,
		struct rpc_answer *ret, struct err *e)
{
	return rpc_exchange(s->client, method, params, clock_boottime() + patience, ret, e);
}

static void forget(struct disk_stream *s)
{
	struct rpc_answer answer = {0};

	if (!s->id)
		return;
	(void)call(s, "disk.close", ARGS(STREAM_ARGS(s)), CLOSE_MAX, &answer, NULL); /* it also expires */
	rpc_free(&answer);
	s->id = 0;
}

/* No stream has the ID 0. */
int disk_stream_check_access(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "disk.close", ARGS(ARG_U64("stream", 0)), &answer, e);

	rpc_free(&answer);
	return rc;
}

/* One request towards an open stream. 1: it is ready. */
static int advance(struct disk_stream *s, const char *kind, const char *name, struct err *e)
{
	int rc;

	if (s->id) {
		rc = call(s, "disk.status", ARGS(STREAM_ARGS(s)), CALL_MAX, &s->status, e);
		return rc < 0 ? rc : flag_of(s->status.result, "ready");
	}
	rc = call(s, "disk.open", ARGS(STREAM_ARGS(s), ARG_STR(kind, name), FREEZE_ARGS(s->args)), CALL_MAX, &s->status,
		  e);
	if (rc == 0) {
		s->id = number_of(s->status.result, "stream");
		(void)text_of(s->status.result, "node", s->node, sizeof s->node);
	}
	return rc;
}

/* Only the stream's own node finds it without "node". Calls that are forwarded share a link with leases, and go one at
 * a time. */
static void choose_window(struct disk_stream *s)
{
	struct rpc_answer answer = {0};
	uint64_t window;

	(void)call(s, "disk.status", ARGS(ARG_U64("stream", s->id)), CALL_MAX, &answer, NULL);
	window = number_of(answer.result, "window");
	s->window = window > WINDOW_MAX ? WINDOW_MAX : window ? window : 1;
	rpc_free(&answer);
}

static int look(struct follow *f, struct err *e)
{
	int rc = advance(f->ctx, f->kind, f->name, e);

	if (rc == PROTO_E_NOT_YET)
		forget(f->ctx);
	return rc == 0 ? PROTO_E_NOT_YET : rc;
}

int disk_stream_open(struct disk_stream *s, const char *kind, const char *name, struct err *e)
{
	/* It has only this connection. */
	struct follow f = FOLLOW(s->args, look, .outage_max = FOLLOW_OUTAGE_NONE, .ctx = s, .kind = kind, .name = name,
				 .progress = "the disks did not become available (kedge volume ls)");
	int rc;

	net_records_use(&kedge_records);
	rc = ask_connect_bulk(s->args, &s->client, e);
	if (rc == 0)
		rc = transfer_follow(&f, OPEN_MAX, e);
	if (rc > 0)
		choose_window(s);
	return rc < 0 ? rc : 0;
}

void disk_stream_close(struct disk_stream *s)
{
	forget(s);
	rpc_free(&s->status);
	s->client = net_client_close(s->client);
}

/* ---- the thread ---- */

/* The node takes input only in order. After a call of which it took less than all, the calls in flight are awaited, and
 * the rest is sent again, one call at a time until one is taken completely. */
struct relay {
	struct disk_stream *stream;
	struct buf input, unread;
	size_t confirmed, sent;   /* positions in @input */
	size_t sizes[WINDOW_MAX]; /* of the calls in flight, by number */
	size_t in_flight;
	bool is_behind, is_writing;
	int idle_ms;
};

static size_t chunk_bytes(const struct disk_stream *s)
{
	return s->window > 1 ? INPUT_BYTES : FETCH_CHUNK_BYTES;
}

static int reconnect(struct disk_stream *s)
{
	struct net_client *client = NULL;
	int rc = ask_connect_bulk(s->args, &client, &s->error);

	if (rc < 0)
		return rc;
	(void)net_client_close(s->client);
	s->client = client;
	s->carried = 0;
	s->error = (struct err){0}; /* of an address that was tried first */
	choose_window(s);
	return 0;
}

static int send_call(struct relay *r)
{
	struct disk_stream *s = r->stream;
	size_t unsent = r->input.len - r->sent, n = unsent < chunk_bytes(s) ? unsent : chunk_bytes(s);
	struct buf params = {0};
	int rc;

	call_params(ARGS(STREAM_ARGS(s), ARG_U64("disk", s->disk), ARG_U64("call", s->calls),
			 ARG_IF(s->window > 1, ARG_U64("offset", s->taken + r->sent - r->confirmed)),
			 ARG_BIN("input", r->input.data + r->sent, n)),
		    &params);
	rc = rpc_send(s->client, "disk.io", &params, &s->error);
	s->carried += params.len;
	buf_free(&params);
	r->sizes[s->calls++ % WINDOW_MAX] = n;
	r->sent += n;
	r->in_flight++;
	return rc;
}

static void confirm(struct relay *r, uint64_t taken)
{
	struct disk_stream *s = r->stream;

	r->is_behind = taken < r->sizes[(s->calls - r->in_flight) % WINDOW_MAX];
	if (taken > r->sent - r->confirmed)
		taken = r->sent - r->confirmed;
	s->taken += taken;
	r->confirmed += taken;
	if (--r->in_flight == 0)
		r->sent = r->confirmed;
	if (r->confirmed >= r->input.len - r->confirmed) { /* no byte is moved often */
		buf_consume(&r->input, r->confirmed);
		r->sent -= r->confirmed;
		r->confirmed = 0;
	}
}

/* -EPIPE: the session is over. */
static int receive_response(struct relay *r)
{
	struct disk_stream *s = r->stream;
	struct rpc_answer answer = {0};
	int rc = rpc_receive(s->client, &r->unread, clock_boottime() + CALL_MAX, &answer, &s->error);
	uint64_t taken = number_of(answer.result, "taken");
	const uint8_t *data = NULL;
	size_t n = 0;

	(void)unpack_bin(unpack_key(answer.result, "data"), &data, &n);
	s->carried += answer.bytes.len;
	confirm(r, taken);
	if (taken > 0 || n > 0)
		r->idle_ms = taken > WRITE_BYTES && r->sent == r->input.len ? GATHER_MS : 0;
	else if (r->in_flight == 0 && r->idle_ms < IDLE_MS_MAX)
		r->idle_ms++;
	if (rc == 0 && n > 0 && send(s->ends[1], data, n, MSG_NOSIGNAL) != (ssize_t)n)
		rc = -EPIPE;
	if (flag_of(answer.result, "ended"))
		rc = -EPIPE;
	rpc_free(&answer);
	return rc;
}

/* Waits for input or a response. Disk data is gathered, because each call costs the node as much as many kilobytes.
 * False at the end of the input. */
static bool read_input(struct relay *r)
{
	const struct disk_stream *s = r->stream;
	size_t unsent = r->input.len - r->sent, full = chunk_bytes(s), before = r->input.len;
	struct pollfd fds[] = {{.fd = s->ends[1], .events = unsent < full ? POLLIN : 0},
			       {.fd = net_client_fd(s->client), .events = POLLIN}};
	int timeout_ms = r->in_flight == 0 ? r->idle_ms : unsent ? 0 : IDLE_MS_MAX;

	if (poll(fds, ARRAY_LEN(fds), timeout_ms) <= 0 || !fds[0].revents)
		return true;
	do {
		ssize_t n =
			unsent < full ? recv(fds[0].fd, buf_reserve(&r->input, full), full - unsent, MSG_DONTWAIT) : 0;

		if (n <= 0) /* what has just been read is still sent */
			return r->input.len > before;
		r->input.len += (size_t)n;
		unsent += (size_t)n;
	} while (unsent < full && (unsent > WRITE_BYTES || r->is_writing) && poll(fds, 1, GATHER_MS) > 0);
	r->is_writing = unsent > WRITE_BYTES;
	return true;
}

/* qemu-img stops after a few unanswered writes, so responses go first. */
static bool has_response(const struct relay *r)
{
	struct pollfd node = {.fd = net_client_fd(r->stream->client), .events = POLLIN};

	return r->in_flight > 0 && (r->unread.len > 0 || poll(&node, 1, 0) > 0);
}

static int relay_step(struct relay *r)
{
	struct disk_stream *s = r->stream;

	if (s->carried >= CARRIED_MAX)
		return r->in_flight ? receive_response(r) : reconnect(s);
	if (r->in_flight >= (r->is_behind ? 1 : s->window) || has_response(r))
		return receive_response(r);
	if (!read_input(r))
		return -EPIPE;
	return r->in_flight == 0 || r->sent < r->input.len ? send_call(r) : receive_response(r);
}

static void *relay_main(void *ctx)
{
	struct disk_stream *s = ctx;
	struct relay r = {.stream = s};

	(void)buf_reserve(&r.input, FETCH_CHUNK_BYTES);
	while (relay_step(&r) == 0)
		;
	(void)shutdown(s->ends[1], SHUT_RDWR);
	while (r.in_flight > 0 && s->error.code == 0) /* the connection is used again */
		(void)receive_response(&r);
	buf_free(&r.input);
	buf_free(&r.unread);
	return NULL;
}

int disk_stream_attach(struct disk_stream *s, size_t disk, struct err *e)
{
	sigset_t all, before;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, s->ends) < 0)
		return err_set(e, PROTO_E_INVALID, "create a socket: %s", strerror(errno));
	s->disk = disk;
	s->error = (struct err){0};
	CHECK(sigfillset(&all) == 0 && pthread_sigmask(SIG_BLOCK, &all, &before) == 0);
	CHECK(pthread_create(&s->thread, NULL, relay_main, s) == 0);
	CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
	return s->ends[0];
}

int disk_stream_detach(struct disk_stream *s, int rc, struct err *e)
{
	(void)close(s->ends[0]);
	CHECK(pthread_join(s->thread, NULL) == 0);
	(void)close(s->ends[1]);
	if (rc != PROTO_E_INVALID || s->error.code == 0)
		return rc;
	*e = s->error;
	return e->code;
}
