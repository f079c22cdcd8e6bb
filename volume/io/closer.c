/* SPDX-License-Identifier: Apache-2.0
 * A thread that waits for a hung disk outlives its process, and keeps all descriptors open: the guests' sockets, the
 * links, and the locks of every replica. kedge-fds shares the engine's table of descriptors. When only threads of pools
 * are left, it closes everything but the files of those pools, which stay locked until their I/O has ended (V28).
 *
 * systemd would wait for those threads too, so kedge-fds is the main process of the service, and passes SIGTERM on.
 * It is the copy of a process with threads, and must therefore take no lock. */
#include "volume/io/closer.h"

#include "base/codec.h"
#include "base/notify.h"
#include "proto/proto.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NAME          "kedge-fds" /* as long as the engine's, which it replaces in the command line */
#define THREAD_PREFIX "pool-"
#define LOOK_EVERY_NS 500000000L
#define STOP_TIME     (25 * USEC_PER_SEC) /* below TimeoutStopSec */

static struct {
	char dir[PATH_MAX];
	pid_t engine;
	int engine_fd, own_fd;
	char stuck[(POOLS_MAX + 2) * CLOSER_THREAD_NAME_BYTES]; /* the names of the threads that are left */
} closer = {.own_fd = -1};

void closer_thread_name(const char *pool, char ret[CLOSER_THREAD_NAME_BYTES])
{
	(void)snprintf(ret, CLOSER_THREAD_NAME_BYTES, THREAD_PREFIX "%08x",
		       (unsigned)fnv64(FNV64_START, pool, strcspn(pool, "/")));
}

/* ---- in kedge-fds ---- */

/* False: @visit has returned that for an entry. */
static bool visit_all(const char *path, bool (*visit)(int dir, const char *name))
{
	struct dirent64 entries[8];
	int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool goes_on = true;

	if (dir < 0)
		return false;
	for (ssize_t n; goes_on && (n = getdents64(dir, entries, sizeof entries)) > 0;)
		for (ssize_t at = 0; goes_on && at < n;) {
			const struct dirent64 *entry = (const struct dirent64 *)((const char *)entries + at);

			goes_on = entry->d_name[0] == '.' || visit(dir, entry->d_name);
			at += entry->d_reclen;
		}
	(void)close(dir);
	return goes_on;
}

/* False: the thread lives, and belongs to no pool. */
static bool note_thread(int tasks, const char *id)
{
	char path[64], stat[64] = "", *name, *end;
	size_t used = strlen(closer.stuck);
	int fd;

	(void)snprintf(path, sizeof path, "%.20s/stat", id);
	fd = openat(tasks, path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	name = read(fd, stat, sizeof stat - 1) > 0 ? strchr(stat, '(') : NULL;
	(void)close(fd);
	end = name ? strstr(++name, ") ") : NULL;
	if (!end)
		return false;
	*end = '\0';
	if (end[2] == 'Z' || strstr(closer.stuck, name))
		return true;
	if (strncmp(name, THREAD_PREFIX, strlen(THREAD_PREFIX)) != 0 || used + strlen(name) >= sizeof closer.stuck)
		return false;
	memcpy(closer.stuck + used, name, strlen(name) + 1);
	return true;
}

static bool has_only_stuck_threads(void)
{
	char path[64];

	closer.stuck[0] = '\0';
	(void)snprintf(path, sizeof path, "/proc/%d/task", (int)closer.engine);
	return visit_all(path, note_thread);
}

/* @path is that of an open file. One that a symbolic link has led out of the data directory can be any pool's. */
static bool may_be_in_use(const char *path)
{
	static const char pools[] = "/" POOL_DIRECTORY "/", volumes[] = "/volumes/";
	size_t n = strlen(closer.dir);
	char name[CLOSER_THREAD_NAME_BYTES];

	if (strncmp(path, closer.dir, n) != 0)
		return path[0] == '/';
	if (strncmp(path + n, pools, strlen(pools)) == 0)
		closer_thread_name(path + n + strlen(pools), name);
	else if (strncmp(path + n, volumes, strlen(volumes)) == 0)
		closer_thread_name("", name);
	else
		return false;
	return strstr(closer.stuck, name) != NULL;
}

static bool close_unless_in_use(int table, const char *number)
{
	int fd = (int)strtol(number, NULL, 10);
	char path[PATH_MAX] = "";

	if (fd != table && readlinkat(table, number, path, sizeof path - 1) > 0 && !may_be_in_use(path))
		(void)close(fd);
	return true;
}

static void interrupt_cb(int)
{
}

[[noreturn]] static void watch_engine(sigset_t blocked)
{
	struct pollfd engine = {.fd = closer.engine_fd, .events = POLLIN};
	usec_t kill_at = USEC_INFINITY;
	int rc;

	if (strlen(program_invocation_short_name) == strlen(NAME))
		memcpy(program_invocation_short_name, NAME, sizeof NAME);
	(void)prctl(PR_SET_NAME, NAME);
	(void)sigaction(SIGTERM, &(struct sigaction){.sa_handler = interrupt_cb}, NULL);
	(void)sigdelset(&blocked, SIGTERM);
	while ((rc = ppoll(&engine, 1, &(struct timespec){0, LOOK_EVERY_NS}, &blocked)) <= 0) {
		if (rc < 0 && errno == EINTR && kill_at == USEC_INFINITY) {
			kill_at = clock_boottime() + STOP_TIME;
			(void)process_signal(engine.fd, SIGTERM);
		}
		if (clock_boottime() >= kill_at)
			(void)process_signal(engine.fd, SIGKILL);
		if (has_only_stuck_threads() && visit_all("/proc/self/fd", close_unless_in_use))
			break;
	}
	_exit(EXIT_SUCCESS);
}

/* ---- in the engine ---- */

static pid_t start_process(void)
{
	sigset_t all, old;
	pid_t pid;

	(void)sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &old);
	pid = (pid_t)syscall(SYS_clone, (long)(CLONE_FILES | CLONE_PARENT | SIGCHLD), NULL, NULL, NULL, NULL);
	if (pid == 0)
		watch_engine(all);
	(void)pthread_sigmask(SIG_SETMASK, &old, NULL);
	return pid;
}

void closer_start(const char *dir)
{
	char message[32];
	pid_t pid;

	if (closer.engine)
		return;
	closer.engine = getpid();
	closer.engine_fd = process_open(closer.engine);
	pid = closer.engine_fd >= 0 && realpath(dir, closer.dir) ? start_process() : -1;
	if (pid < 0) {
		log_warning("start " NAME ": %s, ignoring: a restart will wait for a pool that hangs", strerror(errno));
		return;
	}
	closer.own_fd = process_open(pid);
	(void)snprintf(message, sizeof message, "MAINPID=%d", (int)pid);
	notify_say(message);
}

void closer_check(void)
{
	if (closer.own_fd < 0 || poll(&(struct pollfd){.fd = closer.own_fd, .events = POLLIN}, 1, 0) <= 0)
		return;
	log_warning(NAME " was killed; exiting, so that both are restarted");
	(void)close(closer.own_fd);
	closer.own_fd = -1;
	(void)raise(SIGTERM);
}
