/* SPDX-License-Identifier: Apache-2.0
 * The alerts of fleets. After a change, run `unit_reference --write`. */
#include "features/fleet/api/feature.h"

#define SHARED_RESOLVED "is no longer the object of this alert: see `kedge fleet status --problem any`"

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
	[ALERT_FLEET_SITE_REPLACED] = {
		.code = "fleet-site-replaced", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "Another cluster has enrolled as a site that had backups. It gets no rollout until it is [rebuilt](../guides/fleet.md#new-hardware-at-a-site).",
		.remedy = "restore its data with `kedge site rebuild`, or let it start empty with `kedge fleet resume NAME`",
	},
	[ALERT_FLEET_BACKUPS] = {
		.code = "fleet-backups-failing", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "The backups of [these sites](fleet.md#problems) are overdue or damaged, or leave data out.",
		.remedy = "list the sites with `kedge fleet status --problem backups`, and see `kedge --site NAME status`",
		.resolved = SHARED_RESOLVED,
	},
	[ALERT_FLEET_FAILOVER] = {
		.code = "fleet-failover-unverified", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "For 15 minutes, these sites have had all their nodes, but a failover that is at risk or unverified.",
		.remedy = "list the sites with `kedge fleet status --problem failover`, and see `kedge --site NAME status`",
		.resolved = SHARED_RESOLVED,
	},
	[ALERT_FLEET_UPDATE] = {
		.code = "fleet-update-failed", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "A host update has failed at these sites.",
		.remedy = "list the sites with `kedge fleet status --problem update`, and see `kedge --site NAME host-update ls`",
		.resolved = SHARED_RESOLVED,
	},
	[ALERT_FLEET_VERSION] = {
		.code = "fleet-version-old", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "These sites run an earlier release than the hub's feature level, or have overdue updates.",
		.remedy = "list the sites with `kedge fleet status --problem version`, and roll out a host update",
		.resolved = SHARED_RESOLVED,
	},
	[ALERT_FLEET_ADDRESS] = {
		.code = "fleet-address-pending", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "These sites have not stored their [`hub-addresses`](../guides/fleet.md#new-hardware-or-addresses-for-the-hub) yet.",
		.remedy = "keep the old address until they have connected or are upgraded; see `kedge fleet status --problem address`",
		.resolved = SHARED_RESOLVED,
	},
	[ALERT_FLEET_HUB_UNREACHABLE] = {
		.code = "fleet-hub-unreachable", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "This site has not been connected to its hub for five minutes, or the hub is too old for it. VMs are unaffected.",
		.remedy = "check the uplink, the release of the hub, and that it still lists this site; see `kedge fleet-link show hub`",
	},
	{0},
};
/* clang-format on */
