/* SPDX-License-Identifier: Apache-2.0
 * The building blocks of user authentication: random secrets, password hashes and sessions. */
#ifndef KEDGE_AUTH_AUTH_H
#define KEDGE_AUTH_AUTH_H

#include "net/net.h"
#include "net/throttle.h"

/* ---- secret.c ---- */

#define AUTH_SECRET_BYTES 65 /* 256 bits in hexadecimal, terminated */

/* [any] */
void auth_secret_new(char ret[AUTH_SECRET_BYTES]);
/* [any] Only digests are stored and compared, so the time of a comparison reveals nothing about a secret. */
void auth_digest(const char *secret, char ret[DIGEST_BYTES_MAX]);

/* ---- password.c ---- */

#define PASSWORD_CHARACTERS_MIN 8
#define PASSWORD_BYTES_MAX      1025 /* terminated */
#define PASSWORD_HASH_BYTES_MAX 256

/* [worker] Argon2id in PHC string format. -ENOMEM. */
[[nodiscard]] int password_hash(const char *password, char ret[PASSWORD_HASH_BYTES_MAX]);
/* [worker] An empty or too expensive @hash never matches, but takes as long as a wrong password. */
bool password_matches(const char *hash, const char *password);

/* ---- sessions.c ---- */

#define AUTH_SESSIONS_MAX      256
#define AUTH_SESSIONS_PER_USER 16

struct identity;

struct auth_session {
	char user[PRINCIPAL_BYTES_MAX];
	usec_t expires; /* clock_boottime() */
	bool is_code;   /* a one-time code, which can only be exchanged for a session */
	/* Either the role that a certificate had, or the user object and password that the session depends on. */
	enum net_role role;
	struct net_grant grant;
	struct net_proof proof; /* of that certificate */
	uint64_t uid;
	char password_digest[DIGEST_BYTES_MAX];
	bool must_change_password;
	/* Or what an identity provider said. auth_sessions_add() takes ownership, and releases it with free(). */
	struct identity *identity;
	usec_t created; /* clock_cluster() */
	uint64_t index; /* what the node had applied then */
	char source[ADDRESS_BYTES_MAX];
	uint64_t node;  /* in a row: the only node that accepts it; 0: all do */
	bool is_listed; /* in memory: it has had a row */

	char digest[DIGEST_BYTES_MAX]; /* of the secret; set when it is added */
};

/* Zero-initialize. */
struct auth_sessions {
	struct auth_session *v;
	size_t n;
};

/* [any] At a limit, this replaces the session that expires first: the user's own, if there is one. */
void auth_sessions_add(struct auth_sessions *all, const struct auth_session *s, usec_t now,
		       char ret_secret[AUTH_SECRET_BYTES]);
/* [any] The same with a secret from auth_secret_new(). */
void auth_sessions_insert(struct auth_sessions *all, const struct auth_session *s, usec_t now, const char *secret);
/* [any] NULL: unknown or expired. Valid until the next change. */
const struct auth_session *auth_sessions_find(const struct auth_sessions *all, const char *secret, usec_t now);
void auth_sessions_remove(struct auth_sessions *all, const struct auth_session *s);
void auth_sessions_free(struct auth_sessions *all);

#endif
