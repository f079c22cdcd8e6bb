/* SPDX-License-Identifier: Apache-2.0
 * The alerts of policies. After a change, run `unit_reference --write`. */
#include "features/policy/api/feature.h"

/* clang-format off */
const struct alert_type policy_alerts[] = {
	[ALERT_POLICY_VIOLATED] = {
		.code = "policy-violated", .severity = ALERT_WARNING,
		.cause = "An object without an exemption does not meet the [policy](../guides/policies.md).",
		.remedy = "see `kedge compliance report`",
	},
	{0},
};
/* clang-format on */
