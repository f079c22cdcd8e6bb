/* SPDX-License-Identifier: Apache-2.0
 * Starts a program. Safe in a process with threads, and independent of the size of its memory. */
#ifndef KEDGE_BASE_SPAWN_H
#define KEDGE_BASE_SPAWN_H

#include "base/types.h"

#include <sys/types.h>

#define SPAWN_FDS    5
#define SPAWN_FD(fd) ((fd) + 1) /* an entry of spawn.fds; SPAWN_FD(-1) is the default */
#define SPAWN_NULL   (-1)       /* an entry for /dev/null */

struct spawn {
	const char *const *argv;        /* argv[0] is searched in PATH unless it has a slash */
	const char *const *environment; /* NULL: inherited */
	int fds[SPAWN_FDS];             /* by number in the child; by default 0 to 2 are inherited, and no others */
	bool inherits_fds;              /* all without O_CLOEXEC */
	bool has_own_session;
	bool dies_with_thread; /* SIGKILL when the calling thread exits */
	bool is_vital;         /* it keeps this process's protection from the OOM killer */
};

/* [any] Returns once the program runs: its process ID, or a negative errno. It starts with no signal blocked. */
[[nodiscard]] pid_t spawn_start(const struct spawn *s);

/* [any] Start a program that init reaps. This does not wait for the disk, so it misses a failure to execute. */
[[nodiscard]] int spawn_orphan(const struct spawn *s);

/* [worker] Reap @pid. Returns its exit status, or -ECHILD if a signal ended it. */
int spawn_wait(pid_t pid);

/* [worker] Start a program and reap it, with the results of both. */
[[nodiscard]] int spawn_run(const struct spawn *s);

#endif
