/* SPDX-License-Identifier: Apache-2.0
 * The cluster's rules for passwords and logins. */
#ifndef KEDGE_FEATURES_IDENTITY_KINDS_LOGIN_POLICY_H
#define KEDGE_FEATURES_IDENTITY_KINDS_LOGIN_POLICY_H

#include "proto/resource/spec.h"

#define LOGIN_POLICY_NAME "default"

#define PASSWORD_HISTORY_MAX 12 /* a new password is hashed once for each */

struct login_policy_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	bool require_totp, exempt_directories;
	usec_t idle_timeout; /* 0: none */
	uint32_t password_length, password_history;
	bool letters_and_digits, change_first_password;
	uint32_t lockout_attempts; /* 0: no lockout */
	usec_t lockout_duration;
	usec_t inactivity_limit; /* 0: none */
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

extern const struct kind login_policy_kind;

#endif
