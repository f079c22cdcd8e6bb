/* SPDX-License-Identifier: Apache-2.0
 * How long a guest may take to shut down, and whether it is frozen with nowhere to go. Everything is [loop]. */
#ifndef KEDGE_AGENT_NODE_SHUTDOWN_H
#define KEDGE_AGENT_NODE_SHUTDOWN_H

#include "agent/node/node.h"

/* That of the current stop, or else the VM's shutdown-timeout. Without either, the most that a guest can get. */
usec_t node_shutdown_timeout(const struct node *n, const char *vm);
/* The longest one among the guests on this node. */
usec_t node_longest_shutdown(const struct node *n);
/* A client has written to the volume @id, or waits for it. If that is a guest in its shutdown, it gets more time. */
void node_volume_is_busy(struct node *n, const char *id);
/* The guest has killed its own program, which ignored the shutdown. */
void node_vm_forced_off(struct node *n, const char *vm);
/* L32: is @vm fenced, and unable to fail over? Only a leader can tell. */
bool node_vm_is_stranded(struct node *n, const char *vm);

#endif
