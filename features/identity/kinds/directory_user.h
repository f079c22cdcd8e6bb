/* SPDX-License-Identifier: Apache-2.0
 * The second factor of an account in Active Directory. */
#ifndef KEDGE_FEATURES_IDENTITY_KINDS_DIRECTORY_USER_H
#define KEDGE_FEATURES_IDENTITY_KINDS_DIRECTORY_USER_H

#include "features/identity/kinds/user.h"

#define DIRECTORY_USERS_MAX 1024

struct directory_user_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX]; /* the account's SID */
	char totp_secret[TOTP_SECRET_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind directory_user_kind;

#endif
