/* SPDX-License-Identifier: Apache-2.0
 * Processes of the machine, by /proc and pidfd. */
#include "base/process.h"

#include "base/buf.h"
#include "base/check.h"
#include "base/file.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define CMDLINE_MAX (64u << 10)

int process_open(int32_t pid)
{
	int fd = pid > 0 ? (int)syscall(SYS_pidfd_open, pid, 0) : -1;

	return fd >= 0 ? fd : pid > 0 ? -errno : -ESRCH;
}

int process_signal(int pidfd, int number)
{
	return syscall(SYS_pidfd_send_signal, pidfd, number, NULL, 0) == 0 ? 0 : -errno;
}

/* Not positive once the process is gone. */
static long pid_of(int pidfd)
{
	char path[64], text[512] = "";
	const char *field;
	int fd;

	(void)snprintf(path, sizeof path, "/proc/self/fdinfo/%d", pidfd);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	field = read(fd, text, sizeof text - 1) > 0 ? strstr(text, "\nPid:") : NULL;
	(void)close(fd);
	return field ? strtol(field + strlen("\nPid:"), NULL, 10) : 0;
}

void process_stop_threads(int pidfd)
{
	struct dirent64 entries[8];
	long pid = pid_of(pidfd);
	char path[64];
	ssize_t n;
	int dir;

	(void)snprintf(path, sizeof path, "/proc/%ld/task", pid);
	dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (dir < 0)
		return;
	while ((n = getdents64(dir, entries, sizeof entries)) > 0 && process_signal(pidfd, 0) == 0)
		for (ssize_t at = 0; at < n;) {
			const struct dirent64 *entry = (const struct dirent64 *)((const char *)entries + at);

			if (entry->d_name[0] != '.')
				(void)tgkill((pid_t)pid, (pid_t)strtol(entry->d_name, NULL, 10), SIGSTOP);
			at += entry->d_reclen;
		}
	(void)close(dir);
}

void process_freeze(int pidfd)
{
	if (process_signal(pidfd, SIGSTOP) < 0)
		(void)process_signal(pidfd, SIGKILL);
	else
		process_stop_threads(pidfd);
}

static bool read_proc(int32_t pid, const char *file, struct buf *ret)
{
	char path[96];

	(void)snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, file);
	if (file_read(path, CMDLINE_MAX, ret, NULL) < 0)
		return false;
	buf_append(ret, "", 1);
	return true;
}

uint64_t process_start_time(int32_t pid)
{
	struct buf stat = {0};
	uint64_t start = 0;

	if (read_proc(pid, "stat", &stat)) {
		const char *at = strrchr((char *)stat.data, ')'); /* the name may hold anything */
		char state = 'Z';

		if (at &&
		    sscanf(at, ") %c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %*u %*d %*d %*d %*d %*d %*d %lu",
			   &state, (unsigned long *)&start) == 2 &&
		    (state == 'Z' || state == 'X'))
			start = 0;
	}
	buf_free(&stat);
	return start;
}

uint64_t process_resident_bytes(int32_t pid)
{
	struct buf statm = {0};
	uint64_t pages = read_proc(pid, "statm", &statm) ? strtoull(strchrnul((char *)statm.data, ' '), NULL, 10) : 0;

	buf_free(&statm);
	return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* ---- is it over? ---- */

#define FLAG_EXITING    0x4UL /* of the kernel's task, as /proc tells it */
#define SIGKILL_PENDING (1UL << (SIGKILL - 1))

/* A thread that was sent SIGKILL has it pending until it begins to exit. Interruptible sleep ends by it, so that only
 * what waits uninterruptibly (D) is there for long. */
static bool thread_is_over(int32_t pid, const char *thread)
{
	unsigned long flags = 0, pending = 0;
	struct buf stat = {0};
	char file[64], path[96], state = 0;
	const char *at;
	bool is_read;

	(void)snprintf(file, sizeof file, "task/%.20s/stat", thread);
	(void)snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, file);
	is_read = read_proc(pid, file, &stat);
	at = is_read ? strrchr((char *)stat.data, ')') : NULL;
	if (at && sscanf(at,
			 ") %c %*s %*s %*s %*s %*s %lu %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s "
			 "%*s %*s %*s %*s %*s %lu",
			 &state, &flags, &pending) != 3)
		state = 0;
	buf_free(&stat);
	if (!is_read) /* it is gone, or we are short of something */
		return access(path, F_OK) < 0 && errno == ENOENT;
	return state == 'Z' || state == 'X' || (state && flags & FLAG_EXITING) ||
	       (state == 'D' && pending & SIGKILL_PENDING);
}

bool process_is_over(int32_t pid)
{
	const struct dirent *entry;
	bool over = true;
	char path[64];
	DIR *dir;

	(void)snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
	dir = opendir(path);
	if (!dir)
		return errno == ENOENT;
	while (over && (entry = readdir(dir)))
		over = entry->d_name[0] == '.' || thread_is_over(pid, entry->d_name);
	(void)closedir(dir);
	return over;
}

/* ---- who it is, by its command line: the arguments follow each other, each with its zero ---- */

struct who {
	const char *program; /* the last part of its path; NULL: any */
	bool is_guest;       /* a QEMU with `-name guest=...` */
	const char *vm;      /* the guest's name; NULL: any */
	const char *path;    /* some argument has a path below it; NULL: not asked */
	const char *arg;     /* some argument is this; NULL: not asked */
};

static bool is_name_of(const char *arg, const char *vm)
{
	size_t n = vm ? strlen(vm) : 0;

	if (strncmp(arg, "guest=", 6) != 0)
		return false;
	return !vm || (strncmp(arg + 6, vm, n) == 0 && (arg[6 + n] == ',' || arg[6 + n] == '\0'));
}

static bool is_program(const char *arg, const char *program)
{
	const char *slash = strrchr(arg, '/');

	return strcmp(slash ? slash + 1 : arg, program) == 0;
}

/* "file=/a/b" has a path below "/a/", "file=/z/a/b" has none. */
static bool has_path_below(const char *arg, const char *path)
{
	for (const char *at = arg; (at = strstr(at, path)) != NULL; at++)
		if (at == arg || strchr("=:,\"/ ", at[-1]))
			return true;
	return false;
}

static bool matches(const struct buf *cmdline, const struct who *who)
{
	bool named = !who->is_guest, below = !who->path, told = !who->arg, is_name = false;
	const char *arg = (const char *)cmdline->data, *end = arg + cmdline->len;

	if (who->program && !is_program(arg, who->program))
		return false;
	for (; arg < end; arg += strlen(arg) + 1) {
		named |= is_name && is_name_of(arg, who->vm);
		is_name = strcmp(arg, "-name") == 0;
		below |= who->path && has_path_below(arg, who->path);
		told |= who->arg && strcmp(arg, who->arg) == 0;
	}
	return named && below && told;
}

/* In a container the same path is another folder. Who may not look takes it for the same one. */
static bool has_our_root(int32_t pid)
{
	struct stat ours, its;
	char path[64];

	(void)snprintf(path, sizeof path, "/proc/%d/root", (int)pid);
	if (stat("/", &ours) < 0 || stat(path, &its) < 0)
		return errno == EACCES || errno == EPERM;
	return ours.st_dev == its.st_dev && ours.st_ino == its.st_ino;
}

static bool is_that(int32_t pid, const struct who *who)
{
	struct buf cmdline = {0};
	bool found = read_proc(pid, "cmdline", &cmdline) && matches(&cmdline, who) &&
		     ((!who->path && !who->arg) || has_our_root(pid));

	buf_free(&cmdline);
	return found;
}

/* ---- opening: the descriptor first, then the look. If the process ended in between, the descriptor is a dead one's
 * and signals nobody ---- */

static int keep_if(int pidfd, bool is_right)
{
	if (pidfd < 0 || is_right)
		return pidfd;
	(void)close(pidfd);
	return -ESRCH;
}

int process_open_same(int32_t pid, uint64_t start_time)
{
	int pidfd = process_open(pid);

	return keep_if(pidfd, pidfd >= 0 && start_time != 0 && process_start_time(pid) == start_time);
}

static int open_that(int32_t pid, const struct who *who)
{
	int pidfd = process_open(pid);

	return keep_if(pidfd, pidfd >= 0 && is_that(pid, who));
}

int process_open_guest(int32_t pid, const char *vm, const char *path)
{
	return open_that(pid, &(struct who){.is_guest = true, .vm = vm, .path = path});
}

int process_open_program(int32_t pid, const char *program)
{
	return open_that(pid, &(struct who){.program = program});
}

/* ---- finding ---- */

static size_t find(const struct who *who, int32_t *ret, size_t max)
{
	DIR *dir = opendir("/proc");
	struct dirent *entry;
	size_t n = 0;

	CHECK(dir != NULL);
	while (n < max && (entry = readdir(dir))) {
		int32_t pid = isdigit((unsigned char)entry->d_name[0]) ? (int32_t)strtol(entry->d_name, NULL, 10) : 0;

		if (pid > 0 && is_that(pid, who))
			ret[n++] = pid;
	}
	(void)closedir(dir);
	return n;
}

size_t process_find_guests(const char *path, int32_t *ret, size_t max)
{
	return find(&(struct who){.is_guest = true, .path = path}, ret, max);
}

size_t process_find_programs(const char *program, const char *arg, int32_t *ret, size_t max)
{
	return find(&(struct who){.program = program, .arg = arg}, ret, max);
}
