/* SPDX-License-Identifier: Apache-2.0
 * The alerts of fleets. After a change, run `unit_reference --write`. */
#include "features/fleet/api/feature.h"

/* clang-format off */
const struct alert_type fleet_alerts[] = {
	[ALERT_FLEET_ROLLOUT_STOPPED] = {
		.code = "fleet-rollout-stopped", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A site has refused a [rollout](../guides/fleet.md#rollouts), or one of its objects has a new alert there.",
		.remedy = "correct the documents with `kedge edit fleet-rollout NAME`, or repair the site and run `kedge fleet retry`",
	},
	[ALERT_FLEET_VALUES_MISSING] = {
		.code = "fleet-values-missing", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A rollout skips sites that lack one of its values, or need an upgrade.",
		.remedy = "find the site with `kedge fleet status`, and add the value with `kedge edit fleet-site`",
	},
	[ALERT_FLEET_ROLLOUT_BLOCKED] = {
		.code = "fleet-rollout-blocked", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "No site of a rollout's ring has made progress for two minutes.",
		.remedy = "repair the site that the text names, or move it to a later ring with `kedge edit fleet-site`",
	},
	[ALERT_FLEET_SITES_OFFLINE] = {
		.code = "fleet-sites-offline", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "An enrolled site has not been connected to this hub for two minutes, or is too old for it.",
		.remedy = "check the power, quorum, uplink and release of the site; `kedge fleet status SITE` has its last report",
	},
	[ALERT_FLEET_SITES_CRITICAL] = {
		.code = "fleet-sites-critical", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A site of this hub reports a critical alert.",
		.remedy = "see `kedge --site SITE status`",
	},
	[ALERT_FLEET_SITE_NODES_DOWN] = {
		.code = "fleet-site-nodes-down", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A node or the witness of a site is down.",
		.remedy = "find the node with `kedge --site SITE node ls`",
	},
	[ALERT_FLEET_SITE_FAILED] = {
		.code = "fleet-site-rollout-failed", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A site has failed a rollout that continues without it.",
		.remedy = "repair the site, and run `kedge fleet retry ROLLOUT SITE`",
	},
	[ALERT_FLEET_SITE_DRIFTED] = {
		.code = "fleet-site-drifted", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "An object of a rollout was changed or deleted at a site.",
		.remedy = "run `kedge fleet retry ROLLOUT SITE`, or set `correct-drift` in the rollout",
	},
	[ALERT_FLEET_SITE_NO_WITNESS] = {
		.code = "fleet-site-no-witness", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A site of two nodes has waited two minutes for a witness.",
		.remedy = "check that a witness host is online and not full, and that the site reaches its ports",
	},
	[ALERT_FLEET_SITE_UNREVOKED] = {
		.code = "fleet-site-revocation-open", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A site is online, but has not [ended the access](../guides/fleet.md#leavers) of a person.",
		.remedy = "find the person and the cause with `kedge fleet revocations`",
	},
	[ALERT_FLEET_HUB_UNREACHABLE] = {
		.code = "fleet-hub-unreachable", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "This site has not been connected to its hub for five minutes, or the hub is too old for it. VMs are unaffected.",
		.remedy = "check the uplink, the release of the hub, and that it still lists this site; see `kedge fleet-link show hub`",
	},
	{0},
};
/* clang-format on */
