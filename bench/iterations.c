/* SPDX-License-Identifier: Apache-2.0
 * Preloaded into kedged: appends "WALL-MS CPU-MS" to $KEDGE_ITERATIONS for each long iteration of the core loop. The
 * CPU time does not depend on what else the machine runs. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define LONG_MS 5

static double ms(clockid_t clock)
{
	struct timespec t;

	(void)clock_gettime(clock, &t);
	return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static void record(double wall, double cpu)
{
	const char *path = getenv("KEDGE_ITERATIONS");
	int fd = path ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;

	if (fd < 0)
		return;
	(void)dprintf(fd, "%.0f %.0f\n", wall, cpu);
	(void)close(fd);
}

int epoll_pwait(int epfd, struct epoll_event *events, int maxevents, int timeout, const sigset_t *ss)
{
	static double wall, cpu;
	bool is_core = gettid() == getpid() && strcmp(program_invocation_short_name, "kedged") == 0;
	int rc;

	if (is_core && wall > 0 && ms(CLOCK_MONOTONIC) - wall > LONG_MS)
		record(ms(CLOCK_MONOTONIC) - wall, ms(CLOCK_THREAD_CPUTIME_ID) - cpu);
	rc = (int)syscall(SYS_epoll_pwait, epfd, events, maxevents, timeout, ss, _NSIG / 8);
	if (is_core) {
		wall = ms(CLOCK_MONOTONIC);
		cpu = ms(CLOCK_THREAD_CPUTIME_ID);
	}
	return rc;
}

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
	return epoll_pwait(epfd, events, maxevents, timeout, NULL);
}
