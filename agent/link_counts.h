/* SPDX-License-Identifier: Apache-2.0
 * Gives the node what the kernel has counted on its links (L80). [loop] */
#ifndef KEDGE_AGENT_LINK_COUNTS_H
#define KEDGE_AGENT_LINK_COUNTS_H

struct agent;

void link_counts_step(struct agent *agent);

#endif
