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
