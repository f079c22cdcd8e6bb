/* SPDX-License-Identifier: Apache-2.0
 * Finds, starts and reaps Kedge's helper programs. A helper's standard input is a socket to its parent, and its process
 * group includes its own children. It calls base/confine.h itself, once it has opened what only root can. */
#ifndef KEDGE_BASE_HELPER_H
#define KEDGE_BASE_HELPER_H

#include "base/err.h"
#include "base/limits.h"
#include "base/spawn.h"

#include <poll.h>

#define HELPER_ARGS_MAX 4

struct helper_spec {
	const char *program;
	const char *args[HELPER_ARGS_MAX];
	bool is_stream;            /* the socket is SOCK_STREAM instead of SOCK_SEQPACKET */
	bool inherits_environment; /* otherwise it has only PATH and @variable */
	const char *variable;      /* "NAME=value", or NULL */
	int fds[SPAWN_FDS];        /* as in struct spawn, except for standard input */
};

struct helper {
	pid_t pid;
	int socket;
};

/* [any] The path of @file relative to this program's directory. */
[[nodiscard]] int helper_path(const char *file, char ret[PATH_BYTES_MAX], struct err *e);

/* [any] The same if @file exists, as in a build directory; otherwise for @installed. -ENOENT: neither exists. */
[[nodiscard]] int helper_find(const char *file, const char *installed, char ret[PATH_BYTES_MAX], struct err *e);

/* [any] Every error is -EAGAIN. */
[[nodiscard]] int helper_start(const struct helper_spec *spec, struct helper *ret, struct err *e);

/* [worker] Send all of a request or response. 0 or a negative errno. */
int helper_send(int socket, const void *p, size_t n);

/* [worker] Wait until one of @fds is ready. -ETIME at @deadline, in clock_boottime(). -ECANCELED once @cancel, which
 * may be NULL, is true. */
[[nodiscard]] int helper_poll(struct pollfd *fds, size_t n, usec_t deadline, const _Atomic bool *cancel);

/* [any] Signal a helper and its children. @pid may be 0. */
void helper_signal(pid_t pid, int number);

/* [any] Reap a helper if it has exited, and set @pid to 0. True if it is 0. */
bool helper_reap(pid_t *pid);

/* [worker] Kill and reap a helper, and close its socket. */
void helper_stop(struct helper *h);

#endif
