/* SPDX-License-Identifier: Apache-2.0
 * Copies a view of a volume (agent/host/marks.h) into a qcow2 image. The view does not change if the VM starts later.
 * qemu-img reads it as raw, so it parses nothing that the guest has written. */
#include "features/templates/api/capture.h"

#include "base/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_MS    50
#define STDIN_VIEW "json:{\"file\":{\"driver\":\"nbd\",\"export\":\"view\",\"server\":{\"type\":\"fd\",\"str\":\"0\"}}}"

/* Shared by the job and the mark's callback, which can outlast it. */
struct marking {
	_Atomic int users;
	bool is_done;
	struct mark_result result;
};

struct capture {
	struct job_attempt *attempt;
	struct err *error;
	char volume[VOLUME_NAME_ID], path[IMAGE_PATH_MAX];
	uint64_t gen, copies;
	bool needs_uefi;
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

/* Each start changes the generation. */
static int check_unchanged(const struct capture *c)
{
	struct store *store = c->attempt->config->store;
	struct store_volume v;
	struct store_vm vm;

	if (!store_volume_by_id(store, c->volume, &v) || !store_vm(store, v.vm, &vm))
		return err_set(c->error, -EINVAL, "the VM was deleted, or the disk was detached");
	if (vm.gen != c->gen)
		return err_set(c->error, -EINVAL, "the VM was started; stop it, and repeat the command");
	return 0;
}

static int mark_cb(void *arg)
{
	struct capture *c = arg;
	struct mark_request request = {.n_readers = 1};

	if (check_unchanged(c) < 0)
		return -EINVAL;
	if (!c->marking) {
		c->marking = xcalloc(1, sizeof *c->marking);
		c->marking->users = 2;
		(void)snprintf(request.vm, sizeof request.vm, ":%s", c->volume);
		core_begin_mark(c->attempt->config->core, &request, marked_cb, c->marking);
	}
	if (!c->marking->is_done)
		return CALL_AGAIN;
	return c->marking->result.rc < 0 ? err_set(c->error, -EAGAIN, "read the disk: %s", c->marking->result.text) : 0;
}

static int explain_cb(void *arg)
{
	const struct capture *c = arg;

	return core_check_mark(c->attempt->config->core, c->marking->result.id, -EAGAIN, c->error);
}

/* ---- on the job's thread ---- */

/* qemu-img prints "(12.34/100%)" repeatedly, and perhaps an error. */
static void read_output(struct capture *c, const char *part)
{
	struct job_control *control = &c->attempt->control;
	const char *error = strstr(part, "qemu-img"), *last = strrchr(part, '(');

	if (error)
		(void)snprintf(c->reason, sizeof c->reason, "%.*s", (int)strcspn(error, "\r\n"), error);
	else if (last && strchr(last, '.'))
		control->done = control->total * strtoul(last + 1, NULL, 10) / 100;
}

/* Until the end of @output. An empty write to @file tests the free space that uploads must leave too. */
static int supervise(struct capture *c, int output, struct image_writer *file)
{
	for (;;) {
		char part[1024];
		ssize_t n = -1;

		if (poll(&(struct pollfd){.fd = output, .events = POLLIN}, 1, POLL_MS) > 0)
			n = read(output, part, sizeof part - 1);
		if (image_writer_add(file, "", 0, NULL) < 0)
			return err_set(c->error, -EINVAL,
				       "the node has too little disk space for the image; free some, and try again");
		if (c->attempt->control.cancel)
			return err_set(c->error, -ECANCELED, "cancelled");
		if (n == 0)
			return 0;
		part[n > 0 ? n : 0] = '\0';
		read_output(c, part);
	}
}

static int run_tool(struct capture *c, struct image_writer *file)
{
	const char *const argv[] = {"qemu-img", "convert", "-p", "-f", "raw", "-O", "qcow2", STDIN_VIEW, c->path, NULL};
	int view = c->marking->result.views[0][0].fd, output[2], rc;
	pid_t pid;

	if (pipe2(output, O_CLOEXEC) < 0)
		return err_set(c->error, -EAGAIN, "create a pipe: %s", strerror(errno));
	pid = spawn_start(&(struct spawn){.argv = argv,
					  .fds = {SPAWN_FD(view), SPAWN_FD(output[1]), SPAWN_FD(output[1])},
					  .dies_with_thread = true});
	(void)close(output[1]);
	rc = pid < 0 ? err_set(c->error, -EAGAIN, "run qemu-img: %s; install the package qemu-utils", strerror(-pid))
		     : supervise(c, output[0], file);
	if (pid > 0 && rc < 0)
		(void)kill(pid, SIGKILL);
	(void)close(output[0]);
	if (pid < 0 || spawn_wait(pid) == 0 || rc < 0)
		return rc;
	if (job_on_loop(c->attempt->gate, explain_cb, c, c->error) < 0)
		return -EAGAIN;
	return err_set(c->error, -EAGAIN, "%s", c->reason[0] ? c->reason : "qemu-img has failed");
}

static int open_file(const struct capture *c, struct image_writer **ret)
{
	const struct job_attempt *a = c->attempt;

	return image_writer_resume(images_space(a->config->core->images), c->path, &a->control.cancel, ret, c->error);
}

static int convert(struct capture *c)
{
	struct image_writer *file = NULL;
	int rc;

	c->attempt->control.total = c->marking->result.disks[0].size;
	job_remove_work(c->path);
	rc = open_file(c, &file); /* qemu-img would let everyone read a new file */
	if (rc == 0)
		rc = run_tool(c, file);
	(void)image_writer_free(file);
	return rc;
}

static int add_image(const struct capture *c)
{
	struct job_attempt *a = c->attempt;
	struct image_writer *writer = NULL;
	int rc = open_file(c, &writer);

	if (rc == 0)
		rc = image_writer_finish(writer, NULL, c->error);
	if (rc == 0)
		rc = job_add_image(a, writer, a->job.object, (uint32_t)c->copies, c->error);
	if (rc == 0 && c->needs_uefi)
		message_encode(&command_image_uefi_type, &(struct command_image_uefi){0}, &a->effect);
	(void)image_writer_free(writer);
	return rc;
}

static bool read_spec(struct capture *c)
{
	struct unpack u = {0};
	bool is_valid = unpack_open(&u, c->attempt->spec.data, c->attempt->spec.len) == 0 &&
			unpack_str(unpack_key(u.root, "volume"), c->volume, sizeof c->volume) &&
			unpack_u64(unpack_key(u.root, "gen"), &c->gen) &&
			unpack_u64(unpack_key(u.root, "copies"), &c->copies) &&
			unpack_bool(unpack_key(u.root, "uefi"), &c->needs_uefi);

	unpack_free(&u);
	return is_valid;
}

static int run(struct job_attempt *a, struct err *e)
{
	struct capture c = {.attempt = a, .error = e};
	int rc = read_spec(&c) ? job_on_loop(a->gate, mark_cb, &c, e) : err_set(e, -EINVAL, "malformed job spec");

	job_work_path(a, c.path);
	if (rc == 0)
		rc = convert(&c);
	release(c.marking);
	if (rc == 0)
		rc = add_image(&c);
	job_remove_work(c.path);
	return rc;
}

const struct job_kind capture_job = {CAPTURE_JOB, run};
