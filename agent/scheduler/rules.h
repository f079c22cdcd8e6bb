/* SPDX-License-Identifier: Apache-2.0
 * Placement rules, with all names resolved to node sets and VM indexes. Zero means no rule throughout. */
#ifndef KEDGE_SCHEDULER_RULES_H
#define KEDGE_SCHEDULER_RULES_H

#include "proto/proto.h"

/* A VM's membership in a group. All members belong to one project, and have the same mode and scope. */
struct scheduler_group {
	uint16_t id;
	uint16_t next; /* the index of the next member; the members form a ring */
	bool is_hard;
	bool by_zone;
};

/* What a start waits for in another VM. */
enum scheduler_condition { AFTER_STARTED, AFTER_HEALTHY, AFTER_COMPLETED, AFTER_CONDITIONS };
#define SCHEDULER_AFTER_MAX (AFTER_CONDITIONS * VM_AFTER_MAX)

struct scheduler_rules {
	node_set_t excluded; /* by its selector or its CPU model */
	node_set_t lack_cpu; /* those of them that the selector allows */
	node_set_t avoided;  /* they lack its preferred labels */
	struct scheduler_group affinity, anti_affinity;
	uint16_t project;
	bool is_preemptible;
	bool spreads_replicas; /* over zones */
	bool is_awaited;       /* another VM starts after it */
	uint16_t n_after;
	uint16_t after[SCHEDULER_AFTER_MAX];
	uint8_t conditions[SCHEDULER_AFTER_MAX]; /* enum scheduler_condition */
	usec_t after_delay, after_timeout;
};

/* Why a node cannot run a VM, in the order in which it is checked. */
enum scheduler_obstacle {
	OBSTACLE_NONE,
	OBSTACLE_DOWN,
	OBSTACLE_DRAINED,
	OBSTACLE_HYPERVISOR,
	OBSTACLE_SELECTOR,
	OBSTACLE_CPU,
	OBSTACLE_ANTI_AFFINITY,
	OBSTACLE_AFFINITY,
	OBSTACLE_NETWORK,
	OBSTACLE_DEVICE,
	OBSTACLE_DISKS,
	OBSTACLE_CAPACITY,
};

/* [any] A stable name for JSON, and words that follow the node's name. Both are NULL for OBSTACLE_NONE. */
const char *scheduler_obstacle_code(enum scheduler_obstacle obstacle);
const char *scheduler_obstacle_text(enum scheduler_obstacle obstacle);

struct scheduler_verdict {
	enum scheduler_obstacle obstacle;
	const char
		*drawback; /* the most important soft rule against the node, in words that follow its name; or NULL */
};

/* The recent failures of one node. */
struct scheduler_flaps {
	bool is_down;
	uint32_t count;
	usec_t last;
};

/* [any] Record whether the node has failed. True: it has failed @limit times, each within @period of the previous
 * failure, and the last time less than @period ago. */
bool scheduler_is_flapping(struct scheduler_flaps *flaps, bool is_down, usec_t now, uint32_t limit, usec_t period);

#endif
