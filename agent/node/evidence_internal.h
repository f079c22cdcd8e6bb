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
	uint64_t round;    /* the last one that the node has begun */
};

/* This node's trials of VMs. */
struct node_trials {
	char vm[NAME_BYTES_MAX]; /* of the trial in progress, or "" */
	uint64_t inputs;
	usec_t began;
	bool is_cancelled; /* its result does not count */
	char failed_once[NAME_BYTES_MAX];
	char retried[NAME_BYTES_MAX], repeated[NAME_BYTES_MAX]; /* whose turn it was last */
	size_t cursor;                                          /* of the sweep */
	uint64_t stamp;                                         /* of the store, when the sweep began */
	usec_t not_before, next_sweep, next_routine, next_retry, retry_pause;
};

struct node_evidence {
	struct rehearsal_list of[NODES_MAX + 1];
	uint64_t software_changes;
	usec_t next_aging;
	uint64_t round; /* that this node has requested as leader */
	struct node_trials trials;
	uint64_t networks_stamp, network_revisions;
	uint64_t inputs_stamp, *inputs; /* in the order of the VMs */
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
/* Remove this node's records for which @matches is true. */
void node_forget_rehearsals(struct node *n, bool (*matches)(const struct node *n, const struct rehearsal *r));
/* As leader: take the list from a report of @from, unless that node has not begun the requested round. */
void node_evidence_heard(struct node *n, node_id_t from, struct message_bin packed);
/* A leader has requested a round. */
void node_round_receive(struct node *n, const uint8_t *p, size_t len);

/* node_rehearsals.c */
void node_rehearsals_step(struct node *n);
/* Cancel the trial, and begin a sweep. */
void node_rehearsals_restart(struct node *n);

/* node_standbys.c */
/* Set `unverified` and `cannot_start` of @vms. Without @is_exact, a pass counts whatever its inputs. */
void node_standbys_view(struct node *n, bool is_exact, struct scheduler_vm *vms);

#endif
