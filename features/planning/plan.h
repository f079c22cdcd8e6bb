/* SPDX-License-Identifier: Apache-2.0
 * Chooses the moves of balancing.
 *
 * A node's load is the larger of two shares: of its CPUs that its VMs use, and of its memory that they are assigned. */
#ifndef KEDGE_FEATURES_PLANNING_PLAN_H
#define KEDGE_FEATURES_PLANNING_PLAN_H

#include "agent/scheduler/scheduler.h"

#define BALANCE_MOVES_MAX   256
#define NO_RETURN_COOLDOWNS 144 /* for which the load moves no VM back, or it would follow each daily peak */
#define LASTING_PERIODS     72  /* of balancing, over which lasting CPU use is averaged */

struct balance_vm {
	float cpus;         /* that it keeps busy */
	float lasting_cpus; /* the part of those that is no passing peak */
	bool is_fixed;      /* neither it nor its replicas may move */
	bool is_cooling;    /* it has just migrated, so only its replicas may move */
	bool is_baseline;
	node_id_t home;  /* from which a drain has moved it, or 0 */
	node_id_t left;  /* by its last migration, within NO_RETURN_COOLDOWNS; or 0 */
	bool is_awaited; /* it returns there even if balancing only recommends, so that move is planned first */
};

struct balance_volume {
	uint64_t size;
	uint32_t wanted;
	node_set_t holders, in_sync, pinned;
	pool_id_t pool;
};

struct balance_input {
	const struct scheduler_view *view;
	const struct balance_vm *vms; /* in the order of the view */
	size_t n_volumes;
	const struct balance_volume *volumes;
	bool packs;
	float threshold;    /* the load above which a node gives up VMs */
	float tolerance;    /* the difference between two nodes that is left alone */
	node_set_t hot;     /* they give up their busy VMs */
	node_set_t shunned; /* they receive none */
	node_set_t voters;
	bool has_waited; /* long enough for new VMs, whose disks or start order can take hours */
};

enum balance_cause { BALANCE_LOAD, BALANCE_HEAT, BALANCE_SEPARATE, BALANCE_PACK, BALANCE_RETURN, BALANCE_RESERVE };

struct balance_move {
	size_t vm;
	node_id_t from, to; /* equal if only a replica moves */
	enum balance_cause cause;
	float from_load, to_load; /* before this move */
	node_id_t added, dropped; /* each disk gets a replica on the one, and loses that on the other; 0: none does */
	node_set_t holders;       /* of the disks afterwards, if @added */
};

/* Too large for the stack. The arrays of nodes are indexed by ID. */
struct balance_plan {
	size_t n_moves;
	struct balance_move moves[BALANCE_MOVES_MAX];
	float before[NODES_MAX + 1], after[NODES_MAX + 1];
	node_set_t spare;                        /* pack: after the moves, all of these can be switched off */
	const char *needed_for[NODES_MAX + 1];   /* pack: why another available node cannot */
	const char *stays_loaded[NODES_MAX + 1]; /* why a node stays above the threshold */
	bool adds_reserve, has_reserve;          /* the moves make a failure cost less; nothing at all */
	bool is_partial;                         /* the search reached its work limit */
	bool has_new_vm, is_deferred;            /* one awaits its node; nothing was searched for that reason */

	struct scheduler_forecast state, trial, failed; /* private */
	struct scheduler_disk disks[BALANCE_MOVES_MAX]; /* likewise: each stands for all disks of a moved VM */
};

/* [any] Choose moves of VMs and replicas that spread the load, restore N+1 or free nodes. Under constant load,
 * repeatedly making the first move ends with an empty plan. */
void scheduler_balance(const struct balance_input *in, struct balance_plan *ret);

#endif
