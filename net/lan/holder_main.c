/* SPDX-License-Identifier: Apache-2.0
 * kedge-firewall: holds the socket that owns the locked nftables tables (net/lan/holder.h). It never writes a rule. */
#include "net/lan/holder.h"

#include <errno.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#define CHECK_EVERY_MS 1000
#define IGNORED_MAX    3 /* checks during which a kedged runs without connecting */

static bool is_missing(const char *path)
{
	return access(path, F_OK) < 0 && errno == ENOENT;
}

static bool agent_runs(const char *run)
{
	struct sockaddr_un at = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	bool runs;

	if (fd < 0)
		return false;
	runs = snprintf(at.sun_path, sizeof at.sun_path, "%s/ctl.sock", run) < (int)sizeof at.sun_path &&
	       connect(fd, (const struct sockaddr *)&at, sizeof at) == 0;
	(void)close(fd);
	return runs;
}

/* A new kedged replaces the previous one, whose connection may linger in a child process. */
static void accept_client(int listener, int *client)
{
	int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

	if (fd < 0)
		return;
	if (!holder_trusts(fd) || fdpass_send(fd, "", 1, HOLDER_SOCKET_FD) < 0) {
		(void)close(fd);
		return;
	}
	if (*client >= 0)
		(void)close(*client);
	*client = fd;
}

/* Returns on request, when the node or the package is removed, and beside a kedged that does not connect, which could
 * not update the locked tables. */
static void serve(int listener, const char *program, const char *run)
{
	int client = HOLDER_CLIENT_FD, ignored = 0;
	char byte;

	while (ignored < IGNORED_MAX) {
		struct pollfd fds[] = {{.fd = client, .events = POLLIN}, {.fd = listener, .events = POLLIN}};

		if (client < 0 && (is_missing(program) || is_missing(run)))
			return;
		if (poll(fds, ARRAY_LEN(fds), client < 0 ? CHECK_EVERY_MS : -1) == 0)
			ignored = agent_runs(run) ? ignored + 1 : 0;
		if (fds[0].revents) {
			if (read(client, &byte, 1) == 1)
				return;
			(void)close(client);
			client = -1;
			ignored = 0;
		} else if (fds[1].revents) {
			accept_client(listener, &client);
		}
	}
}

int main(int argc, char **argv)
{
	char root[PATH_BYTES_MAX], run[PATH_BYTES_MAX + 8];
	struct sockaddr_un at;
	sigset_t none;
	int listener;

	if (argc != 2 || !holder_trusts(HOLDER_CLIENT_FD)) {
		log_error(HOLDER_PROGRAM " is started by kedged");
		return EINVAL;
	}
	closefrom(STDERR_FILENO + 1);
	(void)sigemptyset(&none);
	(void)sigprocmask(SIG_SETMASK, &none, NULL);
	(void)snprintf(root, sizeof root, "%s", argv[1]);
	(void)snprintf(run, sizeof run, "%s/run", dirname(root));
	at = holder_address(argv[1]);
	listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (listener < 0 || bind(listener, (const struct sockaddr *)&at, sizeof at) < 0 ||
	    listen(listener, SOMAXCONN) < 0 || daemon(0, 1) < 0)
		return errno;
	serve(listener, argv[0], run);
	return 0;
}
