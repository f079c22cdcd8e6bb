/* SPDX-License-Identifier: Apache-2.0
 * The rule for all automatic growth: nothing grows into the failover reserve by itself. Pure; [any]. */
#ifndef KEDGE_SCHEDULER_RESERVE_H
#define KEDGE_SCHEDULER_RESERVE_H

#include "agent/scheduler/scheduler.h"

struct reserve_verdict {
	enum reserve_obstacle {
		RESERVE_NONE,        /* the growth may proceed */
		RESERVE_NO_CAPACITY, /* it does not fit even without a failure */
		RESERVE_NEEDED,      /* it takes capacity that the failure of @failed needs */
	} obstacle;
	node_id_t failed;
};

/* Private. Too large for the stack; needs no initialization. */
struct reserve_scratch {
	struct reserve_side {
		struct scheduler_node nodes[NODES_MAX];
		struct scheduler_vm vms[VMS_MAX];
		struct scheduler_disk disks[VMS_MAX];
		struct scheduler_forecast state, failure;
	} before, after;
};

/* May an automatic actor change the cluster from @before to @after? Both have the same nodes. @after has the VMs of
 * @before at the same indexes, some of them larger, followed by new ones (run, is_new, no owner).
 *
 * Nodes that are down, drained or asleep count as if they had returned, so growth may use up what the others could
 * spare for a second failure. Callers skip the check with `admission: ignore`. */
struct reserve_verdict reserve_judge(const struct scheduler_view *before, const struct scheduler_view *after,
				     struct reserve_scratch *scratch);

#endif
