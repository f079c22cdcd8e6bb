/* SPDX-License-Identifier: Apache-2.0
 * The parent's side of a helper process. */
#include "base/helper.h"

#include "base/clock.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define CANCEL_POLL_MS 50

int helper_path(const char *file, char ret[PATH_BYTES_MAX], struct err *e)
{
	char self[PATH_BYTES_MAX] = "";
	ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
	const char *slash = strrchr(self, '/');

	if (n < 0)
		return err_set(e, -errno, "find the program directory: %s", strerror(errno));
	if (!slash || n == sizeof self - 1 ||
	    snprintf(ret, PATH_BYTES_MAX, "%.*s/%s", (int)(slash - self), self, file) >= PATH_BYTES_MAX)
		return err_set(e, -ENAMETOOLONG, "find %s: the path is too long", file);
	return 0;
}

int helper_find(const char *file, const char *installed, char ret[PATH_BYTES_MAX], struct err *e)
{
	int rc = helper_path(file, ret, e);

	if (rc == 0 && access(ret, F_OK) < 0)
		rc = helper_path(installed, ret, e);
	if (rc == 0 && access(ret, F_OK) < 0)
		rc = err_set(e, -ENOENT, "%s: %s", ret, strerror(errno));
	return rc;
}

int helper_start(const struct helper_spec *spec, struct helper *ret, struct err *e)
{
	char path[PATH_BYTES_MAX];
	const char *argv[HELPER_ARGS_MAX + 2] = {path};
	const char *const environment[] = {"PATH=/usr/bin:/bin", spec->variable, NULL};
	struct spawn s = {
		.argv = argv, .environment = spec->inherits_environment ? NULL : environment, .has_own_session = true};
	int pair[2];
	pid_t pid;

	if (helper_path(spec->program, path, e) < 0)
		return err_wrap(e, -EAGAIN, "start %s", spec->program);
	if (socketpair(AF_UNIX, (spec->is_stream ? SOCK_STREAM : SOCK_SEQPACKET) | SOCK_CLOEXEC, 0, pair) < 0)
		return err_set(e, -EAGAIN, "create a socket: %s", strerror(errno));
	memcpy(argv + 1, spec->args, sizeof spec->args);
	memcpy(s.fds, spec->fds, sizeof s.fds);
	s.fds[STDIN_FILENO] = SPAWN_FD(pair[1]);
	pid = spawn_start(&s);
	(void)close(pair[1]);
	if (pid < 0) {
		(void)close(pair[0]);
		return err_set(e, -EAGAIN, "start %s: %s", path, strerror(-pid));
	}
	*ret = (struct helper){pid, pair[0]};
	return 0;
}

int helper_send(int socket, const void *p, size_t n)
{
	for (size_t at = 0; at < n;) {
		ssize_t sent = TEMP_FAILURE_RETRY(send(socket, (const uint8_t *)p + at, n - at, MSG_NOSIGNAL));

		if (sent < 0)
			return -errno;
		at += (size_t)sent;
	}
	return 0;
}

int helper_poll(struct pollfd *fds, size_t n, usec_t deadline, const _Atomic bool *cancel)
{
	while (!(cancel && *cancel)) {
		if (poll(fds, n, CANCEL_POLL_MS) > 0)
			return 0;
		if (clock_boottime() >= deadline)
			return -ETIME;
	}
	return -ECANCELED;
}

/* ThreadSanitizer turns vfork() into fork(), after which the group may not exist yet. */
void helper_signal(pid_t pid, int number)
{
	if (pid > 1 && kill(-pid, number) < 0)
		(void)kill(pid, number);
}

bool helper_reap(pid_t *pid)
{
	if (*pid && waitpid(*pid, NULL, WNOHANG) != 0)
		*pid = 0;
	return *pid == 0;
}

void helper_stop(struct helper *h)
{
	helper_signal(h->pid, SIGKILL);
	if (h->pid)
		(void)spawn_wait(h->pid);
	(void)close(h->socket);
	*h = (struct helper){.socket = -1};
}
