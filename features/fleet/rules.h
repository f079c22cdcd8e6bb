/* SPDX-License-Identifier: Apache-2.0
 * The parts of a fleet without I/O: untrusted results and the order of rings. [any] */
#ifndef KEDGE_FLEET_RULES_H
#define KEDGE_FLEET_RULES_H

#include "features/fleet/protocol.h"

/* Append a site's result without control characters. False: it is not a map that JSON can represent. */
bool fleet_sanitize(struct message_bin result, struct buf *ret);

/* The enrolled sites of one ring that a rollout selects. */
struct fleet_ring {
	uint32_t passed, failed;
	uint32_t busy; /* online, or lost since the documents were sent */
	uint32_t offline;
	uint32_t incomplete; /* they lack a value, and have applied nothing */
	uint32_t excused;    /* failures that are tolerated, or only the site's own */
	bool needs_approval;
};

struct fleet_decision {
	enum fleet_state { FLEET_RUNNING, FLEET_STOPPED, FLEET_COMPLETE } state;
	uint32_t ring; /* the highest that may have the documents */
	const char *reason;
	bool awaits_approval; /* @ring is not open yet */
};

/* @rings is indexed by ring. @reached is the ring of the previous decision, or 0. */
struct fleet_decision fleet_decide(const struct fleet_ring rings[FLEET_RINGS_MAX + 1], uint32_t reached);

#endif
