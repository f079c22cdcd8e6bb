/* SPDX-License-Identifier: Apache-2.0
 * The alerts of users and identity providers. After a change, run `unit_reference --write`. */
#include "features/identity/api/feature.h"

/* clang-format off */
const struct alert_type identity_alerts[] = {
	[ALERT_IDENTITY_PROVIDER_FAILING] = {
		.code = "identity-provider-failing", .severity = ALERT_WARNING,
		.cause = "The leader failed twice in a row to fetch the configuration or the signing keys of an OpenID "
			 "Connect provider, or to reach any domain controller of a directory. New logins with it may fail. "
			 "Sessions, certificates and local users still work.",
		.remedy = "see the error in `kedge identity-provider show NAME`",
	},
	{0},
};
/* clang-format on */
