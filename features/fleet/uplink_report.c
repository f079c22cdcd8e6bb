/* SPDX-License-Identifier: Apache-2.0
 * Summarizes a site for its hub, with the rights of a viewer. Only a changed report is sent. */
#include "features/fleet/uplink.h"
#include "features/backup/kinds/backup_policy.h"
#include "features/backup/spec.h"
#include "features/scans/protocol.h"
#include "base/shorten.h"

#include <stdio.h>
#include <string.h>

const struct msgpack_object *uplink_read(struct uplink *u, const char *method, const char *kind,
					 struct uplink_answer *ret)
{
	struct buf params = {0};
	struct pack p = {.out = &params};

	pack_map(&p);
	if (kind)
		pack_kv_str(&p, "kind", kind);
	return uplink_call(u, "report", NET_ROLE_VIEWER, method, &p, ret);
}

static uint32_t number(const struct msgpack_object *map, const char *key)
{
	uint64_t value = 0;

	(void)unpack_u64(unpack_key(map, key), &value);
	return (uint32_t)value;
}

static void add_nodes(const struct msgpack_object *nodes, struct fleet_report *r)
{
	r->nodes = (uint32_t)unpack_count(nodes);
	for (size_t i = 0; i < r->nodes; i++) {
		size_t first = 0, n = strlen(r->versions);
		char version[NAME_BYTES_MAX] = "";

		r->nodes_up += uplink_says(unpack_at(nodes, i), "state", "up");
		r->nodes_asleep += uplink_says(unpack_at(nodes, i), "state", "asleep");
		(void)unpack_str(unpack_key(unpack_at(nodes, i), "agent_version"), version, sizeof version);
		while (first < i && !uplink_says(unpack_at(nodes, first), "agent_version", version))
			first++;
		if (first == i && version[0])
			(void)snprintf(r->versions + n, sizeof r->versions - n, "%s%s", n ? "," : "", version);
	}
}

/* @codes has a space on both sides of each. */
static bool has_code(const struct msgpack_object *alert, const char *codes)
{
	char code[NAME_BYTES_MAX] = "", word[NAME_BYTES_MAX + 2];

	(void)unpack_str(unpack_key(alert, "code"), code, sizeof code);
	(void)snprintf(word, sizeof word, " %s ", code);
	return strstr(codes, word) != nullptr;
}

static void add_alerts(const struct msgpack_object *alerts, struct fleet_report *r)
{
	for (size_t i = 0; i < unpack_count(alerts); i++) {
		const struct msgpack_object *alert = unpack_at(alerts, i);
		bool is_critical = uplink_says(alert, "severity", "critical");
		char text[PATH_BYTES_MAX];

		if ((i == 0 || (is_critical && r->critical == 0)) &&
		    unpack_str(unpack_key(alert, "text"), text, sizeof text))
			text_shorten(r->alert, sizeof r->alert, text);
		r->critical += is_critical;
		r->warnings += !is_critical;
		r->backup_alerts +=
			has_code(alert, " backup-overdue backup-damaged backup-at-risk backup-target-failing"
					" backup-target-erasing backup-policy-unmatched backup-unusual ") ||
			(r->has_backups && has_code(alert, " backup-uncovered "));
		r->has_failed_update |= has_code(alert, " host-update-failed ");
		r->has_overdue_update |=
			has_code(alert, " update-overdue security-updates-overdue vulnerabilities-old-image ");
	}
}

static void add_updates(const struct msgpack_object *nodes, struct fleet_report *r)
{
	r->knows_updates = r->knows_security = unpack_count(nodes) > 0;
	for (size_t i = 0; i < unpack_count(nodes); i++) {
		const struct msgpack_object *node = unpack_at(nodes, i);
		uint32_t updates = number(node, "pending"), security = number(node, "security");
		char available[NAME_BYTES_MAX];
		bool needs_reboot = false;

		if (unpack_str(unpack_key(node, "available"), available, sizeof available))
			updates += !uplink_says(node, "version", available);
		else
			r->knows_updates = false;
		r->knows_security &= unpack_u64(unpack_key(node, "security"), &(uint64_t){0});
		r->updates = updates > r->updates ? updates : r->updates;
		r->security = security > r->security ? security : r->security;
		r->reboots += unpack_bool(unpack_key(node, "needs_reboot"), &needs_reboot) && needs_reboot;
	}
}

static void add_failover(const struct uplink *u, const struct msgpack_object *status, struct fleet_report *r)
{
	char text[PATH_BYTES_MAX];
	bool survives = true;

	r->cluster_level = number(status, "level");
	(void)unpack_bool(unpack_key(status, "survives_node_failure"), &survives);
	if (!survives && unpack_str(unpack_key(status, "may_fail"), text, sizeof text))
		text_shorten(r->risk, sizeof r->risk, text);
	r->is_unverified = uplink_says(status, "failover", "unverified");
	r->wants_witness = u->link.witness && r->nodes == 2;
	for (size_t i = 0; i < r->nodes; i++)
		r->wants_witness &= !uplink_says(unpack_at(unpack_key(status, "nodes"), i), "role", "witness");
}

bool uplink_find_rebuild(struct uplink *u)
{
	struct uplink_answer answer;
	const struct msgpack_object *jobs = unpack_key(uplink_read(u, "job.list", nullptr, &answer), "jobs"), *job;
	char created[NAME_BYTES_MAX], latest[NAME_BYTES_MAX] = "";

	u->rebuild = REBUILD_NONE;
	for (size_t i = 0; (job = unpack_at(jobs, i)); i++) {
		if (!uplink_says(job, "kind", BACKUP_JOB_REBUILD) ||
		    !unpack_str(unpack_key(job, "created"), created, sizeof created) || strcmp(created, latest) < 0)
			continue;
		memcpy(latest, created, sizeof latest);
		if (uplink_says(job, "state", "pending") || uplink_says(job, "state", "running"))
			u->rebuild = REBUILD_ACTIVE;
		else
			u->rebuild = uplink_says(job, "state", "succeeded") ? REBUILD_DONE : REBUILD_FAILED;
	}
	uplink_answer_free(&answer);
	return !call_is_transient(answer.error.code);
}

void uplink_find_release(struct uplink *u, bool wants_highest, char ret[FLEET_VERSION_BYTES])
{
	struct uplink_answer answer;
	const struct msgpack_object *nodes = unpack_key(uplink_read(u, "site.versions", nullptr, &answer), "nodes");

	ret[0] = '\0';
	for (size_t i = 0; i < unpack_count(nodes); i++) {
		char version[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_key(unpack_at(nodes, i), "version"), version, sizeof version);
		version[strcspn(version, "-")] = '\0';
		if (version[0] && (!ret[0] || (strverscmp(version, ret) > 0) == wants_highest))
			text_fit(ret, FLEET_VERSION_BYTES, version);
	}
	uplink_answer_free(&answer);
}

void uplink_report(struct uplink *u, const struct msgpack_object *status)
{
	const struct msgpack_object *vms = unpack_key(status, "vms"), *result;
	struct fleet_report r = {.level = CLUSTER_LEVEL};
	struct uplink_answer answer;
	struct buf packed = {0};

	if (!u->hub.is_open)
		return;
	memcpy(r.role, u->link.role, sizeof r.role);
	r.delegates_identity = u->link.delegate_identity;
	r.delegates_secrets = u->link.delegate_secrets;
	r.has_data = unpack_count(vms) > 0 || u->rebuild == REBUILD_DONE;
	r.addresses = fleet_addresses_sum(u->credential.told);
	result = uplink_read(u, "resource.list", backup_policy_kind.name, &answer);
	r.has_backups = unpack_count(unpack_key(result, "resources")) > 0;
	uplink_answer_free(&answer);
	/* After the policies and the VMs, because a rebuild that has just begun may have restored some. */
	r.is_rebuilding = !uplink_find_rebuild(u) || u->rebuild == REBUILD_ACTIVE || u->rebuild == REBUILD_FAILED;
	add_nodes(unpack_key(status, "nodes"), &r);
	add_alerts(unpack_key(status, "alerts"), &r);
	add_failover(u, status, &r);
	for (size_t i = 0; i < unpack_count(vms); i++) {
		r.vms += uplink_says(unpack_at(vms, i), "want", "running");
		r.vms_running += uplink_says(unpack_at(vms, i), "state", "running");
		r.vms_not_up += uplink_says(unpack_at(vms, i), "guest", "booting") ||
				uplink_says(unpack_at(vms, i), "guest", "not-responding");
	}
	result = uplink_read(u, "compliance.summary", NULL, &answer);
	r.policies = number(result, "policies");
	r.violations = number(result, "violations");
	r.exempted = number(result, "exempted");
	uplink_answer_free(&answer);
	add_updates(unpack_key(uplink_read(u, "site.versions", NULL, &answer), "nodes"), &r);
	uplink_answer_free(&answer);
	result = uplink_read(u, "resource.list", SCAN_KIND, &answer);
	result = unpack_key(unpack_at(unpack_key(result, "resources"), 0), "status");
	r.clean = number(result, "clean");
	r.vulnerable = number(result, "vulnerable");
	r.unknown = number(result, "unknown");
	uplink_answer_free(&answer);
	uplink_update_months(u);
	memcpy(r.months, u->availability.months, sizeof r.months);
	message_encode(&fleet_report_type, &r, &packed);
	if (packed.len != u->reported.len || memcmp(packed.data, u->reported.data, packed.len) != 0)
		uplink_send(u, &fleet_report_type, &r);
	buf_free(&u->reported);
	u->reported = packed;
}
