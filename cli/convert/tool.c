/* SPDX-License-Identifier: Apache-2.0
 * Confines qemu-img without privileges: Landlock limits the files, and seccomp the system calls. */
#include "cli/convert/tool.h"

#include "base/storage/data_file.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/landlock.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXIT_UNCONFINED 126
#define EXIT_NO_TOOL    127
#define POLL_MS         100
#define TEXT_BYTES_MAX  (64u << 10)
#define DATA_BYTES_MAX  (4ULL << 30) /* includes the stacks of its threads */

#define ACCESS_ALL   ((LANDLOCK_ACCESS_FS_MAKE_SYM << 1) - 1) /* of Landlock's first version */
#define ACCESS_READ  LANDLOCK_ACCESS_FS_READ_FILE
#define ACCESS_WRITE (ACCESS_READ | LANDLOCK_ACCESS_FS_WRITE_FILE)
#define ACCESS_RUN   (ACCESS_READ | LANDLOCK_ACCESS_FS_READ_DIR | LANDLOCK_ACCESS_FS_EXECUTE)

/* An encrypted file, which the tool reaches over NBD. */
struct share {
	int file, socket;
};

/* ---- in the child ---- */

/* Sockets and memfds are outside Landlock's control, and give EBADFD. */
static bool allow_fd(int ruleset, int fd, uint64_t access)
{
	const struct landlock_path_beneath_attr rule = {.allowed_access = access, .parent_fd = fd};

	return syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0 || errno == EBADFD;
}

static bool pass_fd(int ruleset, int fd, uint64_t access)
{
	return fd < 0 || (fcntl(fd, F_SETFD, 0) == 0 && allow_fd(ruleset, fd, access));
}

static bool limit_files(const struct tool *t)
{
	static const struct {
		const char *path;
		uint64_t access;
	} paths[] = {{"/usr", ACCESS_RUN},        {"/lib", ACCESS_RUN},          {"/lib64", ACCESS_RUN},
		     {"/dev/null", ACCESS_WRITE}, {"/dev/urandom", ACCESS_READ}, {"/etc/ld.so.cache", ACCESS_READ}};
	const struct landlock_ruleset_attr attr = {.handled_access_fs = ACCESS_ALL};
	int ruleset = (int)syscall(SYS_landlock_create_ruleset, &attr, sizeof attr, 0);
	bool ok = ruleset >= 0 && pass_fd(ruleset, t->output, ACCESS_WRITE);

	for (size_t i = 0; ok && i < ARRAY_LEN(paths); i++) {
		int fd = open(paths[i].path, O_PATH | O_CLOEXEC);

		ok = fd < 0 || allow_fd(ruleset, fd, paths[i].access);
	}
	for (size_t i = 0; ok && i < t->n_inputs; i++)
		ok = pass_fd(ruleset, t->inputs[i], ACCESS_READ);
	return ok && syscall(SYS_landlock_restrict_self, ruleset, 0) == 0;
}

/* The parent compiles the filter, because it has threads: its child must not allocate memory. */
static bool limit_calls(int fd)
{
	struct sock_filter code[BPF_MAXINSNS];
	ssize_t n = recv(fd, code, sizeof code, MSG_WAITALL);
	const struct sock_fprog filter = {(unsigned short)((size_t)n / sizeof *code), code};

	return n > 0 && prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

/* Each socket takes the number of its file. */
static bool replace_files(const struct buf *shares)
{
	const struct share *all = (const void *)shares->data;

	for (size_t i = 0; i < shares->len / sizeof *all; i++)
		if (dup2(all[i].socket, all[i].file) < 0)
			return false;
	return true;
}

[[noreturn]] static void become(const struct tool *t, const struct buf *shares, int out, pid_t parent)
{
	const struct rlimit data = {DATA_BYTES_MAX, DATA_BYTES_MAX}, core = {0, 0};
	char *const environment[] = {NULL};
	int null = open("/dev/null", O_RDONLY | O_CLOEXEC);

	(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
	(void)setsid(); /* the parent handles Ctrl-C */
	if (getppid() != parent || null < 0 || dup2(null, 0) < 0 || dup2(out, 1) < 0 || dup2(out, 2) < 0 ||
	    !replace_files(shares) || close_range(3, ~0U, CLOSE_RANGE_CLOEXEC) < 0 ||
	    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 || !limit_files(t) || !limit_calls(out))
		_exit(EXIT_UNCONFINED);
	(void)setrlimit(RLIMIT_DATA, &data);
	(void)setrlimit(RLIMIT_CORE, &core);
	(void)execvpe(t->argv[0], (char *const *)t->argv, environment);
	_exit(EXIT_NO_TOOL);
}

/* ---- in the parent ---- */

/* No new sockets, no signals to other processes, and no changes to a file by its path. Before Linux 6.2, Landlock does
 * not control O_TRUNC. */
static bool write_filter(int fd, pid_t pid)
{
	char names[] = "access arch_prctl brk clock_gettime clock_nanosleep clone clone3 close dup dup2 dup3 "
		       "epoll_create1 epoll_ctl epoll_pwait epoll_wait eventfd2 execve exit exit_group faccessat "
		       "faccessat2 fallocate fcntl fdatasync fstat fstatfs fsync ftruncate futex getcwd getdents64 "
		       "getegid geteuid getgid getpeername getpid getrandom getsockname getsockopt gettid gettimeofday "
		       "getuid lseek madvise mmap mprotect mremap munmap nanosleep newfstatat pipe2 poll ppoll prctl "
		       "pread64 preadv pwrite64 pwritev read readlink readlinkat readv recvmsg restart_syscall rseq "
		       "rt_sigaction rt_sigprocmask rt_sigreturn sched_getaffinity sched_yield sendmsg "
		       "set_robust_list set_tid_address setsockopt shutdown sigaltstack signalfd4 statx sysinfo uname "
		       "write writev";
	const struct scmp_arg_cmp keeps_content = {2, SCMP_CMP_MASKED_EQ, O_TRUNC, 0};
	const struct scmp_arg_cmp own_pid = {0, SCMP_CMP_EQ, (scmp_datum_t)pid, 0}, pid_0 = {0, SCMP_CMP_EQ, 0, 0};
	scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(ENOSYS));
	bool ok = filter != NULL;

	for (char *rest = names; ok && rest;)
		ok = seccomp_rule_add(filter, SCMP_ACT_ALLOW, seccomp_syscall_resolve_name(strsep(&rest, " ")), 0) == 0;
	ok = ok && seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(openat), 1, &keeps_content) == 0 &&
	     seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(tgkill), 1, &own_pid) == 0 &&
	     seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(prlimit64), 1, &pid_0) == 0 &&
	     seccomp_export_bpf(filter, fd) == 0;
	seccomp_release(filter);
	return ok;
}

/* -p prints "    (12.34/100%)" repeatedly. */
static int follow(const struct tool *t, int out, struct buf *text, struct err *e)
{
	unsigned percent = 0;
	int rc;

	while ((rc = t->watch(percent, e)) == 0) {
		const char *last;
		char chunk[4096];
		ssize_t n;

		if (poll(&(struct pollfd){.fd = out, .events = POLLIN}, 1, POLL_MS) <= 0)
			continue;
		n = read(out, chunk, sizeof chunk - 1);
		if (n <= 0)
			break;
		chunk[n] = '\0';
		last = strrchr(chunk, '(');
		if (last && isdigit((unsigned char)last[1]) && strstr(last, "/100%"))
			percent = (unsigned)strtoul(last + 1, NULL, 10);
		if (text->len < TEXT_BYTES_MAX)
			buf_append(text, chunk, (size_t)n);
	}
	return rc;
}

/* Its messages quote our generated file name, which means nothing to the user. */
static int explain(const struct tool *t, int status, char *text, struct err *e)
{
	char *line = strstr(text, "ERROR"), *after_name;

	if (WIFSIGNALED(status))
		return err_set(e, PROTO_E_INVALID, "%s was killed by signal %d", t->argv[0], WTERMSIG(status));
	if (WEXITSTATUS(status) == EXIT_NO_TOOL)
		return err_set(e, PROTO_E_INVALID, "cannot run %s; install the package qemu-utils on this machine",
			       t->argv[0]);
	if (WEXITSTATUS(status) == EXIT_UNCONFINED)
		return err_set(e, PROTO_E_INVALID,
			       "cannot confine %s: this machine lacks Landlock or seccomp; run the command on a node",
			       t->argv[0]);
	if (!line)
		line = strstr(text, t->argv[0]);
	if (!line)
		line = text;
	line[strcspn(line, "\r\n")] = '\0';
	after_name = strstr(line, "}': ");
	return err_set(e, PROTO_E_INVALID, "%.250s", after_name ? after_name + strlen("}': ") : line);
}

static bool add_share(int fd, bool is_writable, struct buf *shares)
{
	struct share share = {.file = fd};

	if (fd < 0 || !data_file_is_encrypted(fd))
		return true;
	share.socket = data_file_share_with_qemu(fd, is_writable);
	if (share.socket >= 0)
		buf_append(shares, &share, sizeof share);
	return share.socket >= 0;
}

static int run(const struct tool *t, const struct buf *shares, struct buf *ret_text, struct err *e)
{
	pid_t parent = getpid(), pid;
	struct buf text = {0};
	int ends[2], rc, status = 0;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
		return err_set(e, PROTO_E_INVALID, "create a socket pair: %s", strerror(errno));
	pid = fork();
	if (pid == 0)
		become(t, shares, ends[1], parent);
	if (pid > 0 && (!write_filter(ends[0], pid) || shutdown(ends[0], SHUT_WR) < 0))
		(void)kill(pid, SIGKILL);
	(void)close(ends[1]);
	rc = pid < 0 ? err_set(e, PROTO_E_INVALID, "start %s: %s", t->argv[0], strerror(errno))
		     : follow(t, ends[0], &text, e);
	if (pid > 0 && rc < 0)
		(void)kill(pid, SIGKILL);
	while (pid > 0 && waitpid(pid, &status, 0) < 0)
		CHECK(errno == EINTR);
	(void)close(ends[0]);
	buf_append(&text, "", 1);
	if (ret_text)
		buf_append(ret_text, text.data, text.len);
	if (rc == 0 && status != 0 && status != W_EXITCODE(t->tolerated, 0))
		rc = explain(t, status, (char *)text.data, e);
	buf_free(&text);
	return rc;
}

int tool_run(const struct tool *t, struct buf *ret_text, struct err *e)
{
	struct buf shares = {};
	bool ok = add_share(t->output, true, &shares);
	int rc;

	for (size_t i = 0; ok && i < t->n_inputs; i++)
		ok = add_share(t->inputs[i], false, &shares);
	rc = ok ? run(t, &shares, ret_text, e)
		: err_set(e, PROTO_E_INVALID, "create a socket pair: %s", strerror(errno));
	for (size_t i = 0; i < shares.len / sizeof(struct share); i++)
		(void)close(((struct share *)(void *)shares.data)[i].socket);
	buf_free(&shares);
	return rc;
}

void tool_file_name(int fd, char ret[TOOL_NAME_BYTES])
{
	(void)snprintf(ret, TOOL_NAME_BYTES, "/dev/fd/%d", fd);
}

void tool_nbd_name(int fd, const char *export_name, char ret[TOOL_NAME_BYTES])
{
	CHECK(name_is_valid(export_name));
	(void)snprintf(
		ret, TOOL_NAME_BYTES,
		"json:{\"file\":{\"driver\":\"nbd\",\"export\":\"%s\",\"server\":{\"type\":\"fd\",\"str\":\"%d\"}}}",
		export_name, fd);
}
