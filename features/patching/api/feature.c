/* SPDX-License-Identifier: Apache-2.0
 * Registers guest patching with kedged. */
#include "features/patching/api/patching.h"

enum { ALERT_FAILED, ALERT_INCOMPLETE };

/* clang-format off */
static const struct alert_type alerts[] = {
	[ALERT_FAILED] = {
		.code = "patch-failed", .severity = ALERT_WARNING, .object_kind = PATCH_PLAN_KIND,
		.cause = "The last run of a [patch plan](../guides/patching.md#failures) has stopped, could not patch a VM, or was missed.",
		.remedy = "correct the cause and use `kedge patch-plan run NAME`, or dismiss it with `cancel`",
	},
	[ALERT_INCOMPLETE] = {
		.code = "patch-incomplete", .severity = ALERT_WARNING, .object_kind = PATCH_PLAN_KIND,
		.cause = "A plan with a schedule has left a guest with updates that apt holds back, or without a reboot that it needs. Or a run has lasted into the next scheduled one.",
		.remedy = "finish the update or widen the window, and use `kedge patch-plan run NAME`, or dismiss it with `cancel`",
	},
	{0},
};

static const struct metric metrics[] = {
	{"kedge_patch_plan_failed", "gauge", "1 if the plan's last run has failed. Only the leader exports it.",
	 .labels = {"plan"}, .object_kind = PATCH_PLAN_KIND},
	{0},
};
/* clang-format on */

static void find_alerts(struct trouble_list *l)
{
	char names[PATCH_PLANS_MAX][NAME_BYTES_MAX];

	for (size_t i = 0, n = patch_names(l->api, names); i < n; i++) {
		const struct patch_status s = patch_status_of(l->api, names[i]);

		if (s.error[0])
			(void)trouble_add(l, &alerts[ALERT_FAILED], names[i], PATCH_PLAN_KIND " %s has %s: %s",
					  names[i], s.failed && s.phase == PATCH_FAILED ? "failed" : "stopped",
					  s.error);
		else if (s.failed && patch_is_running(&s))
			(void)trouble_add(l, &alerts[ALERT_FAILED], names[i],
					  PATCH_PLAN_KIND " %s continues after a failure: %s", names[i],
					  s.first_failure);
		else if (s.schedule && (patch_is_incomplete(&s) || (s.overran && patch_is_running(&s))))
			(void)trouble_add(l, &alerts[ALERT_INCOMPLETE], names[i],
					  PATCH_PLAN_KIND " %s is incomplete: %s", names[i], s.remaining);
	}
}

static void collect(struct api *api, struct buf *out)
{
	char names[PATCH_PLANS_MAX][NAME_BYTES_MAX];

	for (size_t i = 0, n = node_leads(api->node) ? patch_names(api, names) : 0; i < n; i++)
		metric_put(out, metrics, names[i], "", patch_status_of(api, names[i]).error[0] != '\0');
}

static bool step(struct api *api)
{
	patch_lead(api, clock_boottime());
	return false;
}

static const struct kind_ops *const kinds[] = {&patch_plan_ops, NULL};

const struct feature patching_feature[] = {{
	.state_bytes = sizeof(struct patching),
	.kinds = kinds,
	.methods = patch_methods,
	.alerts = alerts,
	.metrics = metrics,
	.find_alerts = find_alerts,
	.collect = collect,
	.step = step,
	.free = patch_free,
}};
