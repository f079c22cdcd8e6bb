/* SPDX-License-Identifier: Apache-2.0
 * kedged's end of kedge-fleet, the unprivileged process that serves the sites of a hub, or connects a site to its hub.
 * Everything is [loop], and nothing blocks. */
#ifndef KEDGE_FLEET_FLEET_H
#define KEDGE_FLEET_FLEET_H

#include "features/fleet/protocol.h"

/* Zero-initialize. */
struct fleet_process {
	bool is_running;
	struct web_pipe pipe;
	int sockets; /* for passing connections */
	int pid;     /* not reaped yet; 0: none */
};

/* @mode is "hub" or "site". @dir only identifies the node in process listings. */
[[nodiscard]] int fleet_process_start(struct fleet_process *p, const char *mode, const char *dir, struct err *e);
/* Call it until @pid is 0. */
void fleet_process_stop(struct fleet_process *p);

#endif
