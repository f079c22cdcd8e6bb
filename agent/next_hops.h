/* SPDX-License-Identifier: Apache-2.0
 * The routers through which this node reaches the other members. */
#ifndef KEDGE_AGENT_NEXT_HOPS_H
#define KEDGE_AGENT_NEXT_HOPS_H

struct agent;

/* [loop] In every iteration of a host's core loop. */
void next_hops_step(struct agent *agent);

#endif
