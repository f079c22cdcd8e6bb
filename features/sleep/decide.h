/* SPDX-License-Identifier: Apache-2.0
 * When nodes sleep and wake: pure functions of the leader's view. Everything is [any].
 *
 *   awake --> arming --> copying --> draining --> stopping --> asleep --> waking --> awake
 *             these three --(it is needed, or nothing moves)--> awake     waking --> missing --> awake
 *
 * A node is off only while it has no vote, VM or replica, so no guarantee depends on its return. One function says
 * whether the cluster needs a node that is off and a node that is about to be, so the two decisions cannot alternate.
 */
#ifndef KEDGE_FEATURES_SLEEP_DECIDE_H
#define KEDGE_FEATURES_SLEEP_DECIDE_H

#include "features/planning/balance.h"
#include "store/store.h"

#define SLEEP_DEADLINE   (300 * USEC_PER_SEC)
#define SLEEP_TEST_EVERY (7 * USEC_PER_SEC * 86400) /* a node that the policy has chosen shows that it still wakes */
#define SLEEP_COPY_WAIT  (3600 * USEC_PER_SEC) /* for the replicas of a woken node, before another reserve is woken */

struct sleep_node {
	struct store_sleep record;
	const char *name;
	uint64_t boot; /* 0: it is not up */
	bool is_down;  /* its lease has expired. Shortly after an election, a node is neither up nor down */
	bool is_draining, is_ready, has_job;
	bool is_copied;       /* other nodes have its volumes, files and snapshots */
	usec_t stalled;       /* since its last progress */
	usec_t spare_for;     /* in the plans of balancing, while no node has changed its phase */
	const char *progress; /* what its phase waits for */
	const char *obstacle; /* why it could not power off and return, or NULL */
	const char *duty;     /* maintenance for which it must be on, or NULL */
	const char *macs;     /* from arming; NULL: no response yet */
	const char *unarmed;  /* why that failed, or NULL */
};

struct sleep_input {
	struct balance_input cluster; /* its view, volumes, voters, threshold and tolerance */
	float load;                   /* the sum over all nodes */
	usec_t wall;
	usec_t sleep_after; /* 0: no node sleeps automatically */
	unsigned voters_wanted;
	bool is_shutting_down, is_rebooting;
	struct sleep_node nodes[NODES_MAX + 1]; /* by ID */
};

struct sleep_change {
	node_id_t node;
	struct store_sleep record;
	char event[EVENT_BYTES_MAX];
};

struct sleep_need {
	node_set_t nodes; /* each of these could help */
	const char *why;  /* NULL: none is needed */
	bool is_urgent;   /* a VM is down */
};

/* need.c: which of @candidates the VMs, the volumes or the quorum need if all of @off are off. */
struct sleep_need sleep_need(const struct sleep_input *in, node_set_t off, node_set_t candidates);
/* The same for the volumes and the quorum alone. */
struct sleep_need sleep_need_members(const struct sleep_input *in, node_set_t off, node_set_t candidates);

/* Why @node must not go to sleep now, or NULL. */
const char *sleep_refusal(const struct sleep_input *in, node_id_t node);

/* The record with which @n begins to go to sleep. */
struct store_sleep sleep_begin(const struct sleep_node *n);

/* False: nothing is to change. */
bool sleep_decide(const struct sleep_input *in, struct sleep_change *ret);

#endif
