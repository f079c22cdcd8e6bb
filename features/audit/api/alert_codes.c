/* SPDX-License-Identifier: Apache-2.0
 * The alerts of the audit trail. After a change, run `unit_reference --write`. */
#include "features/audit/api/feature.h"

/* clang-format off */
const struct alert_type audit_alerts[] = {
	[ALERT_LOGIN_FAILURES] = {
		.code = "login-failures", .severity = ALERT_WARNING,
		.cause = "At least 10 logins or bearer tokens were refused within 10 minutes, on all nodes together. A "
			 "client may be guessing passwords, or still using an expired token.",
		.remedy = "find the client with `kedge audit ls --outcome denied`, and correct or block it",
	},
	[ALERT_AUDIT_WRITE_FAILING] = {
		.code = "audit-write-failing", .severity = ALERT_WARNING,
		.cause = "The node's disk is full, failing or unresponsive. Requests are still served. Entries of the "
			 "[audit trail](../guides/audit.md#failures) wait in memory, and are dropped when that is full.",
		.remedy = "free space in the data directory of NAME, or repair its disk",
		.resolved = "writes its audit trail again",
	},
	[ALERT_AUDIT_FORWARD_FAILING] = {
		.code = "audit-forward-failing", .severity = ALERT_WARNING,
		.cause = "Three deliveries in a row to an audit target have failed. The node sends the entries later.",
		.remedy = "check that NAME can reach the syslog server, and `kedge audit-target ls`",
		.resolved = "forwards its audit trail again",
	},
	[ALERT_AUDIT_RETENTION_SHORT] = {
		.code = "audit-retention-short", .severity = ALERT_WARNING,
		.cause = "At its recent rate, the node's audit trail will keep entries for less than the "
			 "[required time](../guides/audit.md#retention), or it already does.",
		.remedy = "raise the size with `kedge edit audit-policy default`, or stop the client that fills the trail "
			  "(`kedge audit ls --node NAME`)",
		.resolved = "keeps its audit trail for the required time again",
	},
	{0},
};
/* clang-format on */
