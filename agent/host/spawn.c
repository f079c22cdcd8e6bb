/* SPDX-License-Identifier: Apache-2.0
 * Starting the node's other processes, unless a service manager does. */
#include "agent/host/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define WORDS_MAX (3 + SPAWN_OPTIONS_MAX + 1) /* of a command line, with its end */

int spawn_beside(const char *file, char ret[PATH_BYTES_MAX], struct err *e)
{
	char self[PATH_BYTES_MAX];
	ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
	char *slash;

	if (n < 0)
		return err_set(e, -errno, "find the program directory: %s", strerror(errno));
	self[n] = '\0';
	slash = strrchr(self, '/');
	CHECK(slash != NULL);
	*slash = '\0';
	if (snprintf(ret, PATH_BYTES_MAX, "%s/%s", self, file) >= PATH_BYTES_MAX)
		return err_set(e, -ENAMETOOLONG, "find %s: the path is too long", file);
	return 0;
}

/* In the child: only async-signal-safe calls. Descriptors close by O_CLOEXEC. */
static _Noreturn void become(const char *const *argv)
{
	sigset_t none;
	int null = open("/dev/null", O_RDWR);

	(void)setsid();
	if (fork() != 0) /* the grandchild belongs to init: nobody has to wait for it */
		_exit(0);
	(void)dup2(null, 0);
	(void)dup2(null, 1);
	(void)sigemptyset(&none);
	(void)sigprocmask(SIG_SETMASK, &none, NULL);
	(void)execv(argv[0], (char *const *)argv); /* which changes nothing in them (POSIX, exec, rationale) */
	_exit(127);
}

/* The command line: in @ret, which has room for it, with the program's path in @path. */
static int prepare(const char *program, const char *dir, const char *const *options, char path[PATH_BYTES_MAX],
		   const char **ret, struct err *e)
{
	int rc = spawn_beside(program, path, e);
	size_t n = 0;

	if (rc < 0)
		return rc;
	if (access(path, X_OK) < 0)
		return err_set(e, -errno, "start %s: %s", path, strerror(errno));
	ret[n++] = path;
	ret[n++] = "--dir";
	ret[n++] = dir;
	for (; options && *options; options++) {
		CHECK(n < WORDS_MAX - 1);
		ret[n++] = *options;
	}
	return 0;
}

int spawn_detached(const char *program, const char *dir, const char *const *options, struct err *e)
{
	const char *argv[WORDS_MAX] = {NULL};
	char path[PATH_BYTES_MAX];
	pid_t child;
	int rc;

	if (getenv("KEDGE_MANAGED"))
		return 0;
	rc = prepare(program, dir, options, path, argv, e);
	if (rc < 0)
		return rc;
	child = fork();
	if (child < 0)
		return err_set(e, -errno, "start %s: %s", path, strerror(errno));
	if (child == 0)
		become(argv);
	while (waitpid(child, NULL, 0) < 0 && errno == EINTR)
		;
	return 0;
}

int spawn_instead(const char *program, const char *dir, const char *const *options, struct err *e)
{
	const char *argv[WORDS_MAX] = {NULL};
	char path[PATH_BYTES_MAX];
	int rc = prepare(program, dir, options, path, argv, e);

	if (rc < 0)
		return rc;
	(void)execv(path, (char *const *)argv);
	return err_set(e, -errno, "start %s: %s", path, strerror(errno));
}
