/* SPDX-License-Identifier: Apache-2.0
 * The alerts of metrics. After a change, run `unit_reference --write`. */
#include "features/metrics/api/feature.h"

/* clang-format off */
const struct alert_type metrics_alerts[] = {
	[ALERT_METRICS_PUSH_FAILING] = {
		.code = "metrics-push-failing", .severity = ALERT_WARNING,
		.cause = "Three pushes in a row to a metrics target have failed. The text gives the last error. The "
			 "target does not receive the missed samples later.",
		.remedy = "check that the leader can reach the URL, and the credentials: `kedge metrics-target show NAME`",
	},
	{0},
};
/* clang-format on */
