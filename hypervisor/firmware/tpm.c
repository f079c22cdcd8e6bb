/* SPDX-License-Identifier: Apache-2.0
 * Runs swtpm with its state in memory, and relays its two channels. A response passes only after the state that
 * produced it is in the volume. */
#include "hypervisor/firmware/firmware.h"

#include <errno.h>
#include <fcntl.h>
#include <seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define SWTPM        "/usr/bin/swtpm"
#define STATE_FILE   "%s/state"
#define RELAY_BYTES  (64u << 10)
#define CMD_INIT     "\0\0\0\2" /* of the control channel; four bytes of flags follow */
#define CMD_SHUTDOWN "\0\0\0\3"
#define CMD_SET_BLOB "\0\0\0\15" /* a migration sends the state before CMD_INIT */
#define HEADER_BYTES 10          /* of a response: a tag, its size and its code */

/* swtpm parses the guest's commands as QEMU's user, but outside its sandbox. Where guests share that user, the
 * engine would serve it any volume. */
static bool confine(void)
{
	static const int denied[] = {SCMP_SYS(socket),      SCMP_SYS(connect),          SCMP_SYS(io_uring_setup),
				     SCMP_SYS(pidfd_getfd), SCMP_SYS(process_vm_readv), SCMP_SYS(process_vm_writev)};
	scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
	bool is_complete = filter != NULL;

	for (size_t i = 0; is_complete && i < ARRAY_LEN(denied); i++)
		is_complete = seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), denied[i], 0) == 0;
	return is_complete && seccomp_load(filter) == 0;
}

[[noreturn]] static void become_swtpm(const char *directory, int control, pid_t parent)
{
	char state[64], channel[48];
	int null = open("/dev/null", O_RDWR | O_CLOEXEC);

	(void)snprintf(state, sizeof state, "backend-uri=file://" STATE_FILE, directory);
	(void)snprintf(channel, sizeof channel, "type=unixio,clientfd=%d", dup(control));
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent && dup2(null, STDOUT_FILENO) >= 0 &&
	    dup2(null, STDERR_FILENO) >= 0 && confine())
		(void)execl(SWTPM, SWTPM, "socket", "--tpm2", "--tpmstate", state, "--ctrl", channel, NULL);
	_exit(127);
}

static int create_state_file(struct tpm *t)
{
	text_fit(t->directory, sizeof t->directory, "/dev/shm/kedge-tpm-XXXXXX");
	return mkdtemp(t->directory) ? open(t->directory, O_RDWR | O_TMPFILE | O_CLOEXEC, 0600) : -1;
}

/* swtpm refuses a symbolic link such as /proc/self/fd/N. So the file gets a name, but only from the first command that
 * needs it until the end of CMD_INIT, because a process that is killed would leave the keys behind. */
static int name_state_file(struct tpm *t, const uint8_t *command, size_t n)
{
	char own[32], path[64];

	if (t->has_name || n < 8 || (memcmp(command, CMD_INIT, 4) != 0 && memcmp(command, CMD_SET_BLOB, 4) != 0))
		return 0;
	t->has_name = true;
	(void)snprintf(own, sizeof own, "/proc/self/fd/%d", t->memory);
	(void)snprintf(path, sizeof path, STATE_FILE, t->directory);
	return linkat(AT_FDCWD, own, AT_FDCWD, path, AT_SYMLINK_FOLLOW) == 0 ? 0 : -errno;
}

/* Without the directory, a swtpm that opened the name again would fail, and not start a second state. */
static void hide_state_file(struct tpm *t)
{
	char path[64];

	if (!t->directory[0])
		return;
	(void)snprintf(path, sizeof path, STATE_FILE, t->directory);
	(void)unlink(path);
	(void)rmdir(t->directory);
	t->directory[0] = '\0';
}

int tpm_start(struct tpm *t, const struct buf *state, struct err *e)
{
	pid_t self = getpid();
	int pair[2];

	if (access(SWTPM, X_OK) < 0)
		return err_set(e, -ENOENT, "cannot run swtpm; install the packages swtpm and swtpm-tools on this node");
	t->memory = create_state_file(t);
	if (t->memory < 0 || (state->len > 0 && write(t->memory, state->data, state->len) != (ssize_t)state->len) ||
	    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return err_set(e, -EIO, "prepare the TPM in /dev/shm: %s", strerror(errno));
	t->pid = fork();
	if (t->pid == 0)
		become_swtpm(t->directory, pair[1], self);
	if (t->pid < 0)
		return err_set(e, -EAGAIN, "start swtpm: %s", strerror(errno));
	(void)close(pair[1]);
	t->ends[TPM_CONTROL_SWTPM] = pair[0];
	return 0;
}

/* swtpm is idle: QEMU sends one command at a time. */
static int save(const struct tpm *t, struct state *s)
{
	off_t n = lseek(t->memory, 0, SEEK_END);
	uint8_t *data;
	int rc;

	if (s->is_preview)
		return -ESTALE;
	if (n <= 0 || n > TPM_BYTES_MAX)
		return -EFBIG;
	rc = s->is_loaded ? 0 : state_load(s, NULL, NULL);
	if (rc < 0)
		return rc;
	data = xcalloc(1, (size_t)n);
	rc = pread(t->memory, data, (size_t)n, 0) == n ? state_write_tpm(s, data, (size_t)n, NULL) : -EIO;
	free(data);
	return rc;
}

/* CMD_SET_DATAFD carries QEMU's data channel. swtpm gets one to this process instead. */
static int interpose(struct tpm *t, const uint8_t *command, size_t n, int fd)
{
	int pair[2], rc;

	if (t->ends[TPM_DATA_QEMU] >= 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0) {
		(void)close(fd);
		return -EPROTO;
	}
	t->ends[TPM_DATA_QEMU] = fd;
	t->ends[TPM_DATA_SWTPM] = pair[0];
	rc = fdpass_send(t->ends[TPM_CONTROL_SWTPM], command, n, pair[1]);
	(void)close(pair[1]);
	return rc;
}

static bool is_success(const uint8_t *response, size_t n)
{
	return n == HEADER_BYTES && memcmp(response + HEADER_BYTES - 4, "\0\0\0\0", 4) == 0;
}

/* A failover can count as a wrong password, and libtpms locks after three. A TPM that refuses keeps its limit. */
static int raise_lockout_limit(int swtpm)
{
	static const char command[] = "\x80\x02\0\0\0\x27\0\0\x01\x3a"   /* TPM2_DictionaryAttackParameters */
				      "\x40\0\0\x0a"                     /* TPM_RH_LOCKOUT */
				      "\0\0\0\x09\x40\0\0\x09\0\0\0\0\0" /* its empty password */
				      "\0\0\0\x20"                       /* 32 tries */
				      "\0\0\x02\x58"                     /* one is forgiven every 600 s */
				      "\0\0\x03\xe8";                    /* lockoutRecovery stays at 1000 s */
	uint8_t header[HEADER_BYTES], session[9];
	int rc = stream_write(swtpm, command, sizeof command - 1);

	if (rc == 0)
		rc = stream_read(swtpm, header, sizeof header);
	return rc == 0 && is_success(header, sizeof header) ? stream_read(swtpm, session, sizeof session) : rc;
}

/* The first command to succeed is TPM2_Startup, so the guest has set no password or limit of its own yet. */
static int settle(struct tpm *t, const uint8_t *response, size_t n, struct state *s)
{
	int rc = 0;

	if (t->is_new && is_success(response, n)) {
		t->is_new = false;
		rc = raise_lockout_limit(t->ends[TPM_DATA_SWTPM]);
	}
	return rc < 0 ? rc : save(t, s);
}

static int note_command(struct tpm *t, const uint8_t *data, size_t n)
{
	int rc = name_state_file(t, data, n);

	if (n == 8 && memcmp(data, CMD_INIT, 4) == 0)
		t->is_initialized = true;
	if (n == 4 && memcmp(data, CMD_SHUTDOWN, 4) == 0)
		t->is_shut_down = true;
	return rc;
}

/* QEMU probes the data channel before CMD_INIT, when an incoming guest's TPM is still empty. */
int tpm_relay(struct tpm *t, size_t end, struct state *s)
{
	uint8_t data[RELAY_BYTES];
	size_t n = 0;
	int fd = -1, rc = fdpass_recv_any(t->ends[end], data, sizeof data, &n, &fd);

	if (rc < 0)
		return rc == -EAGAIN ? 0 : rc;
	if (fd >= 0)
		return interpose(t, data, n, fd);
	if (end == TPM_CONTROL_QEMU)
		rc = note_command(t, data, n);
	if (end == TPM_CONTROL_SWTPM && t->is_initialized)
		hide_state_file(t);
	if (end == TPM_DATA_SWTPM && t->is_initialized)
		rc = settle(t, data, n, s);
	return rc < 0 ? rc : stream_write(t->ends[end ^ 1], data, n);
}

bool tpm_close(struct tpm *t)
{
	for (size_t i = 0; i < TPM_ENDS; i++) {
		if (t->ends[i] >= 0)
			(void)close(t->ends[i]);
		t->ends[i] = -1;
	}
	hide_state_file(t);
	(void)kill(t->pid, SIGKILL);
	(void)waitpid(t->pid, NULL, 0);
	return t->is_shut_down;
}
