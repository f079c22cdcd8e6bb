/* SPDX-License-Identifier: Apache-2.0
 * The evidence for claims about a failure that has not happened yet: what each node has rehearsed of the objects that
 * it might take over (docs/internals/rehearsals.md). Everything is [loop]. */
#ifndef KEDGE_NODE_EVIDENCE_H
#define KEDGE_NODE_EVIDENCE_H

#include "agent/node/node.h"

#define REHEARSAL_KIND_BYTES 32
#define REHEARSAL_VM         "vm"

/* The values are sent between nodes. */
enum rehearsal_result : uint32_t { REHEARSAL_PENDING, REHEARSAL_PASSED, REHEARSAL_FAILED };

/* The last trial of one object on one node. */
struct rehearsal {
	char kind[REHEARSAL_KIND_BYTES];
	char name[NAME_BYTES_MAX];
	uint64_t inputs; /* identifies the definition that was tried, such as its revision */
	enum rehearsal_result result;
	uint32_t age_s; /* in reports, rounded to 10 s */
	char cause[REASON_BYTES_MAX];
	bool is_due; /* a failure from before the last round or update, which counts until it has been tried again */
};

/* Core loop: replace this node's record of an object, with the age 0. REHEARSAL_PENDING removes the record. */
void node_record_rehearsal(struct node *n, const struct rehearsal *r);

/* The record of an object on @node; a follower has only its own. It is pending if there is none, or if it has passed
 * with other @inputs. A failure stays until the node has tried again. */
struct rehearsal node_rehearsal(const struct node *n, node_id_t node, const char *kind, const char *name,
				uint64_t inputs);

/* All records of @node, in the order of kind and name. Valid until the next report or record. */
const struct rehearsal *node_rehearsals(const struct node *n, node_id_t node, size_t *ret_n);

/* Increases when this node's software has been updated, so that all its rehearsals are due again. */
uint64_t node_software_changes(const struct node *n);

/* Core loop: the installed packages have changed. */
void node_software_changed(struct node *n);
/* Core loop: vm_rehearse() has ended. @problem is NULL if the VM would start. */
void node_vm_rehearsed(struct node *n, const char *problem);

/* Returns whether @node should rehearse @row, which is one of node_vms(). */
bool node_stands_by(const struct node *n, node_id_t node, const struct store_vm *row);
/* Returns the inputs that a current record of @row has. */
uint64_t node_rehearsal_inputs(struct node *n, const struct store_vm *row);

/* The leader's core loop: make every host rehearse everything again, and disregard its passes until it has begun
 * (L94). Returns the number of that round. Repeating the request with this number instead of 0 restarts no host that
 * has it. */
uint64_t node_request_rehearsals(struct node *n, uint64_t round);
/* The last round that was requested from this leader, or 0. */
uint64_t node_rehearsal_round(const struct node *n);

/* Ordered from best to worst. */
enum promise_answer { PROMISE_YES, PROMISE_UNVERIFIED, PROMISE_NO };

#define PROMISE_CAUSE_BYTES 256

/* The answer to "does everything continue if these nodes fail?", with the first of its worst findings. */
struct promise {
	enum promise_answer answer;
	char kind[REHEARSAL_KIND_BYTES]; /* of the object; "": the finding is about the quorum or a node */
	char name[NAME_BYTES_MAX];
	node_id_t standby;               /* the node at fault, or 0 */
	char cause[PROMISE_CAUSE_BYTES]; /* a clause such as "node n2 cannot start it: ..." */
};

/* [any] Replace the finding of @p, if @answer is worse than its own. @kind and @name may be NULL. */
void promise_limit(struct promise *p, enum promise_answer answer, const char *kind, const char *name, node_id_t standby,
		   const char *cause_format, ...) KEDGE_PRINTF(6, 7);

#endif
