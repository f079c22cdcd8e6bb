/* SPDX-License-Identifier: Apache-2.0
 * Runs qemu-img on a view of a volume, which becomes its standard input. */
#include "agent/job/view_tool.h"

#include "base/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_MS 50

/* Shared by the job and the mark's callback, which can outlast it. */
struct marking {
	_Atomic int users;
	bool is_done;
	struct mark_result result;
};

struct run {
	struct job_attempt *attempt;
	const struct view_tool *tool;
	struct err *error;
	struct marking *marking;
	char reason[JOB_TEXT_BYTES_MAX]; /* from qemu-img */
};

static void release(struct marking *m)
{
	if (!m || --m->users > 0)
		return;
	if (m->result.n_disks > 0)
		(void)close(m->result.views[0][0].fd);
	free(m);
}

/* ---- on the loop ---- */

static void marked_cb(void *ctx, const struct mark_result *result)
{
	struct marking *m = ctx;

	m->result = *result;
	m->is_done = true;
	release(m);
}

static int mark_cb(void *arg)
{
	struct run *r = arg;
	struct mark_request request = {.n_readers = 1};
	int rc = r->tool->check(r->tool->ctx, r->error);

	if (rc < 0)
		return rc;
	if (!r->marking) {
		r->marking = xcalloc(1, sizeof *r->marking);
		r->marking->users = 2;
		(void)snprintf(request.vm, sizeof request.vm, ":%s", r->tool->volume);
		core_begin_mark(r->attempt->config->core, &request, marked_cb, r->marking);
	}
	if (!r->marking->is_done)
		return CALL_AGAIN;
	return r->marking->result.rc < 0 ? err_set(r->error, -EAGAIN, "read the disk: %s", r->marking->result.text) : 0;
}

static int explain_cb(void *arg)
{
	const struct run *r = arg;

	return core_check_mark(r->attempt->config->core, r->marking->result.id, -EAGAIN, r->error);
}

/* ---- on the job's thread ---- */

/* qemu-img prints "(12.34/100%)" repeatedly, and perhaps an error or a difference. */
static void read_output(struct run *r, const char *part)
{
	const char *error = strstr(part, "qemu-img"), *last = strrchr(part, '(');
	uint64_t size = r->marking->result.disks[0].size;

	if (!error)
		error = strstr(part, "Content mismatch");
	if (error)
		(void)snprintf(r->reason, sizeof r->reason, "%.*s", (int)strcspn(error, "\r\n"), error);
	else if (last && strchr(last, '.'))
		r->attempt->control.done = size * r->tool->pass + size * strtoul(last + 1, NULL, 10) / 100;
}

/* Until the end of @output. */
static int supervise(struct run *r, int output)
{
	for (;;) {
		char part[1024];
		ssize_t n = -1;
		int rc;

		if (poll(&(struct pollfd){.fd = output, .events = POLLIN}, 1, POLL_MS) > 0)
			n = read(output, part, sizeof part - 1);
		rc = r->tool->watch(r->tool->ctx, r->error);
		if (rc < 0)
			return rc;
		if (r->attempt->control.cancel)
			return err_set(r->error, -ECANCELED, "cancelled");
		if (n == 0)
			return 0;
		part[n > 0 ? n : 0] = '\0';
		read_output(r, part);
	}
}

static int run_tool(struct run *r)
{
	int view = r->marking->result.views[0][0].fd, output[2], rc;
	pid_t pid;

	if (pipe2(output, O_CLOEXEC) < 0)
		return err_set(r->error, -EAGAIN, "create a pipe: %s", strerror(errno));
	pid = spawn_start(
		&(struct spawn){.argv = r->tool->argv,
				.fds = {SPAWN_FD(view), SPAWN_FD(output[1]), SPAWN_FD(output[1]), r->tool->output},
				.dies_with_thread = true});
	(void)close(output[1]);
	rc = pid < 0 ? err_set(r->error, -EAGAIN, "run qemu-img: %s; install the package qemu-utils", strerror(-pid))
		     : supervise(r, output[0]);
	if (pid > 0 && rc < 0)
		(void)kill(pid, SIGKILL);
	(void)close(output[0]);
	if (pid < 0 || spawn_wait(pid) == 0 || rc < 0)
		return rc;
	if (job_on_loop(r->attempt->gate, explain_cb, r, r->error) < 0)
		return -EAGAIN;
	return err_set(r->error, -EAGAIN, "%s", r->reason[0] ? r->reason : "qemu-img has failed");
}

int job_run_on_view(struct job_attempt *a, const struct view_tool *tool, struct err *e)
{
	struct run r = {.attempt = a, .tool = tool, .error = e};
	int rc = job_on_loop(a->gate, mark_cb, &r, e);

	if (rc == 0) {
		a->control.total = r.marking->result.disks[0].size * tool->passes;
		rc = run_tool(&r);
	}
	release(r.marking);
	return rc;
}
