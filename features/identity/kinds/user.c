/* SPDX-License-Identifier: Apache-2.0
 * The fields of a user. */
#include "features/identity/kinds/user.h"

#include "proto/resource/table.h"
#include "proto/resource/write.h"
#include "base/features.h"

#include <errno.h>
#include <string.h>

bool totp_secret_is_valid(const char *secret)
{
	size_t n = strspn(secret, TOTP_ALPHABET);

	return secret[n] == '\0' && n >= 26 && n < TOTP_SECRET_BYTES_MAX;
}

int totp_secret_check(const char *value, const struct msgpack_object *root, struct mistake *m)
{
	if (!value[0] || strcmp(value, VALUE_KEPT) == 0 || strcmp(value, USER_TOTP_NONE) == 0 ||
	    totp_secret_is_valid(value))
		return 0;
	return mistake_set(m, unpack_key(root, USER_TOTP_FIELD),
			   USER_TOTP_FIELD " must have " TOTP_SECRET_RULE "; or omit it, and let the user enrol");
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct user_spec *user = spec;
	const char *hash = user->password_hash;

	if (user->n_projects > 0 && !kind_said(&user_kind, spec, "role"))
		return mistake_set(m, unpack_key(root, "projects"),
				   "a user with projects needs a role for the whole cluster too: add role: none");
	if (user->temporary && (user->n_projects > 0 || strcmp(user->role, USER_ROLE_NONE) != 0))
		return mistake_set(m, unpack_key(root, "temporary"),
				   "a temporary user has the role none and no projects: set temporary to false");
	if (totp_secret_check(user->totp_secret, root, m) < 0)
		return -EINVAL;
	if (!hash[0] || strcmp(hash, VALUE_KEPT) == 0 || strcmp(hash, "none") == 0 ||
	    strncmp(hash, "$argon2id$", strlen("$argon2id$")) == 0)
		return 0;
	return mistake_set(m, unpack_key(root, "password-hash"),
			   "password-hash must start with $argon2id$; to set a password, use kedge user password");
}

#define S struct user_grant
static const struct field grant_fields[] = {
	{"name", "the project", NAME(name), .required = true, .refers_to = "project", .example = "shop"},
	{"role", "what the user may do in it", ENUM(role, "viewer", "operator", "admin"), .required = true,
	 .example = "operator"},
};
static const struct kind grant_kind = {"grant", "a grant", "a role in one project", FIELDS(grant_fields)};
#undef S

#define S struct user_spec
static const struct field fields[] = {
	{"kind", "user", .type = FIELD_KIND, .required = true},
	{"name", "the login name", NAME(name), .required = true, .counts = COUNTS_NEVER, .example = "anna"},
	{"role", "what the user may do in the whole cluster", ENUM(role, ROLE_NAMES, USER_ROLE_NONE), .in_specs = true,
	 .preset = "viewer", .is_column = true},
	{"projects", "further roles, each in one project", LIST(projects, grant_kind), .in_specs = true,
	 .example = "[{name: shop, role: operator}]"},
	{"disabled", "refuse the user's password, and revoke the user's sessions, tokens and certificates",
	 BOOL(disabled), .shows_default = true, .in_specs = true, .preset = "false", .is_column = true},
	{"temporary", "the user has no role but its role grants, and is deleted when the last one ends",
	 BOOL(temporary), .in_specs = true, .preset = "false", .level = FEATURE_CONSOLE_ROLE},
	{"password-hash", "write-only Argon2id hash, set by kedge user password; kept if omitted, removed by none",
	 TEXT(password_hash), .is_secret = true, .stays = true},
	{USER_HISTORY_FIELD,
	 "write-only hashes for the login policy's password-history; kept if omitted, removed by none",
	 TEXT(earlier_passwords), .is_secret = true, .stays = true, .example = "none"},
	{USER_TOTP_FIELD, "write-only key for two-factor login, set by enrolment; kept if omitted, removed by none",
	 TEXT(totp_secret), .is_secret = true, .stays = true, .example = "REPLACETHISWITHRANDOMBASE32TEXT2"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "store manager"},
	{"labels", "for filtering lists: kedge user ls --label shop=12", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
};
const struct kind user_kind = {"user", "a user", "an account for the web UI and the REST API", FIELDS(fields),
			       .check = check};
