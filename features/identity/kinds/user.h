/* SPDX-License-Identifier: Apache-2.0
 * Users of the HTTP API and their bearer tokens. */
#ifndef KEDGE_RESOURCE_KINDS_USER_H
#define KEDGE_RESOURCE_KINDS_USER_H

#include "proto/resource/spec.h"

#define USER_TOKENS_MAX 1024
#define USER_TIME_BYTES sizeof "2030-01-01T00:00:00Z" /* in this format, times can be compared as strings */

#define USER_ROLE_NONE "none"

#define USER_TOTP_FIELD       "totp-secret"
#define USER_TOTP_NONE        "none" /* removes the secret */
#define TOTP_ALPHABET         "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
#define TOTP_SECRET_BYTES_MAX 129 /* terminated */
#define TOTP_SECRET_RULE      "26 to 128 of the base32 characters A to Z and 2 to 7"

#define USER_HISTORY_FIELD     "earlier-passwords"
#define USER_HISTORY_BYTES_MAX 2816

struct user_grant {
	uint64_t said;
	char name[NAME_BYTES_MAX]; /* of the project */
	char role[16];
};

struct user_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char role[16];
	uint32_t n_projects;
	struct user_grant projects[GRANTS_MAX];
	bool disabled, temporary;
	char password_hash[256];
	char earlier_passwords[USER_HISTORY_BYTES_MAX];
	char totp_secret[TOTP_SECRET_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

struct user_token_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char user[NAME_BYTES_MAX];
	char role[16];
	char only_project[NAME_BYTES_MAX];
	char issued[32], expires[32];
	usec_t renew;
	char sha256[DIGEST_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind user_kind;

/* [any] By TOTP_SECRET_RULE. RFC 4226 requires 128 bits. */
bool totp_secret_is_valid(const char *secret);
/* [any] For the check of a kind with USER_TOTP_FIELD. */
int totp_secret_check(const char *value, const struct msgpack_object *root, struct mistake *m);

extern const struct kind user_token_kind;

#endif
