/* SPDX-License-Identifier: Apache-2.0
 * The fields of a user's bearer token. */
#include "features/identity/kinds/user.h"

#include "proto/resource/table.h"

#include <string.h>
#include <time.h>

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const char *expires = ((const struct user_token_spec *)spec)->expires;
	char canonical[USER_TIME_BYTES] = "";
	struct tm tm = {0};

	if (strptime(expires, "%Y-%m-%dT%H:%M:%SZ", &tm) &&
	    strftime(canonical, sizeof canonical, "%Y-%m-%dT%H:%M:%SZ", &tm) == sizeof canonical - 1 &&
	    strcmp(canonical, expires) == 0)
		return 0;
	return mistake_set(m, unpack_key(root, "expires"), "expires must be a UTC time such as 2030-01-01T00:00:00Z");
}

#define S struct user_token_spec
static const struct field fields[] = {
	{"kind", "user-token", .type = FIELD_KIND, .required = true},
	{"name", "the token's ID", NAME(name), .required = true, .counts = COUNTS_NEVER, .example = "anna-3f9a01c2"},
	{"user", "the user that the token acts as", NAME(user), .required = true, .in_specs = true,
	 .counts = COUNTS_NEVER, .refers_to = "user", .is_column = true, .example = "anna"},
	{"role", "limits the user's roles", ROLE(role), .in_specs = true, .preset = "viewer", .is_column = true},
	{"only-project", "limits the token to this project", NAME(only_project), .refers_to = "project",
	 .in_specs = true, .example = "shop"},
	{"expires", "a UTC time", TEXT(expires), .required = true, .in_specs = true, .is_column = true,
	 .example = "2030-01-01T00:00:00Z"},
	{"renew", "the token stays valid for this long after its last use, also beyond expires", DURATION(renew),
	 .min = USEC_PER_SEC, .max = USEC_PER_SEC * 86400 * 3650, .in_specs = true, .example = "90d"},
	{"issued", "a UTC time; a token that was issued for less than a week raises no alert", TEXT(issued),
	 .in_specs = true, .example = "2029-01-01T00:00:00Z"},
	{"sha256", "write-only digest of the whole token", TEXT(sha256), .required = true, .is_secret = true,
	 .example = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "for Prometheus"},
};
const struct kind user_token_kind = {"user-token", "a user token",
				     "a bearer token; create it with kedge user token, and delete it to revoke it",
				     FIELDS(fields), .check = check};
