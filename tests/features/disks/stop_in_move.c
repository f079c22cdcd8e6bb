/* SPDX-License-Identifier: Apache-2.0
 * Preloaded into a node, it stops the volume engine at a step of a move. A file in $KEDGE_TEST_STEPS that is named
 * after the step arms it, and is removed when the step is reached. */
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void reach(const char *step)
{
	const char *steps = getenv("KEDGE_TEST_STEPS");
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/%s", steps ? steps : "", step);
	if (steps && unlink(path) == 0)
		(void)raise(SIGSTOP);
}

static int is_copy(int fd, const char *file)
{
	char link[32], path[PATH_MAX] = "";

	(void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	return readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".in.") && strstr(strstr(path, ".in."), file);
}

int fdatasync(int fd)
{
	if (is_copy(fd, ""))
		reach("copying");
	return (int)syscall(SYS_fdatasync, fd);
}

int rename(const char *from, const char *to)
{
	if (strstr(to, "/pool-notes/") && !strstr(to, "/cleanup") && !strstr(to, ".speeds"))
		reach("complete");
	return (int)syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
}

int fsync(int fd)
{
	if (is_copy(fd, "/data"))
		reach("finishing");
	return (int)syscall(SYS_fsync, fd);
}

int renameat(int from_dir, const char *from, int to_dir, const char *to)
{
	int rc;

	if (strstr(to, ".to."))
		reach("noted");
	if (strstr(from, ".in."))
		reach("committed");
	rc = (int)syscall(SYS_renameat2, from_dir, from, to_dir, to, 0);
	if (strstr(to, ".to."))
		reach("given-up");
	if (strstr(from, ".in."))
		reach("renamed");
	return rc;
}

int unlinkat(int dir, const char *name, int flags)
{
	int rc = (int)syscall(SYS_unlinkat, dir, name, flags);

	if (rc == 0 && strcmp(name, "epochs") == 0)
		reach("erasing");
	return rc;
}
