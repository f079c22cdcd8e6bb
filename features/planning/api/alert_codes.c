/* SPDX-License-Identifier: Apache-2.0
 * The alerts of planning. After a change, run `unit_reference --write`. */
#include "features/planning/api/feature.h"

/* clang-format off */
const struct alert_type planning_alerts[] = {
	[ALERT_NODE_OVERHEATING] = {
		.code = "node-overheating", .severity = ALERT_WARNING,
		.cause = "The node's CPU has reached the placement policy's [`max-temperature`](../guides/balancing.md#overheating-nodes).",
		.remedy = "check the fans and the ventilation of NAME; `kedge balance` shows which VMs to move",
	},
	[ALERT_MOVES_RECOMMENDED] = {
		.code = "moves-recommended", .severity = ALERT_WARNING,
		.cause = "For a whole `balance-period`, [balancing](../guides/balancing.md) has had moves that add to the failover reserve, "
			 "or that spread a VM set. The remedy names them.",
		.remedy = "see `kedge balance`, and run `kedge balance --apply`",
	},
	[ALERT_BUDGET_WARNING] = {
		.code = "budget-warning", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "This month's cost has reached the [budget's](../guides/planning.md#budgets) `warn-at`, there is no price list, or its selector matches nothing.",
		.remedy = "see `kedge usage` and `kedge advise`",
	},
	[ALERT_BUDGET_EXCEEDED] = {
		.code = "budget-exceeded", .severity = ALERT_WARNING,
		.cause = "This month's cost is above the budget's amount. Nothing is stopped.",
		.remedy = "see `kedge usage`, or raise the amount with `kedge edit budget NAME`",
	},
	[ALERT_POOL_FILLING] = {
		.code = "pool-filling", .severity = ALERT_WARNING,
		.cause = "The use of a [pool](../guides/pools.md) is growing, and is [expected](../guides/planning.md#forecast) to reach 90% on a node within 21 days.",
		.remedy = "free some space in the pool, enlarge it, or move volumes to another; see `kedge capacity --forecast`",
	},
	[ALERT_MEMORY_FILLING] = {
		.code = "memory-filling", .severity = ALERT_WARNING,
		.cause = "The memory assigned to VMs is growing, and is [expected](../guides/planning.md#forecast) to reach the failover reserve, "
			 "or a single node's capacity, within 21 days.",
		.remedy = "add memory or a node, or shrink VMs; see `kedge capacity --forecast` and `kedge advise`",
	},
	{0},
};
/* clang-format on */
