/* SPDX-License-Identifier: Apache-2.0
 * Sessions of `kedge vm exec` and `kedge vm cp`. Output stays in its pipe until the client asks for it, so a slow
 * client slows the command down, and memory is bounded. */
#include "features/containers/init/channel.h"

#include "base/codec.h"
#include "features/containers/init/files.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define SESSIONS_MAX   32
#define IDLE_SECONDS   600
#define PIECE_BYTES    (128 << 10)
#define WAIT_MS        20 /* the channel serves one request at a time */
#define TERMINAL_BYTES 32
#define SIGNALLED      128

enum { IN, OUT, ERR, STREAMS };

struct session {
	json_int_t id; /* 0: unused. It is random, so that it means nothing after a restart. */
	pid_t pid;     /* 0: it has exited with @status */
	int status;
	int fds[STREAMS]; /* -1: closed */
	long used_at;
	json_int_t sequence; /* of the last exchange, whose @response may have been lost */
	json_t *response;
};

static struct session sessions[SESSIONS_MAX];

static json_int_t number_at(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

/* An error of the protocol would reach the client like a lost response. */
static json_t *failure(const char *reason)
{
	return json_pack("{s:s}", "failure", reason);
}

static struct session *find(json_int_t id)
{
	for (struct session *s = sessions; s < sessions + SESSIONS_MAX; s++)
		if (s->id == id)
			return s;
	return NULL;
}

static void close_stream(int *fd)
{
	if (*fd >= 0)
		(void)close(*fd);
	*fd = -1;
}

/* A process that has only just started has no group yet. */
static void release(struct session *s, int signal_number)
{
	if (s->pid > 0 && kill(-s->pid, signal_number) < 0)
		(void)kill(s->pid, signal_number);
	for (int i = 0; i < STREAMS; i++)
		close_stream(&s->fds[i]);
	json_decref(s->response);
	*s = (struct session){0};
}

/* ---- opening ---- */

static void resize(const struct session *s, const json_t *arguments)
{
	struct winsize size = {.ws_row = (unsigned short)number_at(arguments, "rows"),
			       .ws_col = (unsigned short)number_at(arguments, "columns")};

	if (size.ws_row)
		(void)ioctl(s->fds[IN], TIOCSWINSZ, &size);
}

static bool open_pipes(struct session *s, int theirs[STREAMS])
{
	for (int i = 0; i < STREAMS; i++) {
		int ends[2];

		if (pipe2(ends, O_CLOEXEC) < 0)
			return false;
		s->fds[i] = ends[i == IN];
		theirs[i] = ends[i != IN];
		(void)fcntl(s->fds[i], F_SETFL, O_NONBLOCK);
		(void)fcntl(s->fds[i], F_SETPIPE_SZ, PIECE_BYTES);
		(void)fchmod(theirs[i], 0666); /* any user may open /dev/stdout again */
	}
	return true;
}

static bool open_terminal(struct session *s, const char *root, int theirs[STREAMS], char ret_path[TERMINAL_BYTES])
{
	unsigned number = 0;

	s->fds[IN] = open_below(root, "/dev/pts/ptmx", O_RDWR | O_NOCTTY | O_NONBLOCK);
	if (s->fds[IN] < 0 || unlockpt(s->fds[IN]) < 0 || ioctl(s->fds[IN], TIOCGPTN, &number) < 0)
		return false;
	(void)snprintf(ret_path, TERMINAL_BYTES, "/dev/pts/%u", number);
	for (int i = 0; i < STREAMS; i++) {
		theirs[i] = ioctl(s->fds[IN], TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC);
		if (theirs[i] < 0)
			return false;
	}
	s->fds[OUT] = fcntl(s->fds[IN], F_DUPFD_CLOEXEC, 0);
	return s->fds[OUT] >= 0;
}

static bool start(struct session *s, const struct service *service, const json_t *arguments, int theirs[STREAMS])
{
	bool has_terminal = json_is_true(json_object_get(arguments, "terminal"));
	char terminal[TERMINAL_BYTES] = "";
	uint64_t bits;

	if (getrandom(&bits, sizeof bits, GRND_INSECURE) < 0 ||
	    !(has_terminal ? open_terminal(s, service->root, theirs, terminal) : open_pipes(s, theirs)))
		return false;
	s->id = (json_int_t)(bits >> 12) + 1; /* exact in a double */
	resize(s, arguments);
	s->pid = program_fork_beside(service);
	if (s->pid != 0)
		return s->pid > 0;
	for (int i = 0; i < STREAMS; i++)
		(void)dup2(theirs[i], i);
	command_execute(service, arguments, terminal);
}

json_t *session_open(const json_t *arguments)
{
	int theirs[STREAMS] = {-1, -1, -1};
	const char *name = json_string_value(json_object_get(arguments, "service"));
	const struct service *service = services->name[0] ? services_find(name) : services;
	struct session *s = find(0);
	json_t *result;

	if (!service)
		return failure("it has no such service (kedge stack show)");
	if (!s)
		return failure("too many commands are running in the container; end one, or try again later");
	*s = (struct session){.fds = {-1, -1, -1}, .used_at = clock_uptime()};
	if (start(s, service, arguments, theirs)) {
		result = json_pack("{s:I}", "session", s->id);
	} else {
		result = failure(strerror(errno));
		release(s, 0);
	}
	for (int i = 0; i < STREAMS; i++)
		close_stream(&theirs[i]);
	return result;
}

/* ---- exchanging ---- */

/* Returns how many bytes were accepted. */
static size_t feed(struct session *s, const struct buf *input, bool is_last)
{
	ssize_t n = input->len > 0 ? write(s->fds[IN], input->data, input->len) : 0;

	if (n < 0 ? errno != EAGAIN : is_last && (size_t)n == input->len)
		close_stream(&s->fds[IN]);
	return n < 0 ? 0 : (size_t)n;
}

/* Returns whether the stream is empty now. */
static bool drain(int *fd, const char *key, json_t *response)
{
	static char data[PIECE_BYTES], encoded[BASE64_LENGTH(PIECE_BYTES) + 1];
	size_t length = 0;

	while (*fd >= 0 && length < sizeof data) {
		ssize_t n = read(*fd, data + length, sizeof data - length);

		if (n > 0)
			length += (size_t)n;
		else if (n < 0 && errno == EAGAIN)
			break;
		else
			close_stream(fd);
	}
	base64_encode(data, length, encoded);
	(void)json_object_set_new(response, key, json_string_nocheck(encoded));
	return length < sizeof data;
}

/* The end does not wait for background processes that still have the streams open. */
static json_t *exchange(struct session *s, const struct buf *input, bool is_last)
{
	struct pollfd fds[] = {
		{input->len > 0 ? s->fds[IN] : -1, POLLOUT, 0}, {s->fds[OUT], POLLIN, 0}, {s->fds[ERR], POLLIN, 0}};
	json_t *response;
	bool is_empty;

	(void)poll(fds, STREAMS, s->pid ? WAIT_MS : 0);
	response = json_pack("{s:I}", "accepted", (json_int_t)feed(s, input, is_last));
	(void)json_object_set_new(response, "input-closed", json_boolean(s->fds[IN] < 0));
	is_empty = drain(&s->fds[OUT], "out", response);
	is_empty &= drain(&s->fds[ERR], "err", response);
	if (!s->pid && is_empty)
		(void)json_object_set_new(response, "status", json_integer(s->status));
	return response;
}

json_t *session_exchange(const json_t *arguments)
{
	const char *encoded = json_string_value(json_object_get(arguments, "in"));
	json_int_t sequence = number_at(arguments, "sequence");
	struct session *s = find(number_at(arguments, "session"));
	struct buf input = {0};

	if (!s || !s->id)
		return failure("the command was cut off: the container has restarted, or the client paused too long");
	s->used_at = clock_uptime();
	if (sequence == s->sequence + 1 && (!encoded || base64_decode(encoded, strlen(encoded), &input))) {
		resize(s, arguments);
		json_decref(s->response);
		s->response = exchange(s, &input, json_is_true(json_object_get(arguments, "end")));
		s->sequence = sequence;
	}
	buf_free(&input);
	return s->response && sequence == s->sequence ? json_incref(s->response) : failure("invalid sequence or input");
}

/* ---- ending ---- */

json_t *session_close(const json_t *arguments)
{
	struct session *s = find(number_at(arguments, "session"));

	if (s && s->id)
		release(s, (int)number_at(arguments, "signal"));
	return json_object();
}

void sessions_expire(void)
{
	for (struct session *s = sessions; s < sessions + SESSIONS_MAX; s++)
		if (s->id && clock_uptime() > s->used_at + IDLE_SECONDS)
			release(s, SIGHUP);
}

void sessions_child_exited(pid_t pid, int status)
{
	for (struct session *s = sessions; s < sessions + SESSIONS_MAX; s++)
		if (s->pid == pid) {
			s->pid = 0;
			s->status = WIFSIGNALED(status) ? SIGNALLED + WTERMSIG(status) : WEXITSTATUS(status);
		}
}
