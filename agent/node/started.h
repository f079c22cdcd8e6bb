/* SPDX-License-Identifier: Apache-2.0
 * Recovery from damage to the file `started` (docs/internals/leases.md, L13). */
#ifndef KEDGE_NODE_STARTED_H
#define KEDGE_NODE_STARTED_H

struct node;

/* [loop] In place of node_started_load(). The damaged file must stay until the next save replaces it. */
void node_started_lost(struct node *n);

#endif
