/* SPDX-License-Identifier: Apache-2.0
 * Starts programs with vfork(). fork() would stall all threads while it copies the page tables, and posix_spawn() can
 * set neither the parent-death signal nor the OOM score. */
#include "base/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXIT_NOT_RUN 127

/* ---- in the child, which shares the parent's memory: only system calls ---- */

static void reset_signals(void)
{
	struct sigaction action;
	sigset_t none;

	for (int i = 1; i < NSIG; i++)
		if (sigaction(i, NULL, &action) == 0 && action.sa_handler != SIG_IGN && action.sa_handler != SIG_DFL)
			(void)sigaction(i, &(struct sigaction){.sa_handler = SIG_DFL}, NULL);
	(void)sigemptyset(&none);
	(void)sigprocmask(SIG_SETMASK, &none, NULL);
}

/* The kernel does not apply the score of a vfork() child to its parent. */
static void drop_oom_protection(void)
{
	int fd = open("/proc/self/oom_score_adj", O_RDWR | O_CLOEXEC);
	char sign;

	if (fd >= 0 && read(fd, &sign, 1) == 1 && sign == '-')
		(void)!write(fd, "0", 1);
}

/* A source may have the number of another entry, so all move out of that range first. */
static bool arrange_fds(const struct spawn *s)
{
	int from[SPAWN_FDS];

	for (int i = 0; i < SPAWN_FDS; i++) {
		from[i] = s->fds[i] == SPAWN_NULL ? open("/dev/null", O_RDWR | O_CLOEXEC) : s->fds[i] - SPAWN_FD(0);
		if (from[i] >= 0 && from[i] < SPAWN_FDS)
			from[i] = fcntl(from[i], F_DUPFD_CLOEXEC, SPAWN_FDS);
		if (s->fds[i] && from[i] < 0)
			return false;
	}
	for (int i = 0; i < SPAWN_FDS; i++) {
		if (s->fds[i] && dup2(from[i], i) < 0)
			return false;
		if (!s->fds[i] && i > STDERR_FILENO && !s->inherits_fds)
			(void)close(i);
	}
	if (!s->inherits_fds)
		closefrom(SPAWN_FDS);
	return true;
}

/* Not inlined, so that it leaves the parent's stack frame alone. */
[[noreturn]] static __attribute__((noinline)) void become(const struct spawn *s, pid_t parent, _Atomic int *ret_errno)
{
	if (s->has_own_session)
		(void)setsid();
	if (s->dies_with_thread && (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || getppid() != parent))
		_exit(EXIT_NOT_RUN);
	if (arrange_fds(s)) {
		if (!s->is_vital)
			drop_oom_protection();
		reset_signals();
		(void)execvpe(s->argv[0], (char *const *)s->argv,
			      s->environment ? (char *const *)s->environment : environ);
	}
	*ret_errno = errno;
	_exit(EXIT_NOT_RUN);
}

/* ---- in the parent ---- */

pid_t spawn_start(const struct spawn *s)
{
	pid_t parent = getpid(), pid;
	_Atomic int error = 0;
	sigset_t all, before;

	(void)sigfillset(&all); /* no handler may run in the child */
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	pid = vfork(); /* NOLINT(clang-analyzer-security.insecureAPI.vfork) */
	if (pid == 0)
		become(s, parent, &error); /* NOLINT(clang-analyzer-unix.Vfork) */
	if (pid < 0)
		error = errno;
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (pid > 0 && error)
		(void)spawn_wait(pid);
	return error ? -error : pid;
}

int spawn_orphan(const struct spawn *s)
{
	_Atomic int ignored;
	pid_t pid = fork();

	if (pid < 0)
		return -errno;
	if (pid > 0)
		return spawn_wait(pid) > 0 ? -EAGAIN : 0;
	pid = fork();
	if (pid == 0)
		become(s, 0, &ignored);
	_exit(pid < 0);
}

int spawn_wait(pid_t pid)
{
	int status;

	if (TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) != pid || !WIFEXITED(status))
		return -ECHILD;
	return WEXITSTATUS(status);
}

int spawn_run(const struct spawn *s)
{
	pid_t pid = spawn_start(s);

	return pid < 0 ? pid : spawn_wait(pid);
}
