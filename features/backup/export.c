/* SPDX-License-Identifier: Apache-2.0
 * The export job: serves a restore point over NBD, read-only, until the job is cancelled. */
#include "features/backup/internal.h"

#include "base/listen.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define BACKLOG 16

static int read_size(struct task *t, uint64_t *ret)
{
	struct operation show;
	int rc = point_show(t, &show);

	*ret = 0;
	for (size_t i = 0; i < show.n_disks; i++)
		*ret += show.disks[i].bytes;
	operation_close(&show);
	return rc;
}

/* Passes a listening socket to kedge-backup, and waits until the export ends. The job's progress becomes complete as
 * soon as clients can connect. */
static int serve(struct operation *op, const struct sockaddr_un *address, uint64_t bytes)
{
	int fd = listen_unix(address->sun_path, SOCK_STREAM, 0600, BACKLOG, &op->task->error), rc;

	if (fd < 0)
		return op->task->error.code = -EINVAL; /* -EINVAL fails the job without a retry */
	rc = operation_send(op, &repository_start_type, &(struct repository_point){0}, fd);
	(void)close(fd);
	op->task->control.done = bytes;
	op->task->control.total = bytes;
	if (rc == 0)
		rc = operation_finish(op);
	(void)unlink(address->sun_path);
	return rc;
}

int export_run(struct task *t)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_EXPORT};
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	uint64_t bytes;
	int rc;

	if (snprintf(address.sun_path, sizeof address.sun_path, "%s/" BACKUP_EXPORT_SOCKET, t->backups->config.dir,
		     t->job.id) >= (int)sizeof address.sun_path)
		return err_set(&t->error, -EINVAL, "the path of the data directory is too long for a socket");
	memcpy(op.request.point, t->spec.point, sizeof op.request.point);
	rc = read_size(t, &bytes);
	if (rc == 0)
		rc = operation_open(&op);
	if (rc == 0)
		rc = operation_await_ready(&op);
	if (rc == 0)
		rc = serve(&op, &address, bytes);
	operation_close(&op);
	return rc;
}
