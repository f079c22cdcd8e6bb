/* SPDX-License-Identifier: Apache-2.0
 * The login policy's rules for the passwords of local users. */
#ifndef KEDGE_FEATURES_IDENTITY_API_PASSWORD_RULES_H
#define KEDGE_FEATURES_IDENTITY_API_PASSWORD_RULES_H

#include "agent/api/requests/methods.h"
#include "features/identity/auth/auth.h"
#include "features/identity/kinds/login_policy.h"

#define PASSWORD_RULE_BYTES 80

/* The hashes that a new password must not match, the current one first. */
struct password_history {
	size_t n;
	char hashes[PASSWORD_HISTORY_MAX][PASSWORD_HASH_BYTES_MAX];
	size_t n_kept; /* with the new password */
};

/* [any] Such as "at least 8 characters". Returns @ret. */
const char *password_rule(const struct login_policy_spec *policy, char ret[PASSWORD_RULE_BYTES]);
/* [any] Does it demand more than the default? */
bool password_rule_is_strict(const struct login_policy_spec *policy);
/* [any] */
bool password_obeys(const struct login_policy_spec *policy, const char *password);
/* [loop] Must @user, who logs in with @password, change it first? */
bool password_must_change(struct api *api, const char *user, const char *password);

/* [loop] If @password meets the policy, have the leader record that for as long as @user has this @hash of it. */
void password_report_check(struct api *api, const char *user, const char *password, const char *hash);
int method_user_password_checked(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* [loop] The number of enabled users whose password is not known to meet the policy's password-length and
 * letters-and-digits: it is older than that rule or came as a hash, and no login has proved it since. @ret_first names
 * one of them, and is untouched if there is none. */
size_t password_count_unchecked(struct api *api, char ret_first[NAME_BYTES_MAX]);

/* [loop] */
void password_history_load(struct api *api, const char *user, struct password_history *ret);
/* [worker] */
bool password_history_has(const struct password_history *h, const char *password);
/* [any] Pack USER_HISTORY_FIELD for a new password into the open map of a user. */
void password_history_pack(const struct password_history *h, struct pack *p);

#endif
