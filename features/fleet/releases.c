/* SPDX-License-Identifier: Apache-2.0
 * Recognizes a site or a hub that is too old for this release, and names the release that it needs. */
#include "features/fleet/rules.h"

#include <string.h>

constexpr unsigned PROBES_MAX = 3;

/* A witness host has no cluster, and so reports no level. */
const char *fleet_site_outdated(const struct fleet_report *r)
{
	if (r->is_witness_host ? strverscmp(r->versions, RELEASE_LOWEST) >= 0
			       : r->cluster_level >= CLUSTER_LEVEL_LOWEST)
		return nullptr;
	if (r->level >= CLUSTER_LEVEL_LOWEST)
		return "its cluster feature level is too low for this hub: finish its upgrade to Kedge " RELEASE_LOWEST;
	return "its release is too old for this hub: upgrade it to Kedge " RELEASE_LOWEST;
}

/* A single node cannot fail over, and a node that is down has an alert of its own. Some witness hosts
 * report no level. */
unsigned fleet_report_problems(const struct fleet_report *r, uint32_t level)
{
	bool is_whole = r->nodes > 1 && (uint64_t)r->nodes_up + r->nodes_asleep >= r->nodes;

	return (unsigned)(r->backup_alerts > 0) << FLEET_SITE_BACKUPS |
	       (unsigned)(is_whole && (r->risk[0] || r->is_unverified)) << FLEET_SITE_FAILOVER |
	       (unsigned)r->has_failed_update << FLEET_SITE_UPDATE |
	       (unsigned)(r->has_overdue_update || (r->level ? r->level : CLUSTER_LEVEL_LOWEST) < level)
		       << FLEET_SITE_VERSION;
}

bool fleet_hub_needs_probe(struct fleet_hub_release *hub)
{
	hub->probes += !hub->is_supported;
	return !hub->is_supported;
}

const char *fleet_hub_outdated(const struct fleet_hub_release *hub)
{
	return !hub->is_supported && hub->probes >= PROBES_MAX ? FLEET_OLD_HUB_TEXT : nullptr;
}

/* The hub shows the text as the reason for which the rollout waits. A refusal would stop it beyond the upgrade. */
bool fleet_decline_offer(const struct fleet_offer *offer, struct fleet_result *ret)
{
	struct unpack u;
	const struct msgpack_object *context = fleet_open(&u, offer->context);
	bool is_declined = context && !unpack_key(context, "revision");

	unpack_free(&u);
	*ret = (struct fleet_result){.uid = offer->uid,
				     .digest = offer->digest,
				     .outcome = FLEET_PENDING,
				     .text = FLEET_OLD_HUB_TEXT,
				     .cause = FLEET_CAUSE_OTHER,
				     .is_stuck = true};
	return is_declined;
}
