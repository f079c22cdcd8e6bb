/* SPDX-License-Identifier: Apache-2.0
 * The alerts of the web server. After a change, run `unit_reference --write`. */
#include "features/web/api/feature.h"

/* clang-format off */
const struct alert_type web_alerts[] = {
	[ALERT_WEB_CERTIFICATE_EXPIRES] = {
		.code = "web-certificate-expires", .severity = ALERT_WARNING,
		.cause = "Your own certificate for the web server, or another in its chain, expires within "
			 "21 days or has expired.",
		.remedy = "set a new one with `kedge ui --certificate FILE --key FILE --node NAME`",
	},
	[ALERT_ACME_FAILING] = {
		.code = "acme-failing", .severity = ALERT_WARNING,
		.cause = "The last [ACME order](../guides/certificates.md#acme) failed. The previous certificate stays in "
			 "use, and the order is repeated at least every 6 hours.",
		.remedy = "correct the cause; a change to the web-server or its secret repeats the order immediately",
		.resolved = "no longer has a failing ACME order",
	},
	[ALERT_WEB_SERVER_DOWN] = {
		.code = "web-server-down", .severity = ALERT_WARNING,
		.cause = "HTTP is on, but the node's web server does not start. Guests and the CLI are not affected.",
		.remedy = "see `systemctl status kedge-web.socket` and the log on NAME; use another node meanwhile",
	},
	{0},
};
/* clang-format on */
