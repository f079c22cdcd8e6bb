/* SPDX-License-Identifier: Apache-2.0
 * The metrics of the audit trail. */
#include "features/audit/api/feature.h"
#include "features/metrics/api/feature.h"
#include "features/metrics/metrics.h"

enum {
	M_node_audit_entries_total,
	M_node_audit_lost_entries_total,
	M_node_refusals_total,
	M_node_failed_logins_total,
	M_node_audit_kept_seconds
};

const struct metric audit_metrics[] = {
	[M_node_audit_entries_total] = {"kedge_node_audit_entries_total", "counter",
					"Entries added to the node's audit trail.", .labels = {"node"},
					.after = "kedge_node_disk_free_bytes"},
	[M_node_audit_lost_entries_total] = {"kedge_node_audit_lost_entries_total", "counter",
					     "Audit entries that were dropped because they could not be written.",
					     .labels = {"node"}},
	[M_node_refusals_total] = {"kedge_node_refusals_total", "counter",
				   "Refused connections, invalid credentials and denied requests.", .labels = {"node"}},
	[M_node_failed_logins_total] = {"kedge_node_failed_logins_total", "counter",
					"Refused logins and bearer tokens.", .labels = {"node"}},
	[M_node_audit_kept_seconds] = {"kedge_node_audit_kept_seconds", "gauge",
				       "How far back the node's audit trail reaches.", .labels = {"node"}},
	{0},
};

void audit_collect(struct api *api, struct buf *out)
{
	struct audit_status s;
	struct store_node node;

	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		if (!metrics_audit_status(metrics_state(api)->metrics, id, &s) || !store_node(api->store, id, &node))
			continue;
		metric_put(out, &audit_metrics[M_node_audit_entries_total], node.name, "", (double)s.entries);
		metric_put(out, &audit_metrics[M_node_audit_lost_entries_total], node.name, "", (double)s.lost);
		metric_put(out, &audit_metrics[M_node_refusals_total], node.name, "", (double)s.refusals);
		metric_put(out, &audit_metrics[M_node_failed_logins_total], node.name, "", (double)s.failed_logins);
		if (s.reach.expected_us)
			metric_put(out, &audit_metrics[M_node_audit_kept_seconds], node.name, "",
				   (double)s.reach.kept_us / USEC_PER_SEC);
	}
}
