/* SPDX-License-Identifier: Apache-2.0
 * Starts and supervises kedge-migrate from another thread, so that kedged's loop never waits for it. */
#include "agent/migration/internal.h"

#include "agent/migration/relay.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#define POLL_MS  50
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

static int spawn(const struct relay_run *run, int control, pid_t *ret, struct err *e)
{
	char path[PATH_BYTES_MAX];
	char *const argv[] = {path, NULL}, *const environment[] = {NULL};
	posix_spawn_file_actions_t actions;
	int rc = spawn_beside(RELAY_PROGRAM, path, e);

	if (rc < 0)
		return rc;
	CHECK(posix_spawn_file_actions_init(&actions) == 0);
	CHECK(posix_spawn_file_actions_adddup2(&actions, control, STDIN_FILENO) == 0);
	CHECK(posix_spawn_file_actions_adddup2(&actions, run->qemu_fd, RELAY_QEMU_FD) == 0);
	if (run->peer_fd >= 0)
		CHECK(posix_spawn_file_actions_adddup2(&actions, run->peer_fd, RELAY_PEER_FD) == 0);
	CHECK(posix_spawn_file_actions_addclosefrom_np(&actions, RELAY_PEER_FD + (run->peer_fd >= 0)) == 0);
	rc = posix_spawn(ret, path, &actions, NULL, argv, environment);
	CHECK(posix_spawn_file_actions_destroy(&actions) == 0);
	return rc ? err_set(e, -rc, "start %s: %s", path, strerror(rc)) : 0;
}

static void supervise(struct relay_run *run, int control)
{
	struct pollfd fd = {.fd = control, .events = POLLIN};
	struct relay_report report;

	(void)send(control, &run->request, sizeof run->request, MSG_NOSIGNAL);
	while (!run->is_cancelled) {
		if (poll(&fd, 1, POLL_MS) <= 0)
			continue;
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
	int control[2], rc;
	pid_t pid = 0;

	if (run->qemu_fd < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, control) < 0) {
		(void)err_set(&run->e, -EMFILE, "out of file descriptors");
		return;
	}
	rc = spawn(run, control[1], &pid, &run->e);
	(void)close(control[1]);
	if (rc == 0) {
		CHECK(pid > 1);
		supervise(run, control[0]);
		(void)kill(pid, SIGKILL);
		(void)TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0));
	}
	(void)close(control[0]);
}

/* ---- [loop] ---- */

static void ended_cb(uv_work_t *work, int status KEDGE_UNUSED)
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
