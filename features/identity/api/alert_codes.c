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
	[ALERT_TOKEN_EXPIRES] = {
		.code = "token-expires", .severity = ALERT_WARNING,
		.cause = "A [bearer token](../guides/users.md#tokens) is in the last quarter of its lifetime and expires within "
			 "21 days, or a client has presented an expired one within the last week.",
		.remedy = "give its client a new one from `kedge user token`, then run `kedge user-token rm NAME`",
	},
	[ALERT_CERTIFICATE_EXCEEDS_USER] = {
		.code = "certificate-exceeds-user", .severity = ALERT_WARNING,
		.cause = "A valid certificate has a role that the [user of the same name](../guides/users.md#certificates) "
			 "lacks. It still works.",
		.remedy = "give the user that role, or run `kedge cert revoke NAME`",
	},
	[ALERT_ACCOUNT_LOCKED] = {
		.code = "account-locked", .severity = ALERT_WARNING,
		.cause = "Too many wrong passwords or codes have [locked an account](../guides/login-policy.md#lockout). "
			 "Its sessions and tokens still work.",
		.remedy = "see who tried in `kedge audit ls --action login`, then wait or run `kedge user unlock NAME`",
	},
	{0},
};
/* clang-format on */
