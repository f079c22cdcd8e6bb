/* SPDX-License-Identifier: Apache-2.0
 * Decides which node of a site with a witness shall be the only voter, and the next step towards that (M29 to M31).
 * These are pure functions of what the leader sees. */
#ifndef KEDGE_NODE_VOTES_HANDOVER_H
#define KEDGE_NODE_VOTES_HANDOVER_H

#include "base/base.h"

enum handover_policy { HANDOVER_NEVER, HANDOVER_NODE_DOWN, HANDOVER_ALWAYS };

struct handover_member {
	node_id_t node;
	bool votes;
	bool is_present; /* its lease is fresh */
	bool is_away;    /* it has been absent for `vote-handover-after` */

	/* Only for a node that is present: */
	bool stays;        /* it is neither drained nor being removed */
	bool can_lead;     /* it has a volume engine, and is not stalled */
	bool has_replicas; /* in sync, of every disk of the VMs that should run */
	bool awaits_cold;  /* one of those has lost power, and the volume has not resumed */
	bool is_reliable;
	uint64_t priority; /* of its most important VM, plus one; 0: it has none */
	uint32_t vms;
};

struct handover_site {
	enum handover_policy policy;
	struct handover_member leader, peer, witness; /* @peer is zeroes, but possibly away, if there is one node */
	bool is_shutting_down;
	bool is_settled; /* neither the voters nor the leader have changed for `vote-handover-after` */
};

struct handover_step {
	enum { HANDOVER_REST, HANDOVER_DEMOTE, HANDOVER_PROMOTE, HANDOVER_PASS_LEAD } action;
	node_id_t node;
};

/* Returns the node that shall be the only voter. 0: all members shall vote, as far as drains permit (M26, M27). */
node_id_t handover_keeper(const struct handover_site *site);

/* Returns the next step towards @keeper, which is a result of the above other than 0. No step loses the quorum. */
struct handover_step handover_next(const struct handover_site *site, node_id_t keeper);

#endif
