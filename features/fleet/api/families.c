/* SPDX-License-Identifier: Apache-2.0
 * The metrics of fleets. */
#include "features/fleet/api/feature.h"
#include "features/fleet/api/fleet.h"

enum { M_fleet_sites, M_fleet_outdated, M_fleet_availability, M_fleet_incidents, M_fleet_at_risk, M_fleet_problems };

const struct metric fleet_metrics[] = {
	[M_fleet_sites] = {"kedge_fleet_sites", "gauge",
			   "Sites that are online, or offline for two minutes. Only the leader of a hub exports it.",
			   .labels = {"state"}, .after = "kedge_source_drifted_objects"},
	[M_fleet_outdated] = {"kedge_fleet_outdated_sites", "gauge",
			      "Sites whose last report has pending `security` fixes, a required `reboot` or `drift`, "
			      "that have an open `revocation`, or whose security fixes are `unknown`.",
			      .labels = {"reason"}, .after = "kedge_fleet_sites"},
	[M_fleet_availability] =
		{"kedge_fleet_site_availability_ratio", "gauge",
		 "The lowest availability of a VM at an online site, in the `current` or `previous` month.",
		 .labels = {"site", "month"}, .after = "kedge_fleet_outdated_sites"},
	[M_fleet_incidents] = {"kedge_fleet_site_incidents", "gauge",
			       "Unplanned incidents at an online site, in the `current` or `previous` month.",
			       .labels = {"site", "month"}, .after = "kedge_fleet_site_availability_ratio"},
	[M_fleet_at_risk] = {"kedge_fleet_at_risk_sites", "gauge",
			     "Sites that would not survive the failure of a node, by their last reports.",
			     .after = "kedge_fleet_site_incidents"},
	[M_fleet_problems] = {"kedge_fleet_problem_sites", "gauge",
			      "Sites that have this [problem](fleet.md#problems), such as failing `backups`.",
			      .labels = {"problem"}, .after = "kedge_fleet_at_risk_sites"},
	{0},
};

static void collect_figures(const struct buf *list, struct buf *out)
{
	struct fleet_figure f;
	size_t used = 0;

	for (size_t at = 0; at < list->len; at += used) {
		const char *month;

		if (message_decode(&fleet_figure_type, list->data + at, list->len - at, &f, &used) < 0 ||
		    !name_is_valid(f.site))
			return;
		month = f.is_previous ? "previous" : "current";
		metric_put(out, &fleet_metrics[M_fleet_availability], f.site, month, (double)f.lowest_ppm / FLEET_PPM);
		metric_put(out, &fleet_metrics[M_fleet_incidents], f.site, month, f.incidents);
	}
}

void fleet_collect(struct api *api, struct buf *out)
{
	const struct fleet *f = fleet_state(api)->fleet;
	const struct fleet_summary *sites = f ? &f->hub.summary : nullptr;
	char name[NAME_BYTES_MAX];

	if (!f || !f->hub.process.is_running)
		return;
	metric_put(out, &fleet_metrics[M_fleet_sites], "online", "", sites->online);
	metric_put(out, &fleet_metrics[M_fleet_sites], "offline", "", sites->offline);
	metric_put(out, &fleet_metrics[M_fleet_outdated], "security", "", sites->unpatched);
	metric_put(out, &fleet_metrics[M_fleet_outdated], "reboot", "", sites->awaiting_reboot);
	metric_put(out, &fleet_metrics[M_fleet_outdated], "drift", "", sites->drifted);
	metric_put(out, &fleet_metrics[M_fleet_outdated], "revocation", "", sites->unrevoked);
	metric_put(out, &fleet_metrics[M_fleet_outdated], "unknown", "", sites->unchecked);
	metric_put(out, &fleet_metrics[M_fleet_at_risk], "", "", sites->at_risk);
	for (unsigned type = 0; type < FLEET_TROUBLE_TYPES; type++)
		metric_put(out, &fleet_metrics[M_fleet_problems], fleet_problem_name(type, name), "",
			   sites->problems[type]);
	collect_figures(&f->hub.figures, out);
}
