/* SPDX-License-Identifier: Apache-2.0
 * Starts and stops kedge-fleet. */
#include "features/fleet/fleet.h"

#include "agent/host/host.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

/* In the child: only async-signal-safe calls. */
static _Noreturn void become(const char *const *argv, int stream, int sockets)
{
	(void)setsid();
	if (dup2(stream, FLEET_STREAM_FD) >= 0 && dup2(sockets, FLEET_SOCKETS_FD) >= 0 &&
	    close_range(STDERR_FILENO + 1, ~0U, 0) == 0)
		(void)execv(argv[0], (char *const *)argv);
	_exit(127);
}

int fleet_process_start(struct fleet_process *p, const char *mode, const char *dir, struct err *e)
{
	char path[PATH_BYTES_MAX];
	const char *const argv[] = {path, mode, "--dir", dir, NULL};
	int stream[2] = {-1, -1}, sockets[2] = {-1, -1}, rc = spawn_beside(FLEET_PROGRAM, path, e);
	pid_t pid = -1;

	if (rc < 0)
		return rc;
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, stream) == 0 &&
	    socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) == 0)
		pid = fork();
	if (pid == 0)
		become(argv, stream[1], sockets[1]);
	if (pid < 0)
		rc = err_set(e, -EAGAIN, "cannot start " FLEET_PROGRAM ": %s", strerror(errno));
	(void)close(stream[1]);
	(void)close(sockets[1]);
	*p = (struct fleet_process){true, {.fd = stream[0]}, sockets[0], pid < 0 ? 0 : pid};
	if (rc < 0)
		fleet_process_stop(p);
	return rc;
}

void fleet_process_stop(struct fleet_process *p)
{
	if (p->is_running) {
		(void)close(p->pipe.fd);
		(void)close(p->sockets);
		web_pipe_free(&p->pipe);
		p->is_running = false;
	}
	if (p->pid && waitpid(p->pid, NULL, WNOHANG) != 0)
		p->pid = 0;
	if (p->pid)
		(void)kill(p->pid, SIGKILL);
}
