/* SPDX-License-Identifier: Apache-2.0
 * The methods, the metrics and the alerts that derive from the record of interruptions. */
#include "features/incidents/api/incidents.h"

#include "agent/api/objects/observations.h"
#include "features/incidents/incident.h"

#include <stdlib.h>

#define STALL_TOLERATED (60 * USEC_PER_SEC)

static const struct param params_incidents[] = {
	{"vm", PARAM_STRING, .help = "only those that interrupted the VM with this name or UUID"},
	{"since", PARAM_STRING, .help = "only those that lasted until this UTC time or later"},
	{"until", PARAM_STRING, .help = "only those that began before this UTC time"},
	{"planned", PARAM_BOOLEAN, .help = "include stops, restarts and maintenance"},
	{"limit", PARAM_INTEGER, .help = "at most this many; the default is 50, and the maximum 1000"},
	{0},
};

static const struct param params_show[] = {
	{"id", PARAM_INTEGER, "the incident's number", .required = true},
	{0},
};

static const struct param params_annotate[] = {
	{"id", PARAM_INTEGER, "the incident's number", .required = true},
	{"note", PARAM_STRING, "one line that replaces any earlier note", .required = true},
	{"planned", PARAM_BOOLEAN, .help = "whether it counts as planned; the default is no change"},
	{0},
};

static const struct param params_availability[] = {
	{"vm", PARAM_STRING, .help = "a name or UUID; without a month, it has a row for each month"},
	{"month", PARAM_STRING, .help = "YYYY-MM in UTC; the default is the current one"},
	{"target", PARAM_STRING, .help = "a percentage; the default is that of the price list, or 99.9"},
	{0},
};

static const struct method methods[] = {
	{"incident.list", METHOD_READ, VERB_READ, "event", params_incidents, .is_strict = true, .scope = SCOPE_FILTERED,
	 .read = method_incident_list, .route = "GET /v1/incidents", .summary = "List what has interrupted guests",
	 .result = &incident_list_result},
	{"incident.show", METHOD_READ, VERB_READ, "event", params_show, .is_strict = true, .scope = SCOPE_FILTERED,
	 .read = method_incident_show, .summary = "Read the interruptions and the timeline of an incident",
	 .result = &incident_report_result},
	{"incident.annotate", METHOD_DERIVED, VERB_OPERATE, "alert", params_annotate, .is_strict = true,
	 .scope = SCOPE_FILTERED, .change = method_incident_annotate,
	 .summary = "Add a note to an incident, or mark it as planned"},
	{"availability.report", METHOD_READ, VERB_READ, "vm", params_availability, .is_strict = true,
	 .scope = SCOPE_FILTERED, .read = method_availability, .route = "GET /v1/availability",
	 .summary = "Report the availability of VMs by month", .result = &availability_result},
	{0},
};

enum { M_availability, M_downtime, M_interruptions, M_boot, M_state, M_recorded_down, M_recorded_expected };

static const struct metric metrics[] = {
	[M_availability] = {"kedge_vm_month_availability_ratio", "gauge", "The VM's availability in this UTC month.",
			    .labels = {"vm"}, .object_kind = "vm"},
	[M_downtime] = {"kedge_vm_month_downtime_seconds", "gauge", "The VM's unplanned downtime in this UTC month.",
			.labels = {"vm"}, .object_kind = "vm"},
	[M_interruptions] = {"kedge_vm_month_interruptions", "gauge",
			     "The VM's unplanned interruptions in this UTC month.", .labels = {"vm"},
			     .object_kind = "vm"},
	[M_boot] = {"kedge_vm_boot_timestamp_seconds", "gauge", "When the guest last booted, in Unix time.",
		    .labels = {"vm"}, .object_kind = "vm"},
	[M_state] = {"kedge_vm_guest_state", "gauge",
		     "1 for the guest's state: up, booting, not-responding, unknown, down or stopped.",
		     .labels = {"vm", "state"}, .object_kind = "vm"},
	[M_recorded_down] =
		{"kedge_vm_recorded_downtime_seconds", "gauge",
		 "The VM's unplanned downtime since its records began. It falls if an incident is marked as planned.",
		 .labels = {"vm"}, .object_kind = "vm"},
	[M_recorded_expected] = {"kedge_vm_recorded_expected_seconds", "gauge",
				 "The time in which the VM should have been up, since its records began.",
				 .labels = {"vm"}, .object_kind = "vm"},
	{0},
};

enum { BOOT_LOOP, NOT_RESPONDING };

static const struct alert_type alerts[] = {
	[NOT_RESPONDING] = {.code = "vm-not-responding",
			    .severity = ALERT_CRITICAL,
			    .object_kind = "vm",
			    .cause = "The VM runs, but its guest [has not "
				     "responded](../guides/incidents.md#the-state-of-a-guest) since its "
				     "boot, although it has before. Or the guest has waited for a disk for a minute.",
			    .remedy = "look at its screen or at `kedge vm logs NAME`; for a slow boot, add a health "
				      "check with a longer start-period",
			    .resolved = "is no longer unresponsive"},
	[BOOT_LOOP] = {.code = "vm-boot-loop",
		       .severity = ALERT_CRITICAL,
		       .object_kind = "vm",
		       .cause = "The guest has rebooted itself four times in a row, less than five minutes apart.",
		       .remedy = "look at its screen or at `kedge vm logs NAME`; roll back a snapshot if an update "
				 "caused this"},
	[NOT_RESPONDING + 1] = {0},
};

static void collect(struct api *api, struct buf *out)
{
	usec_t now = clock_cluster();
	struct guest_record *all;
	size_t n_vms;
	const struct store_vm *vms = node_vms(api->node, &n_vms);

	for (size_t i = 0; i < n_vms; i++)
		if (!vms[i].is_export)
			metric_put(out, &metrics[M_state], vms[i].spec.name,
				   guest_state_code(observations_judge(api, &vms[i]).state), 1);
	for (size_t i = 0, n = store_guests(api->store, &all); i < n; i++) {
		struct downtime d;

		if (all[i].deleted)
			continue;
		d = store_downtime(api->store, &all[i], month_of(now), now);
		metric_put(out, &metrics[M_availability], all[i].vm, "", availability_of(&d) / 100);
		metric_put(out, &metrics[M_downtime], all[i].vm, "", metric_seconds(d.unplanned));
		metric_put(out, &metrics[M_interruptions], all[i].vm, "", (double)d.interruptions);
		if (all[i].booted)
			metric_put(out, &metrics[M_boot], all[i].vm, "", metric_seconds(all[i].booted));
		d = store_downtime_total(api->store, &all[i], now);
		metric_put(out, &metrics[M_recorded_down], all[i].vm, "", metric_seconds(d.unplanned));
		metric_put(out, &metrics[M_recorded_expected], all[i].vm, "", metric_seconds(d.expected));
	}
	free(all);
}

/* A VM that does not run has an alert of the core, and one that keeps rebooting has its own. */
static void find_of_guest(struct trouble_list *l, const struct guest_record *guest, usec_t now)
{
	const struct store_vm *vm = node_find_vm(l->api->node, guest->vm);
	struct guest_verdict verdict = vm ? observations_judge(l->api, vm) : (struct guest_verdict){0};
	char since[32];

	if (verdict.state != GUEST_NOT_RESPONDING || (verdict.is_stalled && now < verdict.since + STALL_TOLERATED) ||
	    (guest->short_boots >= BOOT_LOOP_BOOTS && guest->last_cause == CAUSE_RESET &&
	     now < guest->booted + BOOT_LOOP_UPTIME))
		return;
	clock_format(verdict.since, since, sizeof since);
	if (verdict.is_stalled)
		text_fit(trouble_add(l, &alerts[NOT_RESPONDING], guest->vm,
				     "vm %s: its guest is frozen or waits for a disk, since %s", guest->vm, since)
				 ->remedy,
			 ALERT_REMEDY_BYTES_MAX, "see the alerts of its node and its volumes, and `kedge incidents`");
	else
		(void)trouble_add(l, &alerts[NOT_RESPONDING], guest->vm,
				  "vm %s: its guest has not responded since its boot at %s", guest->vm, since);
}

static void find_alerts(struct trouble_list *l)
{
	usec_t now = clock_cluster();
	struct guest_record *all;

	for (size_t i = 0, n = store_guests_in_boot_loop(l->api->store, now, &all); i < n; i++)
		(void)trouble_add(l, &alerts[BOOT_LOOP], all[i].vm, "vm %s: its guest keeps rebooting", all[i].vm);
	free(all);
	for (size_t i = 0, n = store_guests_interrupted(l->api->store, &all); i < n && l->quorum; i++)
		find_of_guest(l, &all[i], now);
	free(all);
}

const struct feature incidents_feature[] = {
	{.methods = methods, .alerts = alerts, .metrics = metrics, .collect = collect, .find_alerts = find_alerts}};
