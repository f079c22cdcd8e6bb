/* SPDX-License-Identifier: Apache-2.0
 * kedged's side of reading a guest's files from a restore point. A session is a task that connects kedge-files to an
 * NBD export of the point, and stays open for further requests. While the session is starting or busy, a request gets
 * the answer `pending`, and the client repeats it. */
#include "base/helper.h"
#include "features/backup/internal.h"
#include "base/mask.h"
#include "features/backup/browse/results.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define SESSIONS_MAX_PER_NODE 2 /* each session runs a VM of libguestfs */
#define IDLE_MAX              (120 * USEC_PER_SEC)
/* A session must have been idle for this long before it is closed in favour of one for another restore point. */
#define IDLE_MIN   (5 * USEC_PER_SEC)
#define START_WAIT (900 * USEC_PER_SEC) /* the first start must build the image of libguestfs's VM */
#define REPLY_WAIT (300 * USEC_PER_SEC)
#define EXIT_WAIT  (2 * USEC_PER_SEC)

/* Waits up to @patience for a reply from kedge-files, and converts its error. @ret_fd gets the passed descriptor, or
 * -1. Nothing in the reply is trusted, because the program parses what a guest has written. */
static int receive(struct task *t, const struct helper *h, usec_t patience, int *ret_fd)
{
	struct files_reply reply;
	char *text = reply.error.text;

	*ret_fd = -1;
	if (helper_poll(&(struct pollfd){.fd = h->socket, .events = POLLIN}, 1, clock_boottime() + patience,
			&t->control.cancel) < 0 ||
	    fdpass_recv(h->socket, &reply, sizeof reply, ret_fd) < 0)
		return err_set(&t->error, PROTO_E_CONFLICT, FILES_PROGRAM " has exited or does not respond");
	if (reply.error.code == 0)
		return 0;
	text[sizeof reply.error.text - 1] = '\0';
	text[strcspn(text, "\n")] = '\0';
	mask_text(text, "");
	if (reply.error.code == -ENOENT)
		return err_set(&t->error, PROTO_E_NOT_FOUND, "%s", text);
	return err_set(&t->error, reply.error.code == -EINVAL ? PROTO_E_INVALID : PROTO_E_CONFLICT, "%s", text);
}

static void close_received(int fd)
{
	if (fd >= 0)
		(void)close(fd);
}

/* Starts kedge-files and the NBD @export of the task's restore point, and waits until libguestfs has booted. */
static int start(struct task *t, struct operation *export, struct helper *h)
{
	char disks[24];
	const struct helper_spec spec = {.program = FILES_PROGRAM, .args = {disks}, .inherits_environment = true};
	struct opened_point point;
	int rc = point_open(t, &point), fd = -1;

	(void)snprintf(disks, sizeof disks, "%zu", point.show.n_disks);
	point_close(&point);
	memcpy(export->request.point, t->spec.point, sizeof export->request.point);
	if (rc == 0)
		rc = helper_start(&spec, h, &t->error);
	if (rc == 0)
		rc = receive(t, h, REPLY_WAIT, &fd);
	if (rc == 0)
		rc = operation_open(export);
	if (rc == 0)
		rc = operation_await_ready(export);
	if (rc == 0)
		rc = operation_send(export, &repository_start_type, &(struct repository_point){0}, fd);
	close_received(fd);
	if (rc < 0)
		return rc;
	rc = receive(t, h, START_WAIT, &fd);
	close_received(fd);
	return rc;
}

/* Reads the packed result from the memory file @fd into t->answer, and validates it. */
static int read_result(struct task *t, int fd)
{
	ssize_t n = pread(fd, buf_reserve(&t->answer, FILES_RESULT_BYTES_MAX), FILES_RESULT_BYTES_MAX, 0);
	struct unpack u = {0};
	bool is_valid = n > 0 && unpack_open(&u, t->answer.data, (size_t)n) == 0 && unpack_is_map(u.root) &&
			unpack_is_text(u.root) && unpack_scan(t->answer.data, (size_t)n, &t->answer.len) == 0;

	unpack_free(&u);
	return is_valid ? 0 : err_set(&t->error, PROTO_E_CONFLICT, FILES_PROGRAM " sent a malformed result");
}

/* Sends the task's request to kedge-files, and stores the result in t->answer. */
static int serve(struct task *t, const struct helper *h)
{
	int fd = -1, rc = fdpass_send(h->socket, &t->files, sizeof t->files, -1);

	rc = receive(t, h, rc < 0 ? 0 : REPLY_WAIT, &fd);
	if (rc == 0)
		rc = read_result(t, fd);
	close_received(fd);
	return rc;
}

/* [loop] Answers the last request, and waits for the next one. The session accepts a request only while t->idle_since
 * is set. Returns -ECANCELED if it was cancelled, or has been idle for IDLE_MAX. */
static int next_cb(struct task *t, void *)
{
	if (!t->idle_since) {
		if (t->request)
			t->backups->config.answer(t->request, t->answer.len ? 0 : t->error.code, t->error.text,
						  &t->answer);
		t->request = NULL;
		t->answer.len = 0;
		t->idle_since = clock_boottime();
	}
	if (!t->request && !t->control.cancel && clock_boottime() < t->idle_since + IDLE_MAX)
		return CALL_AGAIN;
	t->idle_since = 0;
	return t->request ? 0 : -ECANCELED;
}

/* The body of a session's task: starts kedge-files, and serves requests until it fails or stays idle. A request that is
 * still open at the end gets the task's error. That is also how a client learns of a failed start. */
static void session_run(struct task *t)
{
	struct operation export = {.task = t, .request.operation = REPOSITORY_EXPORT};
	struct helper h = {.socket = -1};
	bool works = start(t, &export, &h) == 0;

	while (task_call(t, next_cb, NULL) == 0 && works && serve(t, &h) != PROTO_E_CONFLICT)
		continue;
	t->error.code = PROTO_E_CONFLICT;
	if (h.pid > 0) {
		(void)shutdown(h.socket, SHUT_WR);
		(void)poll(&(struct pollfd){.fd = h.socket, .events = POLLRDHUP}, 1, EXIT_WAIT / USEC_PER_MS);
		helper_stop(&h);
	}
	operation_close(&export);
}

/* Returns whether the task @t is the session for the restore point of @job. */
static bool is_session_for(const struct task *t, const struct backup_job *job)
{
	const struct backup_source *a = &t->spec.source, *b = &job->source;

	return t->run == session_run && strcmp(t->spec.point, job->point) == 0 && strcmp(a->cluster, b->cluster) == 0 &&
	       strcmp(a->key.target, b->key.target) == 0 && strcmp(a->key.uuid, b->key.uuid) == 0;
}

/* Starts a session for the restore point of @job. If the node is at its limit, cancels the longest-idle session
 * instead, so that a repeated request finds a free slot. */
static void open_session(struct backups *b, const struct backup_job *job)
{
	struct task *t, *idlest = NULL;
	size_t n = 0;

	for (t = b->tasks; t; t = t->next) {
		n += t->run == session_run;
		if (t->idle_since && !t->request && (!idlest || t->idle_since < idlest->idle_since))
			idlest = t;
	}
	if (n >= SESSIONS_MAX_PER_NODE) {
		if (idlest && clock_boottime() > idlest->idle_since + IDLE_MIN)
			idlest->control.cancel = true;
		return;
	}
	t = xcalloc(1, sizeof *t);
	t->run = session_run;
	t->spec = *job;
	t->deadline = USEC_INFINITY;
	task_start(b, t);
}

void backups_read_files(struct backups *b, struct request *r, const struct backup_job *job,
			const struct files_request *request)
{
	struct task *t = b->tasks;
	struct buf pending = {0};

	while (t && !is_session_for(t, job))
		t = t->next;
	if (t && t->idle_since && !t->request && !t->control.cancel) {
		t->files = *request;
		t->request = r;
		return;
	}
	if (!t && !b->is_closing)
		open_session(b, job);
	result_encode(&files_chunk_result, &(struct files_page){0}, &pending); /* a pending listing looks the same */
	b->config.answer(r, 0, "", &pending);
	buf_free(&pending);
}
