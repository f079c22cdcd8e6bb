/* SPDX-License-Identifier: Apache-2.0
 * The method user.grant: the role console for one VM, and in the same log entry a temporary user if there is none. */
#include "features/identity/api/credential_update.h"

#include "agent/api/kinds.h"
#include "agent/api/requests/ctl_internal.h"
#include "base/features.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"

#include <stdio.h>
#include <string.h>

static constexpr uint64_t SECONDS_MAX = 3650ULL * 86400;
static constexpr size_t PASSWORD_LENGTH = 23; /* four groups of five characters: 100 bits */

const struct param params_user_grant[] = {
	{"name", PARAM_STRING, "the user; a missing one is created with a password, and deleted with its last grant",
	 .required = true},
	{"vm", PARAM_STRING, "the VM's name", .required = true, .level = FEATURE_CONSOLE_ROLE},
	{"expires_sec", PARAM_INTEGER, "the lifetime in seconds", .required = true},
	{"reason", PARAM_STRING, .help = "for the audit trail"},
	{0},
};

/* It may be read out on the telephone, so it has neither capitals nor characters that look alike. */
static void generate_password(const struct login_policy_spec *policy, char ret[PASSWORD_BYTES_MAX])
{
	static const char alphabet[] = "abcdefghijkmnpqrstuvwxyz23456789";
	const size_t n = policy->password_length > PASSWORD_LENGTH ? policy->password_length : PASSWORD_LENGTH;

	CHECK(n < PASSWORD_BYTES_MAX);
	do {
		random_bytes(ret, n);
		for (size_t i = 0; i < n; i++)
			ret[i] = (char)(i % 6 == 5 ? '-' : alphabet[(unsigned char)ret[i] % (sizeof alphabet - 1)]);
		ret[n] = '\0';
	} while (!password_obeys(policy, ret));
}

int console_grant_prepare(struct credential_update *u, struct err *e)
{
	const struct msgpack_object *params = u->request->params, *reason = unpack_key(params, "reason");
	struct login_policy_spec policy;
	struct user_spec user;
	uint64_t seconds = 0;

	if (!unpack_str(unpack_key(params, "vm"), u->vm, sizeof u->vm) || !name_is_valid(u->vm))
		return err_set_in(e, PROTO_E_INVALID, "vm", "invalid VM name (kedge vm ls)");
	if (!unpack_u64(unpack_key(params, "expires_sec"), &seconds) || seconds == 0 || seconds > SECONDS_MAX)
		return err_set_in(e, PROTO_E_INVALID, "expires_sec", "a grant lasts from 1 s to 3650 days");
	if (!reason)
		(void)snprintf(u->reason, sizeof u->reason, "console of %s", u->vm);
	else if (!unpack_str(reason, u->reason, sizeof u->reason))
		return err_set_in(e, PROTO_E_INVALID, "reason", "the reason exceeds %zu bytes", sizeof u->reason - 1);
	if (kind_load(u->api, &user_ops, u->user, &user) && user.disabled)
		return err_set_in(e, PROTO_E_CONFLICT, "name",
				  "user '%s' is disabled: enable it, or choose another name", u->user);
	u->project = "";
	u->who.project[0] = '\0'; /* no project owns a user or a grant */
	(void)snprintf(u->id, sizeof u->id, "%.40s-%08x", u->user, (unsigned)random_u64());
	users_format_time((seconds + 1) * USEC_PER_SEC, u->expires);
	logins_find_addresses(u->api, &u->addresses);
	accounts_policy(u->api, &policy);
	generate_password(&policy, u->password);
	return 0;
}

void console_grant_pack(struct credential_update *u, const struct msgpack_object *user, struct pack *p)
{
	if (user) {
		u->hash[0] = '\0';
	} else {
		u->new_password = u->password;
		pack_map(p);
		call_pack(p, ARGS(ARG_STR("kind", user_kind.name), ARG_STR("name", u->user),
				  ARG_STR("role", USER_ROLE_NONE), ARG_BOOL("temporary", true),
				  ARG_STR("password-hash", u->hash)));
		pack_end(p);
	}
	pack_map(p);
	call_pack(p, ARGS(ARG_STR("kind", role_grant_kind.name), ARG_STR("name", u->id), ARG_STR("user", u->user),
			  ARG_STR("role", ROLE_CONSOLE), ARG_STR("vm", u->vm), ARG_STR("expires", u->expires),
			  ARG_STR("reason", u->reason)));
	pack_end(p);
}
