/* SPDX-License-Identifier: Apache-2.0
 * Starts the container's program as the OCI image specification describes it. The VM's settings override the image's.
 */
#include "features/containers/init/init.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define ARGUMENTS_MAX   1024
#define GROUPS_MAX      64
#define FILES_MAX       1048576
#define SAMPLES         5
#define SAMPLE_PAUSE_US 20000
#define EXIT_NOT_RUN    127
#define SIGNALLED       128
#define DEFAULT_PATH    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

struct account {
	const char *name, *home;
	uid_t uid;
	gid_t gid, groups[GROUPS_MAX];
	size_t n_groups;
};

[[noreturn]] static void give_up(const char *what, const char *name)
{
	say("cannot %s '%s'%s%s", what, name, errno ? ": " : "", errno ? strerror(errno) : "");
	_exit(EXIT_NOT_RUN);
}

static bool is_number(const char *s)
{
	return s[0] && s[strspn(s, "0123456789")] == '\0';
}

/* ---- the user ---- */

static void find_user(const char *user, struct account *ret)
{
	FILE *f = fopen("/etc/passwd", "re");
	const struct passwd *entry;

	*ret = (struct account){.name = "", .home = "/", .uid = (uid_t)strtoul(user, NULL, 10)};
	while (f && !ret->name[0] && (entry = fgetpwent(f)))
		if (is_number(user) ? entry->pw_uid == ret->uid : strcmp(entry->pw_name, user) == 0)
			*ret = (struct account){text("%s", entry->pw_name),
						text("%s", entry->pw_dir),
						entry->pw_uid,
						entry->pw_gid,
						{0},
						0};
	if (f)
		(void)fclose(f);
	errno = 0;
	if (!ret->name[0] && !is_number(user) && strcmp(user, "root") != 0)
		give_up("find the user", user);
}

/* With an explicit @group there are no supplementary ones. */
static void find_groups(const char *group, struct account *a)
{
	FILE *f = fopen("/etc/group", "re");
	bool is_found = !group[0] || is_number(group);
	const struct group *entry;

	if (is_number(group))
		a->gid = (gid_t)strtoul(group, NULL, 10);
	while (f && (entry = fgetgrent(f))) {
		if (!is_found && strcmp(entry->gr_name, group) == 0) {
			a->gid = entry->gr_gid;
			is_found = true;
		}
		for (char **member = entry->gr_mem; !group[0] && *member; member++)
			if (strcmp(*member, a->name) == 0 && a->n_groups < GROUPS_MAX)
				a->groups[a->n_groups++] = entry->gr_gid;
	}
	if (f)
		(void)fclose(f);
	errno = 0;
	if (!is_found)
		give_up("find the group", group);
}

static void add_groups(const char *settings, struct account *a)
{
	for (const char *r = settings; *r && a->n_groups < GROUPS_MAX; r = record_next(r))
		if (record_value(r, "group") && record_value(r, "group")[0]) {
			struct account other = {.name = ""};

			find_groups(record_value(r, "group"), &other);
			a->groups[a->n_groups++] = other.gid;
		}
}

/* The program may open /dev/stdout again, so it must own the console. */
static void become(const char *wanted, const char *settings)
{
	size_t n = strcspn(wanted, ":");
	struct account a;

	find_user(n ? text("%.*s", (int)n, wanted) : "0", &a);
	find_groups(wanted[n] ? wanted + n + 1 : "", &a);
	add_groups(settings, &a);
	if (setenv("HOME", a.home, 0) < 0 || (isatty(STDOUT_FILENO) && fchown(STDOUT_FILENO, a.uid, a.gid) < 0) ||
	    setgroups(a.n_groups, a.groups) < 0 || setgid(a.gid) < 0 || setuid(a.uid) < 0)
		give_up("become the user", wanted);
}

/* ---- the command ---- */

static void add_environment(const char *records)
{
	for (const char *r = records; *r; r = record_next(r))
		if (record_value(r, "env") && putenv(text("%s", record_value(r, "env"))) != 0)
			give_up("set", "the environment");
}

static size_t add_arguments(char **argv, size_t n, const char *records, const char *key)
{
	for (const char *r = records; *r && n < ARGUMENTS_MAX; r = record_next(r))
		if (record_value(r, key))
			argv[n++] = text("%s", record_value(r, key));
	return n;
}

static void make_directory(const char *path)
{
	for (const char *slash = path; (slash = strchr(slash + 1, '/'));)
		(void)mkdir(text("%.*s", (int)(slash - path), path), 0755);
	(void)mkdir(path, 0755);
}

/* Without @output, it is the console, opened through the container's /dev, so that /dev/stdout leads there. */
static void open_streams(int output)
{
	int null = open("/dev/null", O_RDONLY | O_CLOEXEC);

	if (output < 0)
		output = open("/dev/console", O_WRONLY | O_CLOEXEC | O_NOCTTY);
	if (dup2(null, STDIN_FILENO) < 0 || dup2(output, STDOUT_FILENO) < 0 || dup2(output, STDERR_FILENO) < 0)
		give_up("open", "the program's output");
}

/* Unlike a plain chroot(), this lets the program create user namespaces. */
static bool enter_root(const char *root)
{
	return unshare(CLONE_NEWNS) == 0 && chdir(root) == 0 && mount(".", "/", NULL, MS_MOVE, NULL) == 0 &&
	       chroot(".") == 0 && mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV, NULL) == 0;
}

static void enter_system(const struct service *s)
{
	const char *own = s == services ? NULL : records_find(s->settings, "hostname", NULL);
	sigset_t none;

	if (sigemptyset(&none) < 0 || sigprocmask(SIG_SETMASK, &none, NULL) < 0 || setsid() < 0 ||
	    !enter_root(s->root) || (own && (unshare(CLONE_NEWUTS) < 0 || sethostname(own, strlen(own)) < 0)))
		give_up("enter", "the image");
	(void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){FILES_MAX, FILES_MAX});
}

static void enter_account(const struct service *s, const char *settings)
{
	const char *workdir = records_find(settings, "workdir", records_find(s->image, "workdir", "/"));

	(void)clearenv();
	(void)setenv("PATH", DEFAULT_PATH, 1);
	(void)setenv("HOSTNAME", records_find(settings, "hostname", records_find(services->settings, "hostname", "")),
		     1);
	add_environment(s->image);
	add_environment(settings);
	make_directory(workdir);
	if (chdir(workdir) < 0)
		give_up("change to the directory", workdir);
	become(records_find(settings, "user", records_find(s->image, "user", "")), settings);
}

void program_enter(const struct service *s, const char *settings)
{
	enter_system(s);
	enter_account(s, settings);
}

/* Returns only in the child. The parent forwards signals to it, reaps orphans, and exits with it. */
static void become_init(void)
{
	sigset_t all, before;
	int status;
	pid_t child;

	(void)sigfillset(&all);
	(void)sigprocmask(SIG_SETMASK, &all, &before);
	child = fork();
	if (child < 0)
		give_up("start", "the program");
	if (child == 0) {
		(void)sigprocmask(SIG_SETMASK, &before, NULL);
		return;
	}
	closefrom(STDERR_FILENO + 1);
	for (;;) {
		int number = sigwaitinfo(&all, NULL);

		if (number > 0 && number != SIGCHLD)
			(void)kill(child, number);
		for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
			if (pid == child)
				_exit(WIFSIGNALED(status) ? SIGNALLED + WTERMSIG(status) : WEXITSTATUS(status));
	}
}

[[noreturn]] static void execute(const struct service *s, char **argv, int output, bool has_init)
{
	enter_system(s);
	open_streams(output);
	enter_account(s, s->settings);
	errno = 0;
	if (!argv[0])
		give_up("run an image without a command; set", "container.command");
	if (has_init)
		become_init();
	(void)execvp(argv[0], argv);
	give_up("run", argv[0]);
}

char **program_arguments(const struct service *s, const char *const *words)
{
	bool has_entrypoint = records_find(s->settings, "entrypoint", NULL) != NULL;
	bool has_command = has_entrypoint || records_find(s->settings, "command", NULL);
	static char *argv[ARGUMENTS_MAX + 1];
	size_t n = add_arguments(argv, 0, has_entrypoint ? s->settings : s->image, "entrypoint");

	if (!words || !words[0])
		(void)add_arguments(argv, n, has_command ? s->settings : s->image, "command");
	while (words && *words && n < ARGUMENTS_MAX)
		argv[n++] = text("%s", *words++);
	return argv;
}

/* Into the PID namespace @fd, or with -1 a new one. Later children are in kedge-init's own again. */
static pid_t fork_into(int fd)
{
	int own = open("/proc/1/ns/pid", O_RDONLY | O_CLOEXEC);
	pid_t pid = own >= 0 && (fd < 0 ? unshare(CLONE_NEWPID) : setns(fd, CLONE_NEWPID)) == 0 ? fork() : -1;
	int error = errno;

	if (pid != 0 && own >= 0 && setns(own, CLONE_NEWPID) < 0)
		fail("leave the namespace of a program");
	(void)close(own);
	errno = error;
	return pid;
}

/* Images expect to be the first process of a PID namespace. */
pid_t program_start(const struct service *s)
{
	pid_t pid = fork_into(-1);

	if (pid < 0)
		fail("start the program");
	if (pid == 0)
		execute(s, program_arguments(s, NULL), s->log,
			strcmp(records_find(s->settings, "init", ""), "true") == 0);
	return pid;
}

pid_t program_fork_beside(const struct service *s)
{
	char path[64];
	pid_t pid;
	int fd;

	if (s->state != RUNNING)
		return fork();
	(void)snprintf(path, sizeof path, "/proc/%d/ns/pid", (int)s->pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -1;
	pid = fork_into(fd);
	(void)close(fd);
	return pid;
}

pid_t program_start_check(const struct service *s, int output)
{
	static char *argv[ARGUMENTS_MAX + 1];
	pid_t pid = program_fork_beside(s);

	if (pid != 0)
		return pid;
	(void)add_arguments(argv, 0, s->image, "check");
	execute(s, argv, output, false);
}

static int stop_signal(const struct service *s)
{
	const char *name = records_find(s->settings, "stop-signal", records_find(s->image, "stop-signal", ""));

	if (is_number(name))
		return (int)strtol(name, NULL, 10);
	name += strncmp(name, "SIG", 3) == 0 ? 3 : 0;
	if (strncmp(name, "RTMIN+", 6) == 0)
		return SIGRTMIN + (int)strtol(name + 6, NULL, 10);
	for (int number = 1; number < SIGRTMIN; number++)
		if (sigabbrev_np(number) && strcmp(sigabbrev_np(number), name) == 0)
			return number;
	return SIGTERM;
}

void program_stop(const struct service *s)
{
	(void)kill(s->pid, stop_signal(s));
}

unsigned long long read_number(const char *path, const char *key, int base)
{
	FILE *f = fopen(path, "re");
	unsigned long long number = 0;
	char line[PATH_BYTES];

	while (f && fgets(line, sizeof line, f))
		if (strncmp(line, key, strlen(key)) == 0)
			number = strtoull(line + strlen(key), NULL, base);
	if (f)
		(void)fclose(f);
	return number;
}

unsigned long long program_oom_kills(void)
{
	return read_number("/proc/vmstat", "oom_kill ", 10);
}

/* sigtimedwait(), which tini uses, hides the signals that it waits for. The two reads may fall on either side of it. */
bool program_can_stop(const struct service *s)
{
	unsigned long long bit = 1ULL << ((unsigned)(stop_signal(s) - 1) % 64);
	const char *status = text("/proc/%d/status", (int)s->pid), *call = text("/proc/%d/syscall", (int)s->pid);

	for (int i = 0; i < SAMPLES; i++) {
		if ((read_number(status, "SigCgt:", 16) | read_number(status, "SigBlk:", 16)) & bit ||
		    read_number(call, "", 10) == SYS_rt_sigtimedwait)
			return true;
		(void)usleep(SAMPLE_PAUSE_US);
	}
	return false;
}
