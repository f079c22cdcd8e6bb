/* SPDX-License-Identifier: Apache-2.0
 * What a node does that the others want no links with any more: without them it would never learn why. */
#include "agent/agent.h"

#include <stdlib.h>
#include <unistd.h>

#define TWIN_FOR  (5 * USEC_PER_SEC) /* a process that was just replaced looks alive for up to 4 s */
#define TWIN_GAP  (3 * USEC_PER_SEC)
#define EXIT_TWIN 71

const char *out_problem(const struct agent *agent)
{
	if (recovery_problem(self_of(agent)))
		return recovery_problem(self_of(agent));
	switch (self_of(agent)->removed ? NET_REFUSED_REMOVED : agent->out) {
	case NET_REFUSED_REMOVED:
		return "this node was removed from its cluster and runs no VMs; keep its disks, which may have the "
		       "newest data, until `kedge status` in the cluster is healthy";
	case NET_REFUSED_OUTDATED:
		return "this release does not support the cluster feature level; upgrade this node";
	default:
		return self_problem(agent);
	}
}

void out_end_guests(struct agent *agent)
{
	node_end_exports(agent->node);
	for (size_t i = 0; i < SLOTS_MAX; i++) {
		const struct guard_slot *s = guard_slot(agent->page, i);

		if (s->vm[0])
			guests_kill(agent->guests, s->vm, atomic_load(&s->gen));
	}
}

/* It cannot be told which machine was meant to be the node: the one that was there first stays. */
static void twin(struct agent *agent, node_id_t by)
{
	usec_t now = clock_boottime();

	if (agent->twin_first == 0 || now > agent->twin_last + TWIN_GAP)
		agent->twin_first = now;
	agent->twin_last = now;
	if (now < agent->twin_first + TWIN_FOR)
		return;
	log_error("node %u reports that another machine runs as %s; exiting. If this data directory is a copy, move "
		  "%s aside on this machine and join as a new node",
		  by, agent->config.name, agent->config.dir);
	_exit(EXIT_TWIN);
}

void out_told(struct agent *agent, node_id_t by, enum net_refusal why)
{
	if (why == NET_REFUSED_TWIN) {
		twin(agent, by);
		return;
	}
	if (why >= NET_REFUSED_BACK)
		return;
	if (agent->out != why) {
		agent->out = why;
		if (out_problem(agent))
			log_error("node %u reports: %s", by, out_problem(agent));
	}
	if (why == NET_REFUSED_REMOVED) { /* only after its VMs were given to others, or given up (P1) */
		out_end_guests(agent);
		self_removed(self_of(agent));
	}
}
