/* SPDX-License-Identifier: Apache-2.0
 * The two steps of a download, which both write to standard output: fetching and decompressing. */
#include "agent/worker/task.h"

#include "base/spawn.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

struct download {
	struct worker_download spec;
	uint64_t done;
};

/* The server may close the connection while the window is closed. The transfer is then resumed. */
static int sink_cb(void *ctx, const void *p, size_t n, struct err *e)
{
	struct download *d = ctx;

	if (fwrite(p, n, 1, stdout) != 1 || fflush(stdout) != 0)
		return err_set(e, -EIO, "pass data to kedged: %s", strerror(errno));
	d->done += n;
	pace_limit_rate(&d->spec.pace, n, d->done);
	pace_await_window(&d->spec.pace, d->done);
	return 0;
}

int download_run(const struct worker *w, struct err *e)
{
	struct download d = {.done = w->request.offset};

	if (message_decode(&worker_download_type, w->request.spec.p, w->request.spec.n, &d.spec, NULL) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	return http_get(w, d.spec.url, sink_cb, &d, e);
}

int decompress_run(const struct worker *w, struct err *e)
{
	uint8_t magic[COMPRESSION_MAGIC_BYTES];
	const char *argv[] = {NULL, "-dc", NULL};
	int rc;

	(void)w;
	if (pread(WORKER_INPUT_FD, magic, sizeof magic, 0) == sizeof magic ||
	    recv(WORKER_INPUT_FD, magic, sizeof magic, MSG_PEEK | MSG_WAITALL) == sizeof magic) /* an encrypted file */
		argv[0] = compression_program(magic, sizeof magic);
	if (!argv[0])
		return err_set(e, -EIO, "cannot read the downloaded file");
	rc = spawn_run(&(struct spawn){.argv = argv, .fds = {SPAWN_FD(WORKER_INPUT_FD)}});
	if (rc == -ECHILD)
		return err_set(e, -EAGAIN, "%s was killed", argv[0]);
	if (rc < 0)
		return err_set(e, -ENOENT, "run %s: %s (install it on the nodes)", argv[0], strerror(-rc));
	return rc ? err_set(e, -EINVAL, "the file is corrupt or truncated") : 0;
}
