/* SPDX-License-Identifier: Apache-2.0
 * Starts and supervises kedge-worker from another thread, so that kedged's loop never waits for it. */
#include "agent/job/process.h"

#include "base/helper.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CHUNK_BYTES (64u << 10)
#define SILENCE_MAX (180 * USEC_PER_SEC)

static int send_request(const struct job_process *p, int control, struct err *e)
{
	struct buf message = {0};
	int rc = 0;

	message_encode(&worker_request_type, &p->request, &message);
	if (helper_send(control, message.data, message.len) < 0)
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

static int read_request(const struct job_process *p, struct pollfd *channel, struct err *e)
{
	if (p->serve && !(channel->revents & (POLLHUP | POLLERR)))
		return p->serve(p->ctx, channel->fd, e);
	channel->fd = -1;
	return 0;
}

/* Success requires both the worker's final report and the end of its output. */
static int supervise(const struct job_process *p, int control, int data, int channel, struct err *e)
{
	struct pollfd fds[] = {
		{.fd = control, .events = POLLIN}, {.fd = data, .events = POLLIN}, {.fd = channel, .events = POLLIN}};
	int rc = send_request(p, control, e);

	while (rc == 0 && (fds[0].fd >= 0 || fds[1].fd >= 0)) {
		rc = helper_poll(fds, ARRAY_LEN(fds), clock_boottime() + SILENCE_MAX, &p->control->cancel);
		if (rc == -ECANCELED)
			return err_set(e, rc, "cancelled");
		if (rc < 0)
			return err_set(e, -EAGAIN, "the worker stopped responding");
		if (fds[0].revents)
			rc = read_report(p, &fds[0], e);
		else
			rc = fds[1].revents ? read_data(p, &fds[1], e) : read_request(p, &fds[2], e);
	}
	return rc;
}

int job_run_worker(const struct job_process *p, struct err *e)
{
	struct helper_spec spec = {.program = WORKER_PROGRAM, .fds[WORKER_INPUT_FD] = SPAWN_FD(p->input)};
	struct helper worker;
	int data[2], channel[2] = {-1, -1}, rc = 0;

	if (pipe2(data, O_CLOEXEC) < 0)
		return err_set(e, -EAGAIN, "create a pipe: %s", strerror(errno));
	spec.fds[STDOUT_FILENO] = SPAWN_FD(data[1]);
	if (p->serve && socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, channel) < 0)
		rc = err_set(e, -EAGAIN, "create a socket: %s", strerror(errno));
	spec.fds[WORKER_CHANNEL_FD] = SPAWN_FD(channel[1]);
	if (rc == 0)
		rc = helper_start(&spec, &worker, e);
	(void)close(data[1]);
	if (channel[1] >= 0)
		(void)close(channel[1]);
	if (rc == 0) {
		rc = supervise(p, worker.socket, data[0], channel[0], e);
		helper_stop(&worker);
	}
	(void)close(data[0]);
	if (channel[0] >= 0)
		(void)close(channel[0]);
	return rc;
}
