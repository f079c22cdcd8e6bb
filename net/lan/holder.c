/* SPDX-License-Identifier: Apache-2.0
 * kedged's side of the holder process. */
#include "net/lan/holder.h"

#include "base/codec.h"
#include "base/helper.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define TIMEOUT_MS 2000

uint32_t holder_id(const char *root)
{
	return fnv32(root, strlen(root));
}

struct sockaddr_un holder_address(const char *root)
{
	struct sockaddr_un at = {.sun_family = AF_UNIX};

	(void)snprintf(at.sun_path + 1, sizeof at.sun_path - 1, HOLDER_PROGRAM "-%08x", holder_id(root));
	return at;
}

bool holder_trusts(int connection)
{
	struct ucred peer;
	socklen_t n = sizeof peer;

	return getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &n) == 0 && peer.uid == geteuid();
}

static bool is_readable(int fd, int timeout_ms)
{
	return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms) > 0;
}

/* Its tables could never be updated again. */
static void kill_holder(const char *root)
{
	int32_t pid;
	int fd = process_find_programs(HOLDER_PROGRAM, root, &pid, 1) ? process_open_program(pid, HOLDER_PROGRAM) : -1;

	if (fd < 0)
		return;
	(void)process_signal(fd, SIGKILL);
	(void)is_readable(fd, TIMEOUT_MS);
	(void)close(fd);
}

int holder_fetch(const char *root, int *ret_connection)
{
	const struct sockaddr_un at = holder_address(root);
	int connection = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), fd = -1;
	char byte;

	if (connection < 0)
		return -1;
	if (connect(connection, (const struct sockaddr *)&at, sizeof at) < 0) {
		if (errno == EAGAIN)
			kill_holder(root);
	} else if (!holder_trusts(connection) || !is_readable(connection, TIMEOUT_MS) ||
		   fdpass_recv(connection, &byte, 1, &fd) < 0) {
		kill_holder(root);
	}
	if (fd >= 0)
		*ret_connection = connection;
	else
		(void)close(connection);
	return fd;
}

/* The program detaches once it listens, or exits with an errno. Returns 0 or a positive errno. */
static int spawn(const char *root, int fd, int client)
{
	char path[PATH_BYTES_MAX];
	const char *const argv[] = {path, root, NULL};
	const struct spawn holder = {.argv = argv,
				     .fds = {[HOLDER_SOCKET_FD] = SPAWN_FD(fd),
					     [HOLDER_CLIENT_FD] = SPAWN_FD(client),
					     [STDERR_FILENO] = SPAWN_NULL},
				     .is_vital = true};
	int rc = helper_path(HOLDER_PROGRAM, path, NULL);

	if (rc == 0)
		rc = spawn_run(&holder);
	return rc == -ECHILD ? EINTR : abs(rc);
}

int holder_keep(const char *root, int fd, int *connection, struct err *e)
{
	int pair[2], rc;

	if (*connection >= 0 && !is_readable(*connection, 0))
		return 0;
	holder_stop(connection);
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return err_set(e, -errno, "cannot start " HOLDER_PROGRAM ": %s", strerror(errno));
	rc = spawn(root, fd, pair[1]);
	(void)close(pair[1]);
	if (rc != 0) {
		(void)close(pair[0]);
		return err_set(e, -rc, "cannot start " HOLDER_PROGRAM ": %s", strerror(rc));
	}
	*connection = pair[0];
	return 0;
}

void holder_stop(int *connection)
{
	if (*connection < 0)
		return;
	(void)send(*connection, "", 1, MSG_NOSIGNAL | MSG_DONTWAIT);
	(void)close(*connection);
	*connection = -1;
}
