/* SPDX-License-Identifier: Apache-2.0
 * A request that changes a user's credentials. It is shared by user_credentials.c and console_grant.c. [loop] */
#ifndef KEDGE_FEATURES_IDENTITY_API_CREDENTIAL_UPDATE_H
#define KEDGE_FEATURES_IDENTITY_API_CREDENTIAL_UPDATE_H

#include "features/identity/api/logins.h"
#include "features/identity/api/password_rules.h"
#include "features/identity/api/second_factor.h"
#include "features/identity/api/users.h"
#include "features/identity/auth/auth.h"
#include "features/identity/kinds/role_grant.h"

#include <uv.h>

struct credential_update {
	uv_work_t work;
	struct api *api;
	struct request *request;
	struct principal who; /* reads and writes the user */
	char user[NAME_BYTES_MAX];
	enum net_role role;  /* NONE: not specified */
	const char *project; /* to which @role applies; "": the whole cluster */
	/* from the commit until this node has applied it */
	struct credential_update *next;
	uint64_t replaced; /* the revision of the user */
	usec_t deadline;
	/* user.password */
	char password[PASSWORD_BYTES_MAX], hash[PASSWORD_HASH_BYTES_MAX];
	struct password_history history;
	bool is_reused;
	/* a change of the caller's own credentials */
	char current[PASSWORD_BYTES_MAX], current_hash[PASSWORD_HASH_BYTES_MAX];
	uint64_t revision; /* of the user with that hash */
	bool is_wrong;
	/* the code to check first, and what becomes of its secret */
	struct second_factor_claim totp;
	enum { TOTP_KEEP, TOTP_SET, TOTP_REMOVE } totp_change;
	/* user.token */
	char token[USERS_SECRET_BYTES_MAX], id[NAME_BYTES_MAX], expires[USER_TIME_BYTES], renew[24];
	/* user.grant, which has @id and @expires too */
	char vm[NAME_BYTES_MAX], reason[ROLE_GRANT_REASON_BYTES_MAX];
	struct login_addresses addresses;
	/* for the result */
	char code[USERS_SECRET_BYTES_MAX];
	const char *role_name, *new_password;
};

/* console_grant.c: read the terms of user.grant into @u, and generate a password in case the user is new. */
[[nodiscard]] int console_grant_prepare(struct credential_update *u, struct err *e);
/* Pack the documents of that request. @user is the user's object, or NULL. */
void console_grant_pack(struct credential_update *u, const struct msgpack_object *user, struct pack *p);

#endif
