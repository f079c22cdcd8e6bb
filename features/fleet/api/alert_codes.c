/* SPDX-License-Identifier: Apache-2.0
 * The alerts of fleets. After a change, run `unit_reference --write`. */
#include "features/fleet/api/feature.h"

/* clang-format off */
const struct alert_type fleet_alerts[] = {
	[ALERT_FLEET_ROLLOUT_STOPPED] = {
		.code = "fleet-rollout-stopped", .severity = ALERT_WARNING,
		.cause = "A site has refused a [rollout](../guides/fleet.md#rollouts), or has a new alert.",
		.remedy = "correct the documents, or repair the site and raise `attempt`: `kedge edit fleet-rollout NAME`",
	},
	[ALERT_FLEET_VALUES_MISSING] = {
		.code = "fleet-values-missing", .severity = ALERT_WARNING,
		.cause = "A rollout skips sites that lack one of its values.",
		.remedy = "find the site with `kedge fleet status`, and add the value with `kedge edit fleet-site`",
	},
	[ALERT_FLEET_SITES_OFFLINE] = {
		.code = "fleet-sites-offline", .severity = ALERT_WARNING,
		.cause = "An enrolled site has not been connected to this hub for two minutes.",
		.remedy = "check the power, quorum and uplink of the sites in `kedge fleet status`",
	},
	[ALERT_FLEET_SITES_CRITICAL] = {
		.code = "fleet-sites-critical", .severity = ALERT_WARNING,
		.cause = "A site of this hub reports a critical alert.",
		.remedy = "find the sites with `kedge fleet status`",
	},
	[ALERT_FLEET_HUB_UNREACHABLE] = {
		.code = "fleet-hub-unreachable", .severity = ALERT_WARNING,
		.cause = "This site has not been connected to its hub for five minutes. VMs are unaffected.",
		.remedy = "check the uplink, and that the hub still lists this site; see `kedge fleet-link show hub`",
	},
	{0},
};
/* clang-format on */
