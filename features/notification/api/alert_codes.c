/* SPDX-License-Identifier: Apache-2.0
 * The alerts of notifications. After a change, run `unit_reference --write`. */
#include "features/notification/api/feature.h"

/* clang-format off */
const struct alert_type notification_alerts[] = {
	[ALERT_NOTIFICATION_FAILING] = {
		.code = "notification-failing", .severity = ALERT_WARNING,
		.cause = "The leader failed twice in a row to deliver a message or a heartbeat. It keeps trying, at "
			 "least every five minutes.",
		.remedy = "see the error in `kedge notification show NAME`, and check the remedy with `kedge notify test`",
	},
	{0},
};
/* clang-format on */
