/* SPDX-License-Identifier: Apache-2.0
 * Users of the HTTP API and their bearer tokens. */
#ifndef KEDGE_RESOURCE_KINDS_USER_H
#define KEDGE_RESOURCE_KINDS_USER_H

#include "proto/resource/spec.h"

#define USER_TOKENS_MAX 1024
#define USER_TIME_BYTES sizeof "2030-01-01T00:00:00Z" /* in this format, times can be compared as strings */

#define USER_ROLE_NONE "none"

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
	bool disabled;
	char password_hash[256];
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
	char expires[32];
	char sha256[DIGEST_BYTES_MAX];
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind user_kind;

extern const struct kind user_token_kind;

#endif
