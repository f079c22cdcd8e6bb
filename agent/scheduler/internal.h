/* SPDX-License-Identifier: Apache-2.0
 * What the scheduler's files share. */
#ifndef KEDGE_SCHEDULER_INTERNAL_H
#define KEDGE_SCHEDULER_INTERNAL_H

#include "agent/scheduler/scheduler.h"

struct use {
	uint64_t memory_bytes;
	uint64_t vcpus;
	size_t guests;
};

/* A view, and the moves that have been decided on it so far. */
struct layout {
	const struct scheduler_view *view;
	const struct scheduler_node *nodes[NODES_MAX + 1]; /* by node ID */
	struct use uses[NODES_MAX + 1];                    /* by node ID */
	uint8_t bound_for[VMS_MAX];
};

/* What the rules of one VM mean for each node. */
struct choice {
	node_set_t repelled;                /* by hard anti-affinity */
	node_set_t anchored;                /* where its affinity group runs; empty: nowhere */
	node_set_t barred;                  /* it has no claim to their capacity */
	node_set_t reserved;                /* for waiting anti-affinity members */
	node_set_t awaitable;               /* it may wait for its disks there */
	uint8_t rivals[NODES_MAX + 1];      /* by node ID: anti-affinity members there, */
	uint8_t zone_rivals[NODES_MAX + 1]; /* and in its zone */
};

/* ---- scheduler.c ---- */

/* Where @vm should start, or 0. For a first start, that node may still lack its disks. */
node_id_t best_node(const struct layout *l, const struct scheduler_vm *vm, node_set_t barred);

/* ---- layout.c ---- */

void layout_init(const struct scheduler_view *view, struct layout *ret);
void layout_move(struct layout *l, const struct scheduler_vm *vm, node_id_t to);
/* @node, and with @by_zone the rest of its zone. */
node_set_t layout_domain(const struct layout *l, node_id_t node, bool by_zone);
enum scheduler_obstacle layout_obstacle(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm,
					const struct scheduler_node *node);
bool can_lead_disks(const struct scheduler_view *view, const struct scheduler_vm *vm, node_id_t node);
/* Of @among, the nodes that can lead the most claims of @vm. */
node_set_t nodes_with_most_claims(const struct scheduler_vm *vm, node_set_t among);

void use_add(struct use *u, const struct scheduler_vm *vm);
void use_remove(struct use *u, const struct scheduler_vm *vm);
bool use_is_within_budget(const struct scheduler_node *node, const struct use *u, const struct scheduler_vm *vm);
bool use_fits(const struct scheduler_view *view, const struct scheduler_node *node, const struct use *u,
	      const struct scheduler_vm *vm);

/* ---- rules.c ---- */

/* A start may take the target of another member's migration, which then fails. A migration may not. */
enum purpose { FOR_START, FOR_MIGRATION };

void rules_choice(const struct layout *l, const struct scheduler_vm *vm, enum purpose purpose, struct choice *ret);
/* The hard rule against @node. */
enum scheduler_obstacle rules_obstacle(const struct choice *c, const struct scheduler_vm *vm, node_id_t node);
/* The weight of the soft rules against @node. */
uint32_t rules_penalty(const struct choice *c, const struct scheduler_vm *vm, const struct scheduler_node *node);
/* If @vm is the first of its affinity group to be placed, the nodes that can run the whole group. Otherwise empty. */
node_set_t rules_group_nodes(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm);
/* The hard rule that keeps @vm from a node which could otherwise run it. */
enum scheduler_obstacle rules_blame(const struct layout *l, const struct scheduler_vm *vm);
/* A member of a group of @vm that causes the obstacle @rule, or NULL. */
const struct scheduler_vm *rules_blocker(const struct layout *l, const struct scheduler_vm *vm,
					 enum scheduler_obstacle rule);
/* The nodes that the waiting members of the anti-affinity group of @vm need, because of their selectors. */
node_set_t rules_reserved(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm);
/* The member of the affinity group of @vm that follows @member; NULL after the last. Begin with @vm itself. */
const struct scheduler_vm *rules_next_partner(const struct scheduler_view *view, const struct scheduler_vm *vm,
					      const struct scheduler_vm *member);

/* ---- rules_disks.c ---- */

/* Does @node have a replica of each disk of @vm, in sync or not? With @may_copy: or can it get one? */
bool rules_can_store(const struct scheduler_node *node, const struct scheduler_vm *vm, bool may_copy);
/* Name the nodes for @d, a disk of @vm, beginning with @target unless that is 0. */
void rules_name_holders(const struct layout *l, const struct scheduler_vm *vm, node_id_t target, bool has_preferences,
			struct scheduler_disk *d);

/* ---- woken.c ---- */

/* The woken node that needs the disks of @vm, which lacks the capacity to start. 0: there is none. */
node_id_t woken_target(const struct layout *l, const struct scheduler_vm *vm);
/* Name a woken node for the disks of each running VM that has no capacity for a failover elsewhere. */
void woken_name_reserves(const struct layout *l, struct scheduler_disk *disks);

/* ---- first_start.c ---- */

/* The nodes on which @vm may wait for its disks. */
node_set_t first_start_nodes(const struct scheduler_view *view, const struct scheduler_vm *vm);
/* The node that needs the disks of @vm for its first start, or 0. */
node_id_t first_start_target(const struct layout *l, const struct scheduler_vm *vm);

/* ---- order.c ---- */

/* VM indexes, sorted by a key and then by index. */
struct vm_order {
	size_t n;
	uint64_t entries[VMS_MAX];
};

/* @key has at most 48 bits. */
void order_add(struct vm_order *o, size_t vm, uint64_t key);
void order_sort(struct vm_order *o);
size_t order_at(const struct vm_order *o, size_t i);
/* What @vm waits for, in words that follow the name of scheduler_awaited(). */
const char *order_condition_text(const struct scheduler_view *view, const struct scheduler_vm *vm);

/* ---- preempt.c ---- */

/* The capacity that waiting VMs have claimed from preemptible ones. */
struct claims {
	struct vm_order candidates;                    /* the preemptible VMs, in the order in which they yield */
	struct use changes[NODES_MAX + 1];             /* by node ID: claimants minus victims, in modular arithmetic */
	const struct scheduler_vm *claimants[VMS_MAX]; /* of each victim */
	node_set_t barred[VMS_MAX];
};

void claims_init(const struct scheduler_view *view, struct claims *ret);
/* Has @vm waited long enough to preempt others? */
bool claims_are_due(const struct scheduler_view *view, const struct scheduler_vm *vm);
/* Choose victims for @vm, which fits nowhere. False: preemption would not help. */
bool claims_add(struct claims *claims, const struct layout *l, const struct scheduler_vm *vm);

#endif
