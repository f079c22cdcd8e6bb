/* SPDX-License-Identifier: Apache-2.0
 * What the cluster remembers about the logins to an account, and what the login policy concludes from it. These
 * functions are pure and [any]; times are by clock_cluster(). */
#ifndef KEDGE_FEATURES_IDENTITY_ACCOUNT_H
#define KEDGE_FEATURES_IDENTITY_ACCOUNT_H

#include "features/identity/kinds/login_policy.h"

#define ACCOUNT_ADDRESSES 4

/* A client is familiar if the account is an administrator's, and one of its last logins came from that address. */
enum account_client { CLIENT_ANY, CLIENT_FAMILIAR, CLIENT_TYPES };

struct account_failures {
	uint64_t n;       /* in a row */
	usec_t locked_at; /* 0: not locked */
};

struct account {
	struct account_failures failures[CLIENT_TYPES];
	uint64_t generation; /* advances whenever failures are forgiven */
	usec_t last_login;   /* 0: none is known */
	usec_t activated_at; /* when it was last created, enabled, unlocked or given a password; 0: unknown */
	char addresses[ACCOUNT_ADDRESSES][ADDRESS_BYTES_MAX]; /* the latest first */
	bool has_own_password;                                /* its user has chosen it */
	uint64_t checked_length;                              /* the password is known to have at least this length, */
	bool checked_letters_and_digits;                      /* and to meet this rule */
	char user[PRINCIPAL_BYTES_MAX];                       /* of a directory user: the name at the last login */
	uint64_t totp_key, totp_step, totp_attempt;           /* the last code that was accepted */
};

/* When the lockout for @client ends; 0: there is none. */
usec_t account_locked_until(const struct account *a, const struct login_policy_spec *policy, enum account_client client,
			    usec_t now);
bool account_is_inactive(const struct account *a, const struct login_policy_spec *policy, usec_t now);
/* Is the password known to meet the policy's length, letters and digits? The defaults need no check. */
bool account_password_is_checked(const struct account *a, const struct login_policy_spec *policy);
bool account_has_address(const struct account *a, const char *address);

/* Count a wrong password or code. False: it does not count, and @a is unchanged. */
bool account_fail(struct account *a, const struct login_policy_spec *policy, enum account_client client, usec_t now);
/* Note a login from @address. */
void account_succeed(struct account *a, const struct login_policy_spec *policy, const char *address, usec_t now);
/* End the lockout and the inactivity. */
void account_activate(struct account *a, usec_t now);
/* Raise the failures of @a to those that one node has counted in the same generation. */
void account_merge(struct account *a, const struct account_failures counted[CLIENT_TYPES],
		   const struct login_policy_spec *policy, usec_t now);

/* Append @a as a map, without the members that are zero. @map may be NULL. */
void account_pack(const struct account *a, struct buf *ret);
void account_read(const struct msgpack_object *map, struct account *ret);

#endif
