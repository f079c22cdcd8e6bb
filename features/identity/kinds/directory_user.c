/* SPDX-License-Identifier: Apache-2.0
 * The fields of a directory user. */
#include "features/identity/kinds/directory_user.h"

#include "proto/resource/table.h"

#define S struct directory_user_spec
static const struct field fields[] = {
	{"kind", "directory-user", .type = FIELD_KIND, .required = true},
	{"name", "the account's SID", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "S-1-5-21-1004336348-1177238915-682003330-1104"},
	{USER_TOTP_FIELD, "write-only key for two-factor login; kept if omitted, removed by none", TEXT(totp_secret),
	 .is_secret = true, .stays = true, .example = "REPLACETHISWITHRANDOMBASE32TEXT2"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .example = "hardware token 17"},
};

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	return totp_secret_check(((const S *)spec)->totp_secret, root, m);
}

const struct kind directory_user_kind = {"directory-user", "a directory user",
					 "the second factor of an account in Active Directory, created by enrolment",
					 FIELDS(fields), .check = check};
