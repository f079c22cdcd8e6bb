/* SPDX-License-Identifier: Apache-2.0
 * What the files about rehearsals share with the rest of the node. */
#ifndef KEDGE_NODE_EVIDENCE_INTERNAL_H
#define KEDGE_NODE_EVIDENCE_INTERNAL_H

#include "agent/node/evidence.h"
#include "agent/node/node_internal.h"

struct rehearsal_list {
	struct rehearsal *v;
	size_t n;
	struct buf packed; /* as it is reported */
};

struct node_evidence {
	struct rehearsal_list of[NODES_MAX + 1];
	uint64_t changes; /* of any list */
	uint64_t software_changes;
	usec_t next_aging;
};

/* node_evidence.c */
struct node_evidence *node_evidence_new(void);
void node_evidence_free(struct node_evidence *e);
/* Returns this node's packed list, which is valid until the next record. */
struct message_bin node_evidence_report(struct node *n);
/* Replace the list of @from. */
void node_evidence_receive(struct node *n, node_id_t from, struct message_bin packed);
/* Returns the record of an object on @node whatever its inputs, or NULL. */
const struct rehearsal *node_find_rehearsal(const struct node *n, node_id_t node, const char *kind, const char *name);

#endif
