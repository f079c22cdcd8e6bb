/* SPDX-License-Identifier: Apache-2.0
 * The two steps of a download, which both write to standard output: fetching and decompressing. */
#include "agent/worker/internal.h"

#include <errno.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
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
	posix_spawn_file_actions_t actions;
	int rc, status;
	pid_t pid;

	(void)w;
	if (pread(WORKER_INPUT_FD, magic, sizeof magic, 0) == sizeof magic)
		argv[0] = compression_program(magic, sizeof magic);
	if (!argv[0])
		return err_set(e, -EIO, "cannot read the downloaded file");
	CHECK(posix_spawn_file_actions_init(&actions) == 0);
	CHECK(posix_spawn_file_actions_adddup2(&actions, WORKER_INPUT_FD, STDIN_FILENO) == 0);
	rc = posix_spawnp(&pid, argv[0], &actions, NULL, (char *const *)argv, environ);
	CHECK(posix_spawn_file_actions_destroy(&actions) == 0);
	if (rc)
		return err_set(e, -ENOENT, "run %s: %s (install it on the nodes)", argv[0], strerror(rc));
	if (waitpid(pid, &status, 0) < 0 || WIFSIGNALED(status))
		return err_set(e, -EAGAIN, "%s was killed", argv[0]);
	return status ? err_set(e, -EINVAL, "the file is corrupt or truncated") : 0;
}
