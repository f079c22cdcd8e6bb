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
	[ALERT_CPU_SATURATED] = {
		.code = "node-cpu-saturated", .severity = ALERT_WARNING,
		.cause = "A node's CPUs have been more than 90% busy for a long time: 30 minutes at 100%, or an hour at "
			 "95%. Its guests wait for CPU time. The alert clears after some minutes of less load.",
		.remedy = "find the busiest VMs with `kedge top`, and move some to another node or limit their CPU use",
	},
	[ALERT_MEMORY_PRESSURE] = {
		.code = "memory-pressure", .severity = ALERT_WARNING,
		.cause = "Tasks on a node have [waited for memory](../guides/monitoring.md#memory-pressure) for 20% of the last minute, because the kernel was "
			 "swapping or dropping caches that are in use. The alert clears below 10%.",
		.remedy = "move or shrink a VM, or stop other programs on the node; see `kedge top` and `free -h`",
	},
	{0},
};
/* clang-format on */
