/* SPDX-License-Identifier: Apache-2.0
 * The tables of fleet.status, and of the status of a rollout. */
#include "features/fleet/results.h"

#include "features/fleet/hub.h"

/* ---- a site's report ---- */

static void put_lowest(const void *row, struct result_out *out)
{
	result_put_double(out, 100.0 * ((const struct fleet_month *)row)->lowest_ppm / FLEET_PPM);
}

#define S struct fleet_month
static const struct result_key month_keys[] = {
	{"month", RESULT_STRING, FROM(month), .help = "YYYY-MM"},
	{"lowest", RESULT_NUMBER, .put = put_lowest, .help = "the lowest availability of a VM, in percent"},
	{"vm", RESULT_STRING | OR_NULL, FROM(vm), .help = "the VM that has it"},
	{"vms", RESULT_INTEGER, FROM(vms)},
	{"missed", RESULT_INTEGER, FROM(missed), .help = "the VMs below the site's target"},
	{"interruptions", RESULT_INTEGER, FROM(interruptions)},
	{"incidents", RESULT_INTEGER, FROM(incidents)},
	{0},
};
#undef S
static const struct result month_result = {"FleetMonth", month_keys};

static void put_months(const void *row, struct result_out *out)
{
	const struct fleet_month *months = ((const struct fleet_report_row *)row)->report->months;

	for (const struct fleet_month *m = months; m < months + FLEET_MONTHS; m++)
		if (fleet_month_is_known(m))
			result_put_row(out, m);
}

#define S struct fleet_report_row
static const struct result_key updates_keys[] = {
	{"pending", RESULT_INTEGER, VIA(report, updates), KNOWN(knows_updates), .help = "the most that a node has"},
	{"security", RESULT_INTEGER, VIA(report, security), KNOWN(knows_security), .help = "the most that a node has"},
	{"reboots", RESULT_INTEGER, VIA(report, reboots), .help = "the nodes that need one"},
	{0},
};
static const struct result updates_result = {"FleetUpdates", updates_keys};

static const struct result_key scan_keys[] = {
	{"clean", RESULT_INTEGER, VIA(report, clean)},
	{"vulnerable", RESULT_INTEGER, VIA(report, vulnerable)},
	{"unknown", RESULT_INTEGER, VIA(report, unknown)},
	{0},
};
static const struct result scan_result = {"FleetScan", scan_keys};

static const struct result_key compliance_keys[] = {
	{"policies", RESULT_INTEGER, VIA(report, policies)},
	{"violations", RESULT_INTEGER, VIA(report, violations)},
	{"exempted", RESULT_INTEGER, VIA(report, exempted)},
	{0},
};
static const struct result compliance_result = {"FleetCompliance", compliance_keys};

static const struct result_key report_keys[] = {
	{"role", RESULT_STRING, VIA(report, role), .help = "that the site has granted to the hub"},
	{"delegate_identity", RESULT_BOOLEAN, VIA(report, delegates_identity)},
	{"delegate_secrets", RESULT_BOOLEAN, VIA(report, delegates_secrets)},
	{"versions", RESULT_STRING, VIA(report, versions), .help = "of its nodes, separated by commas"},
	{"nodes", RESULT_INTEGER, VIA(report, nodes)},
	{"nodes_up", RESULT_INTEGER, VIA(report, nodes_up)},
	{"nodes_asleep", RESULT_INTEGER, VIA(report, nodes_asleep)},
	{"vms", RESULT_INTEGER, VIA(report, vms), .help = "those that should run"},
	{"vms_running", RESULT_INTEGER, VIA(report, vms_running)},
	{"vms_not_up", RESULT_INTEGER, VIA(report, vms_not_up),
	 .help = "those whose guest is booting or not responding"},
	{"alerts", RESULT_INTEGER, FROM(alerts)},
	{"alert", RESULT_STRING | OR_NULL, FROM(alert), .help = "the most severe one"},
	{"backups", RESULT_STRING, FROM(backups), .values = "ok|failing|none"},
	{"failover", RESULT_STRING | OR_NULL, FROM(failover), .values = "ok|unverified|at-risk"},
	{"risk", RESULT_STRING | OR_NULL, VIA(report, risk), .help = "why it would not survive the failure of a node"},
	{"level", RESULT_INTEGER, VIA(report, cluster_level)},
	{"witnesses", RESULT_INTEGER, VIA(report, witnesses), WHEN(is_witness_host), .help = "of a witness host"},
	{"updates", RESULT_OBJECT, .of = &updates_result},
	{"scan", RESULT_OBJECT, KNOWN(has_scan), .of = &scan_result},
	{"availability", RESULT_OBJECT | AS_LIST, .put = put_months, .of = &month_result},
	{"compliance", RESULT_OBJECT, KNOWN(has_policies), .of = &compliance_result},
	{0},
};
static const struct result report_result = {"FleetReport", report_keys};
#undef S

/* ---- fleet.status ---- */

#define S struct fleet_outcome_row
static const struct result_key outcome_keys[] = {
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "ROLLOUT")},
	{"state", RESULT_STRING, FROM(state), .values = "pending|soaking|passed|refused|alerted|unknown",
	 COLUMN(2, "STATE")},
	{"reason", RESULT_STRING | OR_NULL, FROM(reason), COLUMN(3, "REASON", COLUMN_OWN)},
	{"previous", RESULT_STRING | OR_ABSENT, FROM(previous), .help = "the state of the previous version"},
	{"drift", RESULT_STRING | OR_ABSENT, FROM(drift)},
	{0},
};
#undef S
static const struct result outcome_result = {"FleetOutcome", outcome_keys};

static void put_labels(const void *row, struct result_out *out)
{
	const struct fleet_site_row *site = row;
	struct pack *p = result_put_value(out);

	pack_map(p);
	for (size_t i = 0; i < site->n_labels; i++)
		pack_kv_str(p, site->labels[i].name, site->labels[i].text);
	pack_end(p);
}

static void put_problems(const void *row, struct result_out *out)
{
	char name[NAME_BYTES_MAX];

	for (unsigned type = 0; type < FLEET_TROUBLE_TYPES; type++)
		if (((const struct fleet_site_row *)row)->problems >> type & 1)
			result_put_text(out, fleet_problem_name(type, name));
}

#define S struct fleet_site_row
static const struct result_key fleet_site_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"ring", RESULT_INTEGER, FROM(ring)},
	{"health", RESULT_STRING, FROM(health), .values = "ok|warning|critical|offline|unenrolled"},
	{"seen", RESULT_TIME | OR_NULL, FROM(seen)},
	{"labels", RESULT_MAP, .put = put_labels},
	{"report", RESULT_OBJECT, FROM(report), KNOWN(seen), .of = &report_result},
	{"rollouts", RESULT_OBJECT | AS_LIST, EACH(rollouts, n_rollouts), .of = &outcome_result},
	{"problems", RESULT_STRING | AS_LIST | MAY_LACK, .put = put_problems, .values = FLEET_PROBLEMS},
	{0},
};
#undef S
const struct result fleet_site_result = {"FleetSiteOverview", fleet_site_keys};

#define S struct fleet_rollout_row
static const struct result_key rollout_keys[] = {
	{"name", RESULT_STRING, VIA(spec, name), COLUMN(1, "ROLLOUT")},
	{"revision", RESULT_INTEGER, FROM(revision)},
	{"state", RESULT_STRING, FROM(state), .values = "running|paused|stopped|complete", COLUMN(2, "STATE")},
	{"ring", RESULT_INTEGER | OR_NULL, FROM(ring), COLUMN(3, "RING")},
	{"revert", RESULT_BOOLEAN, VIA(spec, revert)},
	{"next_window", RESULT_TIME | OR_NULL, FROM(next_window)},
	{"sites", RESULT_INTEGER, FROM(sites)},
	{"passed", RESULT_INTEGER, FROM(passed), COLUMN(4, "PASSED", COLUMN_OWN)},
	{"failed", RESULT_INTEGER, FROM(failed)},
	{"awaits_approval", RESULT_BOOLEAN, VIA(status, awaits_approval)},
	{"blocked", RESULT_BOOLEAN, VIA(status, is_blocked)},
	{"reason", RESULT_STRING | OR_NULL, FROM(reason), COLUMN(5, "REASON")},
	{"next_run", RESULT_TIME | OR_ABSENT, FROM(next_run), .help = "of the schedule in its documents"},
	{0},
};
#undef S
static const struct result rollout_result = {"FleetRolloutOverview", rollout_keys};

#define S struct fleet_page
static const struct result_key fleet_page_keys[] = {
	{"sites", RESULT_OBJECT | AS_STREAM, .of = &fleet_site_result, .help = "one page, by name"},
	{"next", RESULT_STRING | OR_NULL, FROM(next), .help = "the parameter `after` for the next page"},
	{"rollouts", RESULT_OBJECT | AS_LIST, EACH(rollouts, n_rollouts), .of = &rollout_result},
	{0},
};
#undef S
const struct result fleet_page_result = {"FleetOverview", fleet_page_keys};

/* ---- the status of a rollout, which is stored: features/fleet/hub_versions.c reads it back ---- */

#define INTERNAL .help = "internal"
#define S        struct fleet_saved_row
static const struct result_key fleet_saved_keys[] = {
	{"rebuilt", RESULT_STRING | OR_ABSENT, FROM(rebuilt), .help = "its state before the hub was rebuilt"},
	{"state", RESULT_STRING | OR_ABSENT, FROM(state), .values = "running|stopped|complete"},
	{"ring", RESULT_INTEGER | OR_ABSENT, FROM(ring)},
	{"reason", RESULT_STRING, FROM(reason), WHEN(state), KNOWN(has_reason), .help = "why it is stopped or blocked"},
	{"awaits_approval", RESULT_BOOLEAN | OR_ABSENT, VIA(status, awaits_approval)},
	{"blocked", RESULT_BOOLEAN | OR_ABSENT, VIA(status, is_blocked)},
	{"tolerate", RESULT_INTEGER | OR_ABSENT, VIA(status, tolerate), INTERNAL},
	{"proven_revision", RESULT_INTEGER | OR_ABSENT, VIA(status, proven_revision), INTERNAL},
	{"lacks_values", RESULT_BOOLEAN | OR_ABSENT, VIA(status, lacks_values)},
	{"lacks_sites", RESULT_BOOLEAN | OR_ABSENT, VIA(status, lacks_sites)},
	{"has_rival", RESULT_BOOLEAN | OR_ABSENT, VIA(status, has_rival)},
	{"site", RESULT_STRING | OR_ABSENT, FROM(site), .help = "the site that has stopped it"},
	{"site_digest", RESULT_UINT64, VIA(status, culprit_digest), WHEN(site), INTERNAL},
	{"version", RESULT_UINT64, FROM(version), WHEN(state), INTERNAL},
	{"revision", RESULT_INTEGER, FROM(revision), WHEN(state), .help = "of the spec that it describes"},
	{"proven", RESULT_UINT64, FROM(proven), INTERNAL},
	{"id", RESULT_UINT64 | OR_ABSENT, FROM(id), INTERNAL},
	{"epoch", RESULT_UINT64 | OR_ABSENT, FROM(epoch), INTERNAL},
	{"runs", RESULT_INTEGER | OR_ABSENT, VIA(status, runs.count), INTERNAL},
	{"proven_runs", RESULT_INTEGER | OR_ABSENT, VIA(status, runs.proven), INTERNAL},
	{"schedule", RESULT_UINT64 | OR_ABSENT, VIA(status, runs.schedule), INTERNAL},
	{"due", RESULT_UINT64 | OR_ABSENT, VIA(status, runs.due), INTERNAL},
	{"run_ring", RESULT_INTEGER | OR_ABSENT, VIA(status, runs.ring), INTERNAL},
	{"run_version", RESULT_STRING | OR_ABSENT, VIA(status, runs.version),
	 .help = "the release that the first ring has passed with, and the others install"},
	{"proven_version", RESULT_STRING | OR_ABSENT, VIA(status, runs.proven_version), INTERNAL},
	{"digests", RESULT_UINT64 | AS_LIST, EACH_BEHIND(digests, n_digests), WHEN(state), INTERNAL},
	{0},
};
#undef S
const struct result fleet_saved_result = {"FleetRolloutStatus", fleet_saved_keys};

void fleet_read_lasting(const struct msgpack_object *status, struct rollout_status *ret)
{
	(void)unpack_u64(unpack_key(status, "id"), &ret->id);
	(void)unpack_u64(unpack_key(status, "epoch"), &ret->epoch);
	(void)unpack_u64(unpack_key(status, "proven"), &ret->proven);
	(void)unpack_u64(unpack_key(status, "proven_revision"), &ret->proven_revision);
	(void)unpack_u64(unpack_key(status, "runs"), &ret->runs.count);
	(void)unpack_u64(unpack_key(status, "proven_runs"), &ret->runs.proven);
	(void)unpack_u64(unpack_key(status, "schedule"), &ret->runs.schedule);
	(void)unpack_u64(unpack_key(status, "due"), &ret->runs.due);
	(void)unpack_str(unpack_key(status, "proven_version"), ret->runs.proven_version,
			 sizeof ret->runs.proven_version);
}

/* The epoch exceeds the revision in the backup by FLEET_EPOCH_GAP, so any revision in between was lost with the hub.
 * A run that was due meanwhile is left out. */
void fleet_restore_status(const struct msgpack_object *old, struct buf *ret)
{
	char state[NAME_BYTES_MAX] = "running";
	struct rollout_status s = {0};

	fleet_read_lasting(old, &s);
	(void)unpack_str(unpack_key(old, unpack_key(old, "rebuilt") ? "rebuilt" : "state"), state, sizeof state);
	if (unpack_u64(unpack_key(old, "revision"), &s.revision))
		s.epoch += s.revision + FLEET_EPOCH_GAP;
	if (!s.id)
		s.proven_revision = 0;
	s.runs.schedule = s.runs.due = 0;
	result_encode(&fleet_saved_result,
		      &(struct fleet_saved_row){
			      .status = &s, .rebuilt = state, .proven = s.proven, .id = s.id, .epoch = s.epoch},
		      ret);
}
