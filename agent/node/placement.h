/* SPDX-License-Identifier: Apache-2.0
 * Placement rules, forecasts and admission on a node. Everything is [loop], and valid until the next node_step(). */
#ifndef KEDGE_NODE_PLACEMENT_H
#define KEDGE_NODE_PLACEMENT_H

#include "agent/scheduler/scheduler.h"

#define NODE_CHECK_PASSED 3 /* in peer_wait.check */
#define REASON_COMPLETED  REASON_PROGRAM "exited with status 0"

struct node;
struct node_profile_spec;
struct placement_policy_spec;
struct store_vm;
struct vm_placement;

/* The rules of one VM, with nodes resolved and other VMs still named. */
struct vm_rules {
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	char affinity[NAME_BYTES_MAX], anti_affinity[NAME_BYTES_MAX];
	char after[SCHEDULER_AFTER_MAX][NAME_BYTES_MAX];
	uint32_t cpu_level;
	usec_t takeover_wait; /* 0: the cluster's */
	struct scheduler_rules own;
};

/* ---- node_rules.c ---- */

/* Is a rule in effect: a placement policy, a VM's rule, or the default flap-limit against a node? */
bool node_has_rules(const struct node *n);
/* The defaults if there is none. */
const struct placement_policy_spec *node_policy(const struct node *n);
/* The name, the zone in effect and the labels, also without a stored profile. NULL: there is no such node. */
const struct node_profile_spec *node_profile(const struct node *n, node_id_t node);
/* @node and the others in its zone. */
node_set_t node_zone(const struct node *n, node_id_t node);
/* Fill in all of @ret except the name and the project. */
void node_resolve_rules(const struct node *n, const struct vm_placement *placement, const char *cpu,
			struct vm_rules *ret);

/* ---- leader only ---- */

/* Fill in what the conditions of a start order ask about @row. */
void node_view_awaited(const struct node *n, const struct store_vm *row, struct scheduler_vm *vm);
/* What the scheduler sees. Its VMs are in the order of node_vms(). */
const struct scheduler_view *node_view_to_explain(struct node *n);
/* Would a majority of the voters be up without @failed? */
bool node_keeps_quorum(struct node *n, node_set_t failed);
/* Is @vm waiting for its turn in the start order? That wait ends with its after-timeout. */
bool node_awaits_turn(struct node *n, const char *vm);
/* Is @vm waiting for its turn in the start order, or a preemptible VM without a node? */
bool node_waits_by_rule(struct node *n, const char *vm);

/* What the failure of each node would cost, by node ID. Index 0 has the VMs that wait without any failure. */
struct node_losses {
	struct scheduler_loss of[NODES_MAX + 1];
};

/* [any] */
void node_forecast_losses(const struct scheduler_view *view, struct node_losses *ret);
/* The same for the current state. The result is cached, in the largest cluster for 7 s. */
const struct node_losses *node_losses(struct node *n);

/* Is a lease about to expire, or has one just expired? A forecast would then delay the failover. */
bool node_failover_is_near(const struct node *n);

/* A VM as a request would leave it. */
struct vm_proposal {
	struct vm_rules rules;
	bool run;
	uint64_t memory_bytes;
	uint32_t vcpus, priority;
	node_id_t replicas[REPLICAS_MAX]; /* of the new disk with the fewest; 0 after the last */
};

/* A row of node_vms(), running. */
struct vm_proposal node_proposal_of(const struct node *n, const struct store_vm *row);
/* The proposal to start @vm. False: it does not exist, or should already run. */
bool node_propose_start(const struct node *n, const char *vm, struct vm_proposal *ret);

struct admission {
	uint64_t shortfall_bytes; /* 0: the proposals add to no shortage of capacity */
	node_id_t failed;         /* whose failure causes it; 0: it exists without a failure */
	node_id_t stranding;      /* whose failure would leave more VMs down than before, for any reason; or 0 */
};

/* Does the selector in @rules exclude every node? */
bool node_matches_none(const struct node *n, const struct vm_rules *rules);

/* PROTO_E_INVALID: a group is too large or contradictory, or the start order has a cycle. */
[[nodiscard]] int node_admit(struct node *n, const struct vm_proposal *proposals, size_t count, struct admission *ret,
			     struct err *e);

#endif
