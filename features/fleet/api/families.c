/* SPDX-License-Identifier: Apache-2.0
 * The metrics of fleets. */
#include "features/fleet/api/feature.h"

enum { M_fleet_sites, M_fleet_outdated };

const struct metric fleet_metrics[] = {
	[M_fleet_sites] = {"kedge_fleet_sites", "gauge",
			   "Sites that are online, or offline for two minutes. Only the leader of a hub exports it.",
			   .labels = {"state"}, .after = "kedge_source_drifted_objects"},
	[M_fleet_outdated] = {"kedge_fleet_outdated_sites", "gauge",
			      "Sites whose last report has pending `security` fixes, or a required `reboot`.",
			      .labels = {"reason"}, .after = "kedge_fleet_sites"},
	{0},
};

void fleet_collect(struct api *api, struct buf *out)
{
	const struct metrics_fleet *sites = &fleet_state(api)->fleet_metrics;

	if (!sites->is_hub)
		return;
	metric_put(out, &fleet_metrics[M_fleet_sites], "online", "", sites->online);
	metric_put(out, &fleet_metrics[M_fleet_sites], "offline", "", sites->offline);
	metric_put(out, &fleet_metrics[M_fleet_outdated], "security", "", sites->unpatched);
	metric_put(out, &fleet_metrics[M_fleet_outdated], "reboot", "", sites->awaiting_reboot);
}
