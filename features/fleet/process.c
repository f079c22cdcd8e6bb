/* SPDX-License-Identifier: Apache-2.0
 * Starts and stops kedge-fleet. */
#include "features/fleet/fleet.h"

#include "base/helper.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static_assert(FLEET_STREAM_FD == STDIN_FILENO, "the stream is the helper's socket");

int fleet_process_start(struct fleet_process *p, const char *mode, const char *dir, struct err *e)
{
	struct helper_spec spec = {.program = FLEET_PROGRAM,
				   .args = {mode, "--dir", dir},
				   .is_stream = true,
				   .inherits_environment = true};
	struct helper fleet;
	int sockets[2], rc;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) < 0)
		return err_set(e, -EAGAIN, "cannot start " FLEET_PROGRAM ": %s", strerror(errno));
	spec.fds[FLEET_SOCKETS_FD] = SPAWN_FD(sockets[1]);
	rc = helper_start(&spec, &fleet, e);
	(void)close(sockets[1]);
	if (rc < 0)
		(void)close(sockets[0]);
	else
		*p = (struct fleet_process){true, {.fd = fleet.socket}, sockets[0], fleet.pid};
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
	if (!helper_reap(&p->pid))
		helper_signal(p->pid, SIGKILL);
}
