/* SPDX-License-Identifier: Apache-2.0
 * Starts and supervises kedge-worker from another thread, so that kedged's loop never waits for it. */
#include "agent/job/process.h"

#include "agent/host/host.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define POLL_MS     100
#define CHUNK_BYTES (64u << 10)
#define SILENCE_MAX (180 * USEC_PER_SEC)

/* The worker inherits neither descriptors nor the environment. Its process group includes its own children. */
static int spawn(int control, int data, int input, pid_t *ret, struct err *e)
{
	char path[PATH_BYTES_MAX], search[] = "PATH=/usr/bin:/bin";
	char *const argv[] = {path, NULL}, *const environment[] = {search, NULL};
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	int rc = spawn_beside(WORKER_PROGRAM, path, e);

	if (rc < 0)
		return rc;
	CHECK(posix_spawn_file_actions_init(&actions) == 0 && posix_spawnattr_init(&attributes) == 0);
	CHECK(posix_spawn_file_actions_adddup2(&actions, control, STDIN_FILENO) == 0);
	CHECK(posix_spawn_file_actions_adddup2(&actions, data, STDOUT_FILENO) == 0);
	if (input >= 0)
		CHECK(posix_spawn_file_actions_adddup2(&actions, input, WORKER_INPUT_FD) == 0);
	CHECK(posix_spawn_file_actions_addclosefrom_np(&actions, WORKER_INPUT_FD + (input >= 0)) == 0);
	CHECK(posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID) == 0);
	rc = posix_spawn(ret, path, &actions, &attributes, argv, environment);
	CHECK(posix_spawn_file_actions_destroy(&actions) == 0 && posix_spawnattr_destroy(&attributes) == 0);
	return rc ? err_set(e, -EAGAIN, "start %s: %s", path, strerror(rc)) : 0;
}

static int send_request(const struct job_process *p, int control, struct err *e)
{
	struct buf message = {0};
	int rc = 0;

	message_encode(&worker_request_type, &p->request, &message);
	if (send(control, message.data, message.len, MSG_NOSIGNAL) < 0)
		rc = err_set(e, -EAGAIN, "send a request to the worker: %s", strerror(errno));
	buf_free(&message);
	return rc;
}

static int read_report(const struct job_process *p, struct pollfd *control, struct err *e)
{
	uint8_t message[WORKER_MESSAGE_BYTES_MAX];
	ssize_t n = recv(control->fd, message, sizeof message, 0);
	struct worker_report report;

	if (n <= 0 || message_decode(&worker_report_type, message, (size_t)n, &report, NULL) < 0)
		return err_set(e, -EPIPE, "the worker exited unexpectedly");
	if (report.outcome == WORKER_BUSY) {
		p->control->done = report.done;
		p->control->total = report.total;
		return 0;
	}
	control->fd = -1;
	if (report.outcome == WORKER_SUCCEEDED)
		return 0;
	return err_set(e, report.outcome == WORKER_FAILED ? -EINVAL : -EAGAIN, "%s", report.error);
}

static int read_data(const struct job_process *p, struct pollfd *data, struct err *e)
{
	uint8_t chunk[CHUNK_BYTES];
	ssize_t n = read(data->fd, chunk, sizeof chunk);

	if (n < 0)
		return err_set(e, -EAGAIN, "read from the worker: %s", strerror(errno));
	if (n > 0)
		return p->sink ? p->sink(p->ctx, chunk, (size_t)n, e) : 0;
	data->fd = -1;
	return 0;
}

/* Success requires both the worker's final report and the end of its output. */
static int supervise(const struct job_process *p, int control, int data, struct err *e)
{
	struct pollfd fds[] = {{.fd = control, .events = POLLIN}, {.fd = data, .events = POLLIN}};
	usec_t heard = clock_boottime();
	int rc = send_request(p, control, e);

	while (rc == 0 && (fds[0].fd >= 0 || fds[1].fd >= 0)) {
		if (p->control->cancel)
			return err_set(e, -ECANCELED, "cancelled");
		if (poll(fds, ARRAY_LEN(fds), POLL_MS) > 0) {
			rc = fds[0].revents ? read_report(p, &fds[0], e) : read_data(p, &fds[1], e);
			heard = clock_boottime();
		} else if (clock_boottime() - heard > SILENCE_MAX) {
			rc = err_set(e, -EAGAIN, "the worker stopped responding");
		}
	}
	return rc;
}

int job_run_worker(const struct job_process *p, struct err *e)
{
	int control[2], data[2], rc;
	pid_t pid = 0;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, control) < 0)
		return err_set(e, -EAGAIN, "create a socket: %s", strerror(errno));
	if (pipe2(data, O_CLOEXEC) < 0) {
		rc = err_set(e, -EAGAIN, "create a pipe: %s", strerror(errno));
		(void)close(control[0]);
		(void)close(control[1]);
		return rc;
	}
	rc = spawn(control[1], data[1], p->input, &pid, e);
	(void)close(control[1]);
	(void)close(data[1]);
	if (rc == 0) {
		CHECK(pid > 1);
		rc = supervise(p, control[0], data[0], e);
		(void)kill(-pid, SIGKILL);
		(void)TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0));
	}
	(void)close(control[0]);
	(void)close(data[0]);
	return rc;
}
