/* SPDX-License-Identifier: Apache-2.0
 * kedged's end of kedge-web. */
#include "features/web/web_link.h"

#include "base/backoff.h"
#include "base/helper.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#define SOCKET_VARIABLE    "KEDGE_WEB_SOCKET" /* systemd starts kedge-web when kedged connects to this path */
#define RETRY_MIN          USEC_PER_SEC
#define RETRY_MAX          (30 * USEC_PER_SEC)
#define ECHO_EVERY         USEC_PER_SEC
#define ECHOES             10                  /* intervals without a response, until it counts as hung */
#define ECHOES_STARVED     60                  /* the same while it is starting, or waits for a CPU */
#define CALL_AGE_MAX       (10 * USEC_PER_SEC) /* as for a request from another node */
#define DATAGRAMS_PER_TURN 8
#define TURN_TIME          (2 * USEC_PER_MS) /* one more call may begin just before it is over */
#define BACKLOG_BYTES_MAX  (8u << 20)        /* of unsent replies; beyond it, calls wait */

/* The link to one process. Freed when both handles are closed. */
struct channel {
	uv_poll_t control_poll, stream_poll;
	unsigned handles;
	int control;
	int pidfd;   /* -1: unknown */
	int32_t pid; /* 0: it has not responded yet */
	struct web_pipe pipe;
	int events;       /* that stream_poll waits for */
	bool is_readable; /* as last polled */
	bool has_datagram;
	bool owes_echo; /* it did not fit behind the queued sockets, so no more are queued */
	uint64_t echo, echoed, setup;
	unsigned silent;
	usec_t next_echo;
};

struct web_link {
	uv_loop_t *loop;
	const char *dir;
	node_id_t self;
	struct web_link_callbacks cb;
	struct channel *channel; /* NULL: not connected */
	pid_t child;             /* not reaped yet; 0: none */
	usec_t next_try, backoff, stepped_at;
	char problem[REASON_BYTES_MAX];
};

static void handle_closed_cb(uv_handle_t *handle)
{
	struct channel *c = handle->data;

	if (--c->handles == 0)
		free(c);
}

static void disconnect(struct web_link *l)
{
	struct channel *c = l->channel;

	if (!c)
		return;
	l->channel = NULL;
	uv_close((uv_handle_t *)&c->control_poll, handle_closed_cb);
	uv_close((uv_handle_t *)&c->stream_poll, handle_closed_cb);
	(void)close(c->control);
	(void)close(c->pipe.fd);
	if (c->pidfd >= 0)
		(void)close(c->pidfd);
	helper_signal(l->child, SIGKILL);
	web_pipe_free(&c->pipe);
	l->cb.closed(l->cb.ctx);
}

static void fail(struct web_link *l, const char *why)
{
	text_fit(l->problem, sizeof l->problem, why);
	log_warning("%s; retrying", why);
	disconnect(l);
	l->backoff = backoff_next(RETRY_MIN, RETRY_MAX, l->backoff);
	l->next_try = clock_boottime() + l->backoff;
}

/* ---- starting ---- */

/* These two return the control socket, or a negative errno. */
static int spawn(struct web_link *l, struct err *e)
{
	const struct helper_spec spec = {
		.program = WEB_PROGRAM, .args = {"--dir", l->dir}, .inherits_environment = true};
	struct err cause = {0};
	struct helper web;

	if (helper_start(&spec, &web, &cause) < 0)
		return err_set(e, cause.code, "cannot %s", cause.text);
	l->child = web.pid;
	return web.socket;
}

static int activate(const char *path, struct err *e)
{
	struct sockaddr_un at = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), rc;

	(void)snprintf(at.sun_path, sizeof at.sun_path, "%s", path);
	if (fd >= 0 && connect(fd, (struct sockaddr *)&at, sizeof at) == 0)
		return fd;
	rc = err_set(e, -errno, "cannot connect to %s: %s (systemctl status kedge-web.socket)", path, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	return rc;
}

static int send_datagram(int control, const struct message_type *type, const void *msg, int fd)
{
	struct buf b = {0};
	int rc;

	message_encode(type, msg, &b);
	rc = b.len > WEB_DATAGRAM_BYTES_MAX ? -EMSGSIZE : fdpass_send(control, b.data, b.len, fd);
	buf_free(&b);
	return rc;
}

/* Returns this end of the stream, or a negative errno. */
static int send_stream(const struct web_link *l, int control, struct err *e)
{
	int pair[2], rc;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) < 0)
		return err_set(e, -errno, "cannot create a socket for " WEB_PROGRAM ": %s", strerror(errno));
	rc = send_datagram(control, &web_stream_type, &(struct web_stream){.node = l->self}, pair[1]);
	(void)close(pair[1]);
	if (rc == 0)
		return pair[0];
	(void)close(pair[0]);
	return err_set(e, rc, WEB_PROGRAM " did not start: %s", strerror(-rc));
}

/* The step that follows does the work. */
static void poll_cb(uv_poll_t *poll, int status, int events)
{
	struct channel *c = poll->data;

	if (status < 0 || events & UV_READABLE)
		*(poll == &c->control_poll ? &c->has_datagram : &c->is_readable) = true;
}

static void connect_channel(struct web_link *l)
{
	const char *path = getenv(SOCKET_VARIABLE);
	struct err e = {0};
	int control = path ? activate(path, &e) : spawn(l, &e);
	int stream = control < 0 ? control : send_stream(l, control, &e);
	struct channel *c;

	if (stream < 0) {
		if (control >= 0)
			(void)close(control);
		fail(l, e.text);
		return;
	}
	c = xcalloc(1, sizeof *c);
	*c = (struct channel){.handles = 2, .control = control, .pidfd = -1, .pipe = {.fd = stream}};
	CHECK(uv_poll_init(l->loop, &c->control_poll, control) == 0);
	CHECK(uv_poll_init(l->loop, &c->stream_poll, stream) == 0);
	c->control_poll.data = c->stream_poll.data = c;
	CHECK(uv_poll_start(&c->control_poll, UV_READABLE, poll_cb) == 0);
	l->channel = c;
	l->cb.opened(l->cb.ctx);
}

/* ---- each turn ---- */

static void echo_came(struct web_link *l, const struct web_echo *echo)
{
	struct channel *c = l->channel;

	if (c->pidfd < 0 && echo->pid > 1 && echo->pid <= INT32_MAX) {
		c->pid = (int32_t)echo->pid;
		c->pidfd = process_open_program(c->pid, WEB_PROGRAM);
	}
	if (echo->setup && !c->setup)
		log_info("HTTP is on: " WEB_PROGRAM " is process %llu", (unsigned long long)echo->pid);
	if (echo->setup)
		l->backoff = 0;
	c->echoed = echo->number;
	c->setup = echo->setup;
	text_fit(l->problem, sizeof l->problem, text_mistake(echo->problem) ? "invalid report" : echo->problem);
}

static int read_echoes(struct web_link *l)
{
	struct channel *c = l->channel;
	uint8_t bytes[2 * REASON_BYTES_MAX];
	struct web_echo echo;
	size_t n;
	int fd;

	for (unsigned i = 0; c->has_datagram && i < DATAGRAMS_PER_TURN; i++) {
		int rc = fdpass_recv_any(c->control, bytes, sizeof bytes, &n, &fd);

		c->has_datagram = rc != -EAGAIN;
		if (rc < 0)
			return rc == -EAGAIN ? 0 : rc;
		if (fd >= 0)
			(void)close(fd);
		if (message_decode(&web_echo_type, bytes, n, &echo, NULL) < 0)
			return -EBADMSG;
		echo_came(l, &echo);
	}
	return 0;
}

static bool is_runnable(int32_t pid)
{
	struct buf text = {0};
	char path[32];
	bool ret;

	(void)snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
	ret = file_read(path, 4096, &text, NULL) == 0 && text.len > 0 && memmem(text.data, text.len, ") R ", 4);
	buf_free(&text);
	return ret;
}

/* Counted in kedged's own turns, so that its own stall blames nobody. */
static bool is_hung(struct channel *c, usec_t now)
{
	if (now >= c->next_echo) {
		c->next_echo = now + ECHO_EVERY;
		c->silent = c->echoed == c->echo ? 0 : c->silent + 1;
		c->owes_echo |= c->silent == 0;
		c->echo += c->silent == 0;
	}
	if (c->owes_echo)
		c->owes_echo = send_datagram(c->control, &web_echo_type, &(struct web_echo){.number = c->echo}, -1) < 0;
	return c->silent >= ECHOES_STARVED || (c->silent >= ECHOES && c->pid && !is_runnable(c->pid));
}

static bool is_backlogged(const struct channel *c)
{
	return c->pipe.out.len - c->pipe.out_used > BACKLOG_BYTES_MAX;
}

/* 1: the time is over. Reads only when no complete call is buffered, so the buffer is bounded. */
static int read_calls(struct web_link *l, usec_t until)
{
	struct channel *c = l->channel;

	while (!is_backlogged(c)) {
		struct message_bin frame;
		struct web_call call;
		int rc = web_pipe_next(&c->pipe, WEB_CALL_BYTES_MAX, &frame);

		if (rc == -EAGAIN && !c->is_readable)
			return 0;
		if (rc == -EAGAIN) {
			c->is_readable = false;
			rc = web_pipe_fill(&c->pipe);
		} else if (rc == 0 && (rc = message_decode(&web_call_type, frame.p, frame.n, &call, NULL)) == 0) {
			l->cb.call(l->cb.ctx, &call);
			rc = clock_boottime() >= until;
		}
		if (rc != 0)
			return rc;
	}
	return 0;
}

static bool serve(struct web_link *l, usec_t now)
{
	int rc = read_echoes(l);

	if (rc == 0 && is_hung(l->channel, now)) {
		if (l->channel->pidfd >= 0)
			(void)process_signal(l->channel->pidfd, SIGKILL);
		fail(l, WEB_PROGRAM " stopped responding");
		return false;
	}
	if (rc == 0)
		rc = read_calls(l, now + TURN_TIME);
	if (rc == -EBADMSG || rc == -EMSGSIZE || rc == -EPROTO)
		fail(l, WEB_PROGRAM " sent an invalid message");
	else if (rc < 0)
		fail(l, WEB_PROGRAM " exited; see the log");
	return rc > 0;
}

bool web_link_step(struct web_link *l, bool is_wanted)
{
	usec_t now;

	if (!l->channel)
		(void)helper_reap(&l->child);
	if (!is_wanted) {
		if (l->channel)
			log_info("HTTP is off");
		disconnect(l);
		l->next_try = l->backoff = 0;
		l->problem[0] = '\0';
		return false;
	}
	now = clock_boottime();
	if (l->channel && now - l->stepped_at >= CALL_AGE_MAX) /* an abandoned change could overwrite a later one */
		fail(l, "dropped the HTTP requests that waited during a stall");
	l->stepped_at = now;
	if (!l->channel && !l->child && now >= l->next_try)
		connect_channel(l);
	return l->channel && serve(l, now);
}

void web_link_send(struct web_link *l, const struct message_type *type, const void *msg)
{
	if (l->channel)
		web_pipe_put(&l->channel->pipe, type, msg);
}

void web_link_flush(struct web_link *l)
{
	struct channel *c = l->channel;
	int events;

	if (!c)
		return;
	if (web_pipe_flush(&c->pipe) < 0) {
		fail(l, WEB_PROGRAM " exited; see the log");
		return;
	}
	events = (is_backlogged(c) ? 0 : UV_READABLE) | (c->pipe.out.len ? UV_WRITABLE : 0);
	if (events != c->events)
		CHECK(uv_poll_start(&c->stream_poll, events, poll_cb) == 0);
	c->events = events;
}

bool web_link_accept(struct web_link *l, int fd, const char *host, const uint8_t *hello, size_t n)
{
	struct web_socket msg = {.hello = {hello, n}};

	text_fit(msg.host, sizeof msg.host, host);
	return web_link_setup(l) && !l->channel->owes_echo &&
	       send_datagram(l->channel->control, &web_socket_type, &msg, fd) == 0;
}

uint64_t web_link_setup(const struct web_link *l)
{
	return l->channel ? l->channel->setup : 0;
}

const char *web_link_problem(const struct web_link *l)
{
	return l->problem;
}

struct web_link *web_link_new(struct uv_loop_s *loop, const char *dir, node_id_t self,
			      const struct web_link_callbacks *cb)
{
	struct web_link *l = xcalloc(1, sizeof *l);

	*l = (struct web_link){.loop = loop, .dir = dir, .self = self, .cb = *cb};
	return l;
}

void web_link_close(struct web_link *l)
{
	disconnect(l);
}

struct web_link *web_link_free(struct web_link *l)
{
	free(l);
	return NULL;
}
