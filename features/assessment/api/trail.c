/* SPDX-License-Identifier: Apache-2.0
 * PCI DSS requirement 10, for Kedge's audit trail. */
#include "features/assessment/api/assessment.h"

#include "features/audit/api/audit.h"
#include "features/audit/api/feature.h"
#include "features/audit/kinds/audit_target.h"
#include "features/notification/api/feature.h"
#include "features/notification/kinds/notification.h"

#include <string.h>

#define DAY  (24 * 3600 * USEC_PER_SEC)
#define YEAR (365 * DAY)

static void require_all_nodes(const struct site_facts *site, struct finding *f)
{
	const struct msgpack_object *away = unpack_key(site->trail, "unreachable");

	for (size_t i = 0; i < unpack_count(away); i++) {
		char node[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_at(away, i), "node"), node, sizeof node);
		finding_fail(f, NODE_AWAY_REMEDY, "the trail of node %s could not be read", node);
	}
}

static void check_recording(const struct site_facts *site, struct finding *f)
{
	finding_forbid_alert(f, site, "audit-write-failing");
	require_all_nodes(site, f);
	finding_pass(f,
		     "%zu nodes record each change, login, refusal and read of the trail, with its user, credential, "
		     "source, time and outcome",
		     unpack_count(unpack_key(site->trail, "nodes")));
}

static void check_integrity(const struct site_facts *site, struct finding *f)
{
	const struct msgpack_object *nodes = unpack_key(site->trail, "nodes");
	uint64_t entries = 0, n;
	bool is_intact = false;

	if (!unpack_bool(unpack_key(site->trail, "intact"), &is_intact) || !is_intact)
		finding_fail(f, "run `kedge audit verify`, and investigate what it names",
			     "entries of the trail are changed or missing");
	require_all_nodes(site, f);
	for (size_t i = 0; i < unpack_count(nodes); i++)
		entries += unpack_u64(unpack_key(unpack_at(nodes, i), "entries"), &n) ? n : 0;
	finding_pass(
		f, "the hash chains of %llu entries were verified for this report; only admins and auditors read them",
		(unsigned long long)entries);
}

static void check_forwarding(const struct site_facts *site, struct finding *f)
{
	const size_t n = assessment_visit(site, &audit_target_ops, NULL, f);

	if (n == 0)
		finding_fail(f, "kedge audit-target create central url=tls://HOST:6514",
			     "the site has no audit target");
	finding_forbid_alert(f, site, "audit-forward-failing");
	require_all_nodes(site, f);
	finding_pass(f, "each node's last delivery to %zu syslog servers has succeeded", n);
	for (const struct store_node *node = site->hosts; node < site->hosts + site->n_hosts; node++)
		if (!audit_is_forwarded(site->api, node->node))
			finding_leave_open(f, "node %s has not confirmed its last delivery: repeat the assessment",
					   node->name);
}

static void check_retention(const struct site_facts *site, struct finding *f)
{
	const usec_t required = audit_required_retention(site->api);

	if (required < YEAR)
		finding_fail(f,
			     required ? "kedge audit-policy set default retention=365d"
				      : "kedge apply -f /usr/share/kedge/policies/pci-dss.yaml",
			     "no audit policy requires a retention of 365 days");
	for (const struct store_node *node = site->hosts; node < site->hosts + site->n_hosts; node++) {
		struct audit_reach reach;

		if (!audit_reach_of(site->api, node->node, &reach))
			finding_fail(f, NODE_AWAY_REMEDY, "node %s has not reported on its trail", node->name);
		else if (reach.expected_us < YEAR || (reach.has_expired && reach.kept_us < YEAR))
			finding_fail(
				f, "kedge audit-policy set default size=SIZE",
				"node %s keeps its entries for only %llu days", node->name,
				(unsigned long long)((reach.expected_us < YEAR ? reach.expected_us : reach.kept_us) /
						     DAY));
	}
	finding_pass(f, "no entry of the last year has expired, and each node has room for a year at its recent rate");
}

static void check_clocks(const struct site_facts *site, struct finding *f)
{
	finding_forbid_alert(f, site, "node-clock-wrong");
	finding_forbid_alert(f, site, "node-clock-unsynchronized");
	finding_pass(f, "every node's clock is synchronized with a time server");
	for (const struct store_node *node = site->hosts; node < site->hosts + site->n_hosts; node++) {
		struct node_peer_status s;

		node_peer_status(site->api->node, node->node, &s);
		if (!s.lease || s.info.clock_sync != CLOCK_SYNC_YES)
			finding_leave_open(f, "node %s does not report a synchronized clock: see `timedatectl` there",
					   node->name);
	}
}

/* A receiver that was never sent an alert has raised none, so the hosts' probes decide. */
static void find_receiver(const struct site_facts *site, const void *spec, struct finding *f)
{
	const struct notification_spec *receiver = spec;
	struct rehearsal probe;

	if (!receiver->url[0] || strcmp(receiver->severity, "critical") == 0)
		return;
	probe = notification_best_probe(site->api, receiver);
	if (probe.result == REHEARSAL_FAILED)
		finding_fail(f, "repair the receiver, and run `kedge rehearsal run`", "notification %s: a node %s",
			     receiver->name, probe.cause);
	else if (probe.result == REHEARSAL_PASSED && !probe.cause[0])
		finding_pass(f, "failures of the trail, its forwarding and the keys are alerts, which go to %s",
			     receiver->name);
	else if (f->result != FINDING_PASSED)
		finding_leave_open(f, "alerts go to %s, which no probe has confirmed: run `kedge notify test %s`",
				   receiver->name, receiver->name);
}

static void check_alerting(const struct site_facts *site, struct finding *f)
{
	(void)assessment_visit(site, &notification_ops, find_receiver, f);
	if (!f->evidence[0])
		finding_fail(f, "kedge notification create NAME url=URL", "the site has no receiver for warnings");
	finding_forbid_alert(f, site, "notification-failing");
}

const struct requirement trail_requirements[] = {
	{"log-procedures", "10.1", "Procedures for logging are documented and known",
	 .advice = "see your own documents"},
	{"recording", "10.2.1.2-10.2.1.7, 10.2.2", "Administrative actions and failed attempts are recorded",
	 .check = check_recording},
	{"guest-logs", "10.2.1.1", "Access to cardholder data is recorded",
	 .advice =
		 "Kedge records consoles, exports and restores; see the logs of the guests and of the nodes' systems"},
	{"integrity", "10.3.1, 10.3.2, 10.3.4", "The trail is protected, and changes are detected",
	 .check = check_integrity},
	{"forwarding", "10.3.3", "The trail is copied to a central server", .check = check_forwarding},
	{"reviews", "10.4", "Logs are reviewed daily", .advice = "see the reviews at your central log server"},
	{"retention", "10.5.1", "The trail is kept for 12 months", .check = check_retention},
	{"clocks", "10.6", "Clocks are synchronized", .check = check_clocks},
	{"alerting", "10.7.1, 10.7.2", "Failures of security controls are reported", .check = check_alerting},
	{"response", "10.7.3", "Such failures get a response", .advice = "compare `kedge events` with your records"},
	{0},
};
