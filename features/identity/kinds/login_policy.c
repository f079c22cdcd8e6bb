/* SPDX-License-Identifier: Apache-2.0
 * The fields of the login policy. */
#include "features/identity/kinds/login_policy.h"

#include "proto/resource/table.h"

#include <string.h>

#define IDLE_TIMEOUT_MIN (10 * USEC_PER_SEC) /* a shorter one would leave no time to correct it */
#define DAY              (86400 * USEC_PER_SEC)
#define RULE             .in_specs = true

#define S struct login_policy_spec
static const struct field fields[] = {
	{"kind", "login-policy", .type = FIELD_KIND, .required = true},
	{"name", "always " LOGIN_POLICY_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = LOGIN_POLICY_NAME},
	{"require-totp", "local users and those of Active Directory must set up two-factor login", BOOL(require_totp),
	 .shows_default = true, .preset = "false", .in_specs = true, .is_column = true},
	{"exempt-directories", "require-totp skips Active Directory, for example if a proxy adds a second factor",
	 BOOL(exempt_directories), .preset = "false", RULE},
	{"idle-timeout", "a web session ends after this time without the user's input; 0s means never",
	 DURATION(idle_timeout), .max = 12 * 3600 * USEC_PER_SEC, .preset = "0s", .in_specs = true, .is_column = true,
	 .example = "15m"},
	{"password-length", "the minimum number of characters in a local user's password", U32(password_length),
	 .min = 8, .max = 128, .preset = "8", RULE, .example = "12"},
	{"letters-and-digits", "a local user's password must contain a letter and a digit", BOOL(letters_and_digits),
	 .preset = "false", RULE},
	{"password-history", "a new password must differ from this many, counting the current one",
	 U32(password_history), .max = PASSWORD_HISTORY_MAX, .preset = "0", RULE, .example = "4"},
	{"change-first-password", "a password that someone else has set must be changed at the next login",
	 BOOL(change_first_password), .preset = "false", RULE},
	{"lockout-attempts", "this many wrong passwords or codes in a row lock an account; 0 means never",
	 U32(lockout_attempts), .max = 100, .preset = "0", RULE, .example = "10"},
	{"lockout-duration", "how long a lockout lasts", DURATION(lockout_duration), .min = USEC_PER_SEC,
	 .max = 365 * DAY, .preset = "30m", RULE},
	{"inactivity-limit", "a local user's password is refused after this time without a login; 0s means never",
	 DURATION(inactivity_limit), .max = 3650 * DAY, .preset = "0s", RULE, .example = "90d"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .example = "required by our auditor"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const S *policy = spec;

	if (strcmp(policy->name, LOGIN_POLICY_NAME) != 0)
		return mistake_set(m, unpack_key(root, "name"),
				   "a cluster has one login policy: name it " LOGIN_POLICY_NAME);
	if (policy->idle_timeout > 0 && policy->idle_timeout < IDLE_TIMEOUT_MIN)
		return mistake_set(m, unpack_key(root, "idle-timeout"),
				   "idle-timeout must be at least 10s, or 0s for none");
	return 0;
}

const struct kind login_policy_kind = {"login-policy", "a login policy",
				       "the rules for passwords, two-factor login and idle sessions", FIELDS(fields),
				       .check = check};
