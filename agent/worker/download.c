/* SPDX-License-Identifier: Apache-2.0
 * The two steps of a download, which both write to standard output: fetching and decompressing. */
#include "agent/worker/task.h"

#include "base/spawn.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int sink_cb(void *ctx, const void *p, size_t n, struct err *e)
{
	if (fwrite(p, n, 1, ctx) != 1 || fflush(ctx) != 0)
		return err_set(e, -EIO, "pass data to kedged: %s", strerror(errno));
	return 0;
}

int download_run(const struct worker *w, struct err *e)
{
	struct worker_download spec;

	if (message_decode(&worker_download_type, w->request.spec.p, w->request.spec.n, &spec, NULL) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	return http_get(w, spec.url, sink_cb, stdout, e);
}

int decompress_run(const struct worker *w, struct err *e)
{
	uint8_t magic[COMPRESSION_MAGIC_BYTES];
	const char *argv[] = {NULL, "-dc", NULL};
	int rc;

	(void)w;
	if (pread(WORKER_INPUT_FD, magic, sizeof magic, 0) == sizeof magic)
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
