/* SPDX-License-Identifier: Apache-2.0
 * A plan of balancing while it is made: the cluster after its moves so far. Everything is [any]. */
#ifndef KEDGE_FEATURES_PLANNING_SEARCH_H
#define KEDGE_FEATURES_PLANNING_SEARCH_H

#include "agent/scheduler/internal.h"
#include "features/planning/balance.h"

#define NO_VM SIZE_MAX

/* What a failure costs. An overcommitted node counts for less than a VM that stops. */
struct failure_cost {
	size_t count;
	uint64_t bytes;
};

struct search {
	const struct balance_input *in;
	struct balance_plan *plan;
	const struct scheduler_view *view; /* with the moves so far */
	struct layout layout;
	bool is_complete; /* no node is missing for a while, so what lacks now will lack tomorrow */
	bool is_done[VMS_MAX];
	struct failure_cost costs[NODES_MAX + 1]; /* by node ID, like the rest */
	float cpus[NODES_MAX + 1], lasting_cpus[NODES_MAX + 1];
	uint64_t copied_bytes[NODES_MAX + 1];
	size_t passes;
};

void search_begin(struct search *s, const struct balance_input *in, struct balance_plan *plan);
/* Count work, in passes over all VMs. False: the limit is reached. */
bool search_spend(struct search *s, size_t passes);

/* @change: 1 with @vm added, -1 with it removed, or 0. */
float search_load_with(const struct search *s, node_id_t id, size_t vm, int change);
float search_load(const struct search *s, node_id_t id);
/* The load without passing peaks, and without the VM @but. */
float search_lasting_load(const struct search *s, node_id_t id, size_t but);

/* Whether the plan has not moved @vm or its replicas yet, and may. */
bool search_is_open(const struct search *s, size_t vm);
/* The same for a migration that has not been tried. */
bool search_is_movable(const struct search *s, size_t vm);
/* The nodes of the disks of @vm if their replicas can move together; otherwise empty. */
node_set_t search_can_copy(const struct search *s, size_t vm);
/* Whether @to may get @vm, or only its replicas. */
bool search_may_move(struct search *s, size_t vm, const struct scheduler_node *to, bool may_copy);
bool search_may_store(const struct search *s, size_t vm, const struct scheduler_node *to);

/* Add a move. Unless @added is 0, that node takes over the replicas on @dropped. */
void search_move(struct search *s, size_t vm, node_id_t to, node_id_t added, node_id_t dropped,
		 enum balance_cause cause);
void search_undo(struct search *s, size_t n_kept);
/* With the nodes @off switched off, does no further failure cost more than it does today? */
bool search_keeps_tolerance(struct search *s, const struct scheduler_forecast *state, node_set_t off);
/* Keep the last move if it follows the rules and keeps the tolerance, and if the failure of @helped, unless that is 0,
 * costs less. Otherwise undo it. */
bool search_accept(struct search *s, node_id_t helped);
/* Migrate @vm, with whichever choice of replicas search_accept() keeps. The VM is not tried again. */
bool search_try(struct search *s, size_t vm, node_id_t to, enum balance_cause cause);

void search_restore_reserve(struct search *s); /* balance_reserve.c */
void search_pack(struct search *s);            /* balance_pack.c */

#endif
