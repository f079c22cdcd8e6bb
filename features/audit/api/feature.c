/* SPDX-License-Identifier: Apache-2.0
 * Registers the audit trail with kedged. */
#include "features/audit/api/feature.h"
#include "features/audit/api/audit.h"
#include "features/audit/audit.h"
#include "features/metrics/api/feature.h"

static const struct kind_ops *const kinds[] = {&audit_target_ops, &audit_policy_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"audit.list", METHOD_LOCAL, VERB_READ, "audit", params_audit_list, .is_strict = true,
	 .local = method_audit_list, .result = &audit_list_result,
	 .after = "node.add", .route = "GET /v1/audit", .summary = "Read the audit trail"},
	{"audit.verify", METHOD_LOCAL, VERB_READ, "audit", .is_strict = true, .local = method_audit_verify,
	 .result = &audit_verify_result,
	 .route = "GET /v1/audit/verify", .summary = "Verify the audit trail"},
	{"audit.search", METHOD_NODE, VERB_REPORT, "audit", .is_internal = true, .local = method_audit_search,
	 .result = &audit_search_result},
	{"audit.check", METHOD_NODE, VERB_REPORT, "audit", .is_internal = true, .local = method_audit_check,
	 .result = &audit_check_result},
	{"audit.copy", METHOD_NODE, VERB_REPORT, "audit", .is_internal = true, .local = method_audit_copy,
	 .result = &audit_copy_result},
	{0},
};
/* clang-format on */

static void open_feature(struct api *api)
{
	const struct audit_config config = {.loop = api->loop,
					    .dir = api->config->dir,
					    .self = api->self,
					    .number = api->number,
					    .name = api->config->name,
					    .settings = &api->config->jobs,
					    .store = api->store,
					    .net = api->net,
					    .answer = ctl_answer,
					    .caller = api_caller(api)};

	audit_state(api)->audit = audit_open(&config);
	metrics_report_audit(metrics_state(api)->metrics, audit_status(audit_state(api)->audit));
}

static bool step(struct api *api)
{
	audit_step(audit_state(api)->audit);
	return false;
}

static void close_feature(struct api *api)
{
	audit_close(audit_state(api)->audit);
}

static void release(struct api *api)
{
	(void)audit_free(audit_state(api)->audit);
}

static void on_link_down(struct api *api, node_id_t node)
{
	audit_link_down(audit_state(api)->audit, node);
}

static void on_refusal(struct api *api, const char *host, const char *why)
{
	const struct audit_event event = {{[AUDIT_SOURCE] = host[0] ? host : "local socket",
					   [AUDIT_VIA] = host[0] ? "tls" : "socket",
					   [AUDIT_ACTION] = "connect",
					   [AUDIT_DETAIL] = why,
					   [AUDIT_OUTCOME] = "denied"}};

	audit_record(audit_state(api)->audit, AUDIT_CONNECTION, &event);
}

const struct feature audit_feature[] = {{
	.state_bytes = sizeof(struct audit_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = audit_alerts,
	.find_alerts = audit_find_alerts,
	.metrics = audit_metrics,
	.collect = audit_collect,
	.open = open_feature,
	.step = step,
	.close = close_feature,
	.free = release,
	.on.link_down = on_link_down,
	.on.refusal = on_refusal,
	.on.response = audit_request,
}};
