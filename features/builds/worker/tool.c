/* SPDX-License-Identifier: Apache-2.0
 * Runs the programs that read untrusted archives. Landlock and seccomp confine them, because the sandbox of kedged
 * allows no namespaces. */
#include "features/builds/worker/build.h"

#include "base/helper.h"
#include "base/node_import.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/landlock.h>
#include <poll.h>
#include <seccomp.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define PATIENCE         (USEC_PER_SEC * 6 * 3600)
#define POLL_MS          100
#define EXIT_NOT_STARTED 126
#define EXIT_OF_NODE     75 /* of kedge-container: the machine lacks a package or space */
#define ACCESS_ALL       ((LANDLOCK_ACCESS_FS_REFER << 1) - 1)
#define ACCESS_FILE      (LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_EXECUTE)

/* ---- in the children ---- */

static bool limit_files(const char *program)
{
	const struct {
		const char *path;
		uint64_t access;
	} paths[] = {{".", ACCESS_ALL},
		     {"/usr", ACCESS_FILE | LANDLOCK_ACCESS_FS_READ_DIR},
		     {dirname(xstrdup(program)), ACCESS_FILE},
		     {"/etc/ld.so.cache", ACCESS_FILE},
		     {"/etc/mke2fs.conf", ACCESS_FILE},
#ifdef KEDGE_SANITIZED /* the runtime reads its options and its stack there */
		     {"/proc", ACCESS_FILE},
#endif
		     {"/dev/urandom", ACCESS_FILE},
		     {"/dev/null", ACCESS_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE}};
	const struct landlock_ruleset_attr attr = {.handled_access_fs = ACCESS_ALL};
	long ruleset = syscall(SYS_landlock_create_ruleset, &attr, sizeof attr, 0);

	for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
		const struct landlock_path_beneath_attr rule = {paths[i].access,
								open(paths[i].path, O_PATH | O_CLOEXEC)};

		(void)syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, &rule, 0);
	}
	return syscall(SYS_landlock_restrict_self, ruleset, 0) == 0;
}

/* Nothing leaves the process group, so nothing outlives the job. */
static bool limit_calls(void)
{
	const int calls[] = {SCMP_SYS(socket), SCMP_SYS(io_uring_setup), SCMP_SYS(setsid), SCMP_SYS(setpgid),
			     SCMP_SYS(truncate)};
	scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
	bool ok = filter != NULL;

	for (size_t i = 0; ok && i < ARRAY_LEN(calls); i++)
		ok = seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), calls[i], 0) == 0;
	return ok && seccomp_load(filter) == 0;
}

[[noreturn]] static void become(const char **argv, bool is_confined, const sigset_t *signals)
{
	(void)setpgid(0, 0);
	(void)sigprocmask(SIG_UNBLOCK, signals, NULL);
	(void)signal(SIGPIPE, SIG_DFL);
#ifdef KEDGE_SANITIZED
	(void)setenv("ASAN_OPTIONS", "detect_leaks=0", 1); /* it cannot inspect its own threads */
#endif
	if (is_confined && (!limit_files(argv[0]) || !limit_calls())) {
		(void)fprintf(stderr, "the node's kernel lacks Landlock 2 or seccomp; use Debian's\n");
	} else {
		(void)execv(argv[0], (char *const *)argv);
		(void)fprintf(stderr, "run %s: %s\n", argv[0], strerror(errno));
	}
	_exit(EXIT_NOT_STARTED);
}

static int open_input(void)
{
	const char *step = getenv(NODE_IMPORT_STEP);

	return step && strcmp(step, NODE_IMPORT_WRITE) == 0 ? WORKER_CHANNEL_FD : open("/dev/null", O_RDONLY);
}

/* kedged kills the worker. This process then ends the program's group. */
[[noreturn]] static void supervise(const char **argv, bool is_confined, int out, pid_t worker)
{
	siginfo_t info = {0};
	sigset_t signals;
	pid_t pid;

	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGCHLD);
	if (sigprocmask(SIG_BLOCK, &signals, NULL) < 0 || prctl(PR_SET_PDEATHSIG, SIGTERM) < 0 || getppid() != worker ||
	    setsid() < 0 || dup2(open_input(), STDIN_FILENO) < 0 || dup2(out, STDOUT_FILENO) < 0 ||
	    dup2(out, STDERR_FILENO) < 0 || close_range(3, ~0U, 0) < 0 || (pid = fork()) < 0)
		_exit(EXIT_NOT_STARTED);
	if (pid == 0)
		become(argv, is_confined, &signals);
	(void)setpgid(pid, pid);
	(void)sigwaitinfo(&signals, &info);
	(void)kill(-pid, SIGKILL);
	(void)waitpid(pid, NULL, 0);
	_exit(info.si_signo == SIGCHLD && info.si_code == CLD_EXITED ? info.si_status : 1);
}

/* ---- in the worker ---- */

static int follow(int out, struct buf *text, struct err *e)
{
	for (usec_t end = clock_boottime() + PATIENCE; clock_boottime() < end;) {
		ssize_t n;

		worker_progress(0, 0);
		if (output_check_space(e) < 0)
			return -ENOSPC;
		if (poll(&(struct pollfd){.fd = out, .events = POLLIN}, 1, POLL_MS) <= 0)
			continue;
		n = read(out, buf_reserve(text, BUFSIZ), BUFSIZ);
		if (n <= 0)
			return 0;
		text->len += text->len < BUFSIZ ? (size_t)n : 0;
	}
	return err_set(e, -EINVAL, "the conversion did not finish within six hours");
}

/* Bad input fails on every node, but another node may have a missing package or more space. */
static int explain(int status, bool is_confined, const char *line, struct err *e)
{
	bool is_of_node = !is_confined || status == EXIT_NOT_STARTED || status == EXIT_OF_NODE;

	return err_set(e, is_of_node ? -EAGAIN : -EINVAL, "%s", line[0] ? line : "the conversion has failed");
}

int tool_start(const char **argv, bool is_confined, char ret_line[PATH_BYTES_MAX], struct err *e)
{
	static char path[PATH_BYTES_MAX];
	pid_t worker = getpid(), pid;
	struct buf text = {0};
	int ends[2], rc, status = 0;

	if (helper_path(argv[0], path, e) < 0)
		return -EAGAIN;
	argv[0] = path;
	CHECK(pipe2(ends, O_CLOEXEC) == 0);
	pid = fork();
	CHECK(pid >= 0);
	if (pid == 0)
		supervise(argv, is_confined, ends[1], worker);
	(void)close(ends[1]);
	rc = follow(ends[0], &text, e);
	(void)kill(pid, SIGTERM);
	(void)waitpid(pid, &status, 0);
	(void)close(ends[0]);
	buf_append(&text, "", 1);
	(void)snprintf(ret_line, PATH_BYTES_MAX, "%.*s", (int)strcspn((char *)text.data, "\n"), (char *)text.data);
	buf_free(&text);
	return rc == 0 && status != 0 ? explain(WEXITSTATUS(status), is_confined, ret_line, e) : rc;
}
