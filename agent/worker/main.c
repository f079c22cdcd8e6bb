/* SPDX-License-Identifier: Apache-2.0
 * kedge-worker: reads one request, drops its privileges, runs the request and reports the outcome. */
#include "agent/worker/task.h"
#include "base/confine.h"
#include "base/shorten.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CA_BYTES_MAX   (1u << 20)
#define MEMORY_MAX     (1u << 30) /* of each process: a compressed file chooses its own dictionary size */
#define NICENESS       10
#define PROGRESS_EVERY (500 * USEC_PER_MS)

static const struct worker_task core_tasks[] = {
	{WORKER_IMAGE_DOWNLOAD, download_run},
	{WORKER_DECOMPRESS, decompress_run},
	{0},
};

static const struct worker_task *find_task(const char *name)
{
	const struct worker_task *const *next = registered_tasks;

	for (const struct worker_task *table = core_tasks; table; table = *next++)
		for (const struct worker_task *task = table; task->name; task++)
			if (strcmp(task->name, name) == 0)
				return task;
	return NULL;
}

static void send_report(const struct worker_report *report)
{
	struct buf message = {0};

	message_encode(&worker_report_type, report, &message);
	if (send(STDIN_FILENO, message.data, message.len, MSG_NOSIGNAL) < 0)
		_exit(1); /* kedged is gone */
	buf_free(&message);
}

void worker_progress(uint64_t done, uint64_t total)
{
	static usec_t next;

	if (clock_boottime() < next)
		return;
	next = clock_boottime() + PROGRESS_EVERY;
	send_report(&(struct worker_report){.done = done, .total = total});
}

static int run(struct worker *w, struct err *e)
{
	const struct worker_task *task = find_task(w->request.kind);
	const char *ca_file = w->request.settings.ca_file;

	if (ca_file[0] && file_read(ca_file, CA_BYTES_MAX, &w->ca, e) < 0)
		return err_wrap(e, -EIO, "[jobs] ca-file");
	confine_resources(CONFINE_OOM_JOB, NICENESS, MEMORY_MAX);
	if (confine(&(struct confinement){.program = WORKER_PROGRAM, .death_signal = SIGKILL}, e) < 0)
		return -EPERM;
	if (task)
		return task->run(w, e);
	return err_set(e, -ENOTSUP, "the worker does not support '%s': upgrade this node", w->request.kind);
}

int main(void)
{
	static uint8_t message[WORKER_MESSAGE_BYTES_MAX];
	ssize_t n = recv(STDIN_FILENO, message, sizeof message, 0);
	struct worker_report report = {.outcome = WORKER_SUCCEEDED};
	struct worker w = {0};
	struct err e = {0};
	int rc;

	if (n <= 0 || message_decode(&worker_request_type, message, (size_t)n, &w.request, NULL) < 0) {
		log_error(WORKER_PROGRAM " is started by kedged; see `kedge job --help`");
		return 2;
	}
	(void)signal(SIGPIPE, SIG_IGN);
	rc = run(&w, &e);
	if (rc < 0) {
		report.outcome = rc == -EINVAL ? WORKER_FAILED : WORKER_RETRY;
		text_shorten(report.error, sizeof report.error, e.text);
	}
	send_report(&report);
	buf_free(&w.ca);
	return rc < 0;
}
