/* SPDX-License-Identifier: Apache-2.0
 * The parts of a fleet without I/O: untrusted results, releases that are too old, and the order of rings. [any] */
#ifndef KEDGE_FLEET_RULES_H
#define KEDGE_FLEET_RULES_H

#include "base/version.h"
#include "features/fleet/protocol.h"

#define FLEET_OLD_HUB_TEXT "the hub is too old for this site: upgrade the hub to Kedge " RELEASE_LOWEST

/* Append a site's result without control characters. False: it is not a map that JSON can represent. */
bool fleet_sanitize(struct message_bin result, struct buf *ret);

/* Why the hub cannot manage the site that has sent @r, to follow "site NAME: ". NULL: it can. */
const char *fleet_site_outdated(const struct fleet_report *r);

/* A bit for each of FLEET_SITE_BACKUPS, _FAILOVER, _UPDATE and _VERSION that @r shows to a hub of this @level. */
unsigned fleet_report_problems(const struct fleet_report *r, uint32_t level);

/* What a site knows of its hub on one connection. A hub does not state its release, so the site sends a probe: a
 * fleet_read with FLEET_PROBE_ID, which hubs before release 0.12 ignore. */
struct fleet_hub_release {
	bool is_supported;
	unsigned probes; /* sent so far */
};

/* For each response to a ping. True: the caller sends a probe. */
bool fleet_hub_needs_probe(struct fleet_hub_release *hub);
/* FLEET_OLD_HUB_TEXT once the hub has ignored several probes; otherwise NULL. */
const char *fleet_hub_outdated(const struct fleet_hub_release *hub);
/* True: @offer has no revision, so the hub is too old to withdraw it. The site sends @ret, and applies nothing. */
bool fleet_decline_offer(const struct fleet_offer *offer, struct fleet_result *ret);

/* Returns the addresses that a site keeps besides those of its @link: from the hub's @message, or else those that it
 * was @told before. It follows the hub's nodes only if it knows one of them, because they may be behind NAT. */
const char *fleet_choose_addresses(const struct fleet_addresses *message, const char *link, const char *told);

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
