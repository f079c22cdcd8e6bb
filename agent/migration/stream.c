/* SPDX-License-Identifier: Apache-2.0
 * Starts and supervises kedge-migrate from another thread, so that kedged's loop never waits for it. */
#include "agent/migration/internal.h"

#include "agent/migration/relay.h"
#include "base/helper.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#define RUNS_MAX 4 /* connections that the target authenticates at a time */

struct relay_run {
	uv_work_t work;
	struct relay_run *next;
	struct stream *stream; /* NULL once that is closed */
	_Atomic bool is_cancelled;
	int qemu_fd, peer_fd;
	struct relay_request request;
	bool has_stream; /* it may have passed bytes to or from QEMU */
	struct err e;
};

int stream_open(struct stream *s, struct err *e)
{
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return err_set(e, -errno, "create a socket: %s", strerror(errno));
	*s = (struct stream){.is_open = true, .fd = pair[0], .qemu_fd = pair[1]};
	return 0;
}

void stream_close(struct stream *s)
{
	if (!s->is_open)
		return;
	for (struct relay_run *run = s->runs; run; run = run->next) {
		run->stream = NULL;
		run->is_cancelled = true;
	}
	(void)shutdown(s->fd, SHUT_RDWR);
	(void)close(s->fd);
	if (s->qemu_fd >= 0)
		(void)close(s->qemu_fd);
	s->is_open = false;
	s->runs = NULL;
}

/* ---- [worker] ---- */

static void supervise(struct relay_run *run, int control)
{
	struct pollfd fd = {.fd = control, .events = POLLIN};
	struct relay_report report;

	(void)helper_send(control, &run->request, sizeof run->request);
	while (helper_poll(&fd, 1, UINT64_MAX, &run->is_cancelled) == 0) {
		if (recv(control, &report, sizeof report, 0) != sizeof report)
			return;
		if (report.error[0])
			(void)err_set(&run->e, -EIO, "%.*s", (int)sizeof report.error - 1, report.error);
		else
			run->has_stream = true;
	}
}

static void run_cb(uv_work_t *work)
{
	struct relay_run *run = CONTAINER_OF(work, struct relay_run, work);
	const struct helper_spec spec = {
		.program = RELAY_PROGRAM,
		.fds = {[RELAY_QEMU_FD] = SPAWN_FD(run->qemu_fd), [RELAY_PEER_FD] = SPAWN_FD(run->peer_fd)}};
	struct helper relay;

	if (run->qemu_fd < 0) {
		(void)err_set(&run->e, -EMFILE, "out of file descriptors");
	} else if (helper_start(&spec, &relay, &run->e) == 0) {
		supervise(run, relay.socket);
		helper_stop(&relay);
	}
}

/* ---- [loop] ---- */

static void ended_cb(uv_work_t *work, int)
{
	struct relay_run *run = CONTAINER_OF(work, struct relay_run, work);
	struct stream *s = run->stream;

	if (run->qemu_fd >= 0)
		(void)close(run->qemu_fd);
	if (run->peer_fd >= 0)
		(void)close(run->peer_fd);
	for (struct relay_run **at = s ? &s->runs : NULL; at && *at; at = &(*at)->next)
		if (*at == run) {
			*at = run->next;
			break;
		}
	if (s && run->has_stream) {
		text_fit(s->error, sizeof s->error, run->e.text);
		stream_close(s);
	} else if (s) {
		log_info("incoming migration: %s", run->e.text[0] ? run->e.text : RELAY_PROGRAM " exited");
	}
	free(run);
}

static size_t count_runs(const struct stream *s)
{
	size_t n = 0;

	for (const struct relay_run *run = s->runs; run; run = run->next)
		n++;
	return n;
}

void stream_relay(struct migrations *m, struct attempt *a, int peer_fd, const uint8_t *first, size_t n)
{
	const struct migrations_config *c = &m->config;
	struct store_node peer = {0};
	struct relay_request *request;
	struct relay_run *run;

	if (!a->stream.is_open || count_runs(&a->stream) >= RUNS_MAX || n > sizeof request->first) {
		if (peer_fd >= 0)
			(void)close(peer_fd);
		return;
	}
	run = xcalloc(1, sizeof *run);
	run->next = a->stream.runs;
	run->stream = &a->stream;
	run->qemu_fd = fcntl(a->stream.fd, F_DUPFD_CLOEXEC, RELAY_PEER_FD + 1);
	run->peer_fd = peer_fd;
	run->has_stream = peer_fd < 0;
	a->stream.runs = run;
	request = &run->request;
	(void)store_node(c->store, a->peer, &peer);
	*request = (struct relay_request){.peer = peer.number, .token = a->token, .n_first = n};
	if (n > 0)
		memcpy(request->first, first, n);
	if (peer_fd < 0)
		memcpy(request->address, peer.address, sizeof request->address);
	text_fit(request->listen, sizeof request->listen, c->listen);
	text_fit(request->ca_cert, sizeof request->ca_cert, c->ca_cert);
	text_fit(request->cert, sizeof request->cert, c->cert);
	text_fit(request->key, sizeof request->key, c->key);
	net_trust_get(&request->trust);
	CHECK(uv_queue_work(c->loop, &run->work, run_cb, ended_cb) == 0);
}
