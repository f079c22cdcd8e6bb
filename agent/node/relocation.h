/* SPDX-License-Identifier: Apache-2.0
 * Moves the replicas of one VM to other nodes, without pinning them there. */
#ifndef KEDGE_NODE_RELOCATION_H
#define KEDGE_NODE_RELOCATION_H

#include "agent/scheduler/scheduler.h"

struct node;

/* Only the leader's memory has it. Without it, the surplus replicas are dropped as usual (P3). */
struct relocation {
	char vm[NAME_BYTES_MAX]; /* "": there is none */
	node_set_t holders;
};

#define RELOCATION_LASTS (120 * USEC_PER_SEC)

/* [loop] Replace the relocation. It lapses unless this is repeated within RELOCATION_LASTS. */
void node_relocate(struct node *n, const struct relocation *r);

#endif
