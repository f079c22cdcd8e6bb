/* SPDX-License-Identifier: Apache-2.0
 * The alerts of policies. After a change, run `unit_reference --write`. */
#include "features/policy/api/feature.h"

/* clang-format off */
const struct alert_type policy_alerts[] = {
	[ALERT_POLICY_VIOLATED] = {
		.code = "policy-violated", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "An object without an exemption does not meet the [policy](../guides/policies.md).",
		.remedy = "see `kedge compliance report`",
	},
	[ALERT_POLICY_FIX_BLOCKED] = {
		.code = "policy-fix-blocked", .severity = ALERT_WARNING,
		.cause = "The change that a policy with `auto-fix` calls for is refused, or has effects such as a restart.",
		.remedy = "run `kedge compliance fix`, or exempt the object",
	},
	{0},
};
/* clang-format on */
