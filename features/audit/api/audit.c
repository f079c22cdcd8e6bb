/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of the audit trail. */
#include "features/audit/api/audit.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/alerts/troubles.h"
#include "base/features.h"
#include "features/audit/api/feature.h"
#include "features/audit/kinds/audit_target.h"
#include "features/audit/audit.h"
#include "features/metrics/api/feature.h"

#define FAILED_LOGINS_ALERT 10

const struct param params_audit_list[] = {
	{"node", PARAM_STRING, .help = "only entries that this node recorded"},
	{"user", PARAM_STRING, .help = "only this user"},
	{"source", PARAM_STRING, .help = "only this client address"},
	{"action", PARAM_STRING, .help = "only actions that begin with this"},
	{"object", PARAM_STRING, .help = "only objects that contain this"},
	{"outcome", PARAM_STRING, .help = "only this outcome: ok, or an error symbol such as denied"},
	{"credential", PARAM_STRING, .help = "only this credential, such as user-token/ID"},
	{"search", PARAM_STRING, .help = "only entries that contain all these words, in any field and any case",
	 .level = FEATURE_SERVER_RULES},
	{"since", PARAM_STRING, .help = "only entries from this UTC time on"},
	{"before", PARAM_STRING, .help = "only entries before this UTC time, or the 'next' of the previous page"},
	{"limit", PARAM_INTEGER, .help = "the number of newest entries; 50 by default, at most 1000"},
	{0},
};

void method_audit_list(struct api *api, struct request *r)
{
	audit_list(audit_state(api)->audit, r, r->params);
}

void method_audit_verify(struct api *api, struct request *r)
{
	audit_verify(audit_state(api)->audit, r);
}

void method_audit_search(struct api *api, struct request *r)
{
	audit_serve_search(audit_state(api)->audit, r, r->params);
}

void method_audit_check(struct api *api, struct request *r)
{
	audit_serve_check(audit_state(api)->audit, r, r->params);
}

void method_audit_copy(struct api *api, struct request *r)
{
	audit_serve_copy(audit_state(api)->audit, r, r->from, r->params);
}

bool audit_reach_of(struct api *api, node_id_t node, struct audit_reach *ret)
{
	struct audit_status status;

	if (!metrics_audit_status(metrics_state(api)->metrics, node, &status) || status.reach.expected_us == 0)
		return false;
	*ret = status.reach;
	return true;
}

bool audit_is_forwarded(struct api *api, node_id_t node)
{
	char names[AUDIT_TARGETS_MAX][NAME_BYTES_MAX];
	const size_t n = store_resource_names(api->store, AUDIT_TARGET_KIND, "", names, AUDIT_TARGETS_MAX);
	struct audit_status status;
	struct store_resource row;

	if (!metrics_audit_status(metrics_state(api)->metrics, node, &status))
		return false;
	for (size_t i = 0; i < n; i++)
		if (store_resource(api->store, AUDIT_TARGET_KIND, names[i], &row) &&
		    row.revision > status.forwarded_revision)
			return false;
	return true;
}

static void find_short_trails(struct trouble_list *l)
{
	const usec_t required = audit_required_retention(l->api), day = 86400 * USEC_PER_SEC;
	struct audit_reach reach;
	struct store_node node;

	for (node_id_t id = 1; required && id <= NODES_MAX; id++)
		if (audit_reach_of(l->api, id, &reach) && reach.expected_us < required &&
		    store_node(l->api->store, id, &node))
			(void)trouble_add(l, &audit_alerts[ALERT_AUDIT_RETENTION_SHORT], node.name,
					  "node %s: the audit trail %s about %llu of the required %llu days", node.name,
					  reach.has_expired && reach.kept_us < required ? "keeps only"
											: "will keep only",
					  (unsigned long long)(reach.expected_us / day),
					  (unsigned long long)((required + day - 1) / day));
}

void audit_find_alerts(struct trouble_list *l)
{
	struct audit_status status, worst = {0};
	uint64_t failed_logins = 0;

	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		struct store_node node;

		if (!metrics_audit_status(metrics_state(l->api)->metrics, id, &status))
			continue;
		failed_logins += status.recent_failed_logins;
		if (status.recent_failed_logins > worst.recent_failed_logins)
			worst = status;
		if ((!status.write_problem[0] && !status.forward_problem[0]) || !store_node(l->api->store, id, &node))
			continue;
		if (status.write_problem[0])
			(void)trouble_add(l, &audit_alerts[ALERT_AUDIT_WRITE_FAILING], node.name,
					  "node %s: cannot write the audit trail: %s", node.name, status.write_problem);
		if (status.forward_problem[0])
			(void)trouble_add(l, &audit_alerts[ALERT_AUDIT_FORWARD_FAILING], node.name,
					  "node %s: cannot forward the audit trail to %s", node.name,
					  status.forward_problem);
	}
	find_short_trails(l);
	if (failed_logins >= FAILED_LOGINS_ALERT)
		(void)trouble_add(l, &audit_alerts[ALERT_LOGIN_FAILURES], "",
				  "%llu failed logins within %d minutes, such as from %s",
				  (unsigned long long)failed_logins, AUDIT_LOGIN_WINDOW_MINUTES,
				  worst.failed_login_source);
}
