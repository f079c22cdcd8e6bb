/* SPDX-License-Identifier: Apache-2.0
 * Authentication of HTTP clients by password, bearer token, session or one-time code. Everything is [loop].
 *
 * Credentials are checked against this node's applied state, so they also work without a quorum. */
#ifndef KEDGE_API_USERS_H
#define KEDGE_API_USERS_H

#include "agent/api/requests/methods.h"
#include "features/identity/kinds/user.h"
#include "proto/resource/resource.h"

#define USERS_SECRET_BYTES_MAX 160 /* of a token or a session, terminated */

struct auth_session;
struct auth_sessions;
struct identity;
struct plan;
struct second_factor_claim;
struct trouble_list;

/* A request with a token or a session, and what the login policy says about it. */
struct users_use {
	bool is_activity; /* set by the caller: a person has caused it, not the page's polling */

	bool has_password, has_totp; /* the session is that of a local user, who has two-factor login */
	bool must_enrol;             /* it may do nothing but set that up */
	bool must_change_password;   /* and before that, nothing but this */
	usec_t idle_timeout;         /* 0: none */
};

/* The caller of a bearer token or a session at the IP address @from. PROTO_E_DENIED: unknown, expired or revoked.
 * PROTO_E_NO_LEADER: this node has not received the session yet. */
[[nodiscard]] int users_authenticate(struct api *api, const char *secret, const char *from, struct users_use *use,
				     struct principal *ret, struct err *e);

/* Exchange {user, password, totp} or {code} for {session, user, role, expires}. @from is the client's IP address.
 * @done receives a msgpack-rpc response with ID 0, exactly once and possibly before this function returns.
 * PROTO_E_DENIED: wrong credentials; with the field totp, the password was right. PROTO_E_TOO_MANY: rate-limited. */
void users_login(struct api *api, const struct msgpack_object *params, const char *from, reply_fn done, void *ctx);

/* Charge an attempt to the login limits before it is checked, and refund it unless it was wrong. @user is NULL if it is
 * not known in advance. PROTO_E_TOO_MANY: rate-limited. */
[[nodiscard]] int users_charge(struct api *api, const char *from, const char *user, struct err *e);
void users_refund(struct api *api, const char *from, const char *user);

/* Complete a login that an identity provider has confirmed: respond like users_login(), with a session or with the
 * reason why @id has no rights. True: there is a session. */
bool users_admit_identity(struct api *api, const struct identity *id, const char *from, reply_fn done, void *ctx);

/* Respond to a login with the error @e. The audit trail records @user and @detail, which may be empty. Unless the code
 * is PROTO_E_UNREACHABLE, this counts as a failed login. */
void users_refuse(const struct err *e, const char *user, const char *detail, reply_fn done, void *ctx);

/* End a session. Anything else is ignored. @done is called as by users_login(). */
void users_logout(struct api *api, const char *secret, reply_fn done, void *ctx);

/* End all sessions and one-time codes that this node accepts. */
void users_end_sessions(struct api *api);

/* The sessions and one-time codes in this node's memory. */
struct auth_sessions *users_sessions(struct api *api);

/* Fill in the zeroed @ret for a session without an identity. False: it is not valid. */
bool users_session_rights(struct api *api, const struct auth_session *s, struct principal *ret);

/* The permanent roles of @user; none while it is disabled. */
struct principal users_rights(const struct user_spec *user);

/* user_certificates.c: revoke the certificates with the user's name for the rights that a change takes away. */
void user_certificates_follow(const struct plan *plan, struct change *c);
void user_certificates_release(struct api *api, const char *name, struct change *c);
void user_certificates_effects(struct api *api, const char *name, struct buf *effects);
void user_certificates_find_alerts(struct trouble_list *l);

/* access_list.c */
int method_access_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

/* Set the credential of @who to the ID of the session with this @secret. */
void users_name_session(const char *secret, struct principal *who);

/* Is there at least one user? */
bool users_exist(struct api *api);

/* The methods user.link, user.token, user.grant, user.password and user.change_password. */
void method_user_link(struct api *api, struct request *r);
void method_user_token(struct api *api, struct request *r);
void method_user_grant(struct api *api, struct request *r);
void method_user_password(struct api *api, struct request *r);
void method_user_change_password(struct api *api, struct request *r);
/* The methods that turn two-factor login on and off: for the caller, and for any user. */
void method_user_enrol_totp(struct api *api, struct request *r);
void method_user_remove_totp(struct api *api, struct request *r);
void method_user_set_totp(struct api *api, struct request *r);
void method_user_reset_totp(struct api *api, struct request *r);
extern const struct param params_user_enrol_totp[], params_user_remove_totp[], params_user_set_totp[],
	params_user_reset_totp[];
/* Sends the responses that waited for this node's state; all of them if @now is UINT64_MAX. */
void user_credentials_step(struct api *api, usec_t now);
extern const struct param params_user_grant[], params_user_token[], params_user_password[],
	params_user_change_password[];

/* ---- shared by users.c, password_login.c and user_credentials.c ---- */

#define USERS_TOKEN_PREFIX "kedge." /* followed by the secret, a dot and the token's name */

/* NET_ROLE_NONE unless @name is viewer, auditor, operator or admin. */
enum net_role users_role_named(const char *name);
/* @delay from now, in the format of user_token_spec.expires. */
void users_format_time(usec_t delay, char ret[USER_TIME_BYTES]);
/* A one-time code for a session of @user with these credentials, which the caller has just proved. */
void users_issue_code(struct api *api, const char *user, const char *hash, const char *totp_secret,
		      bool must_change_password, char ret[USERS_SECRET_BYTES_MAX]);
/* Reserve one of the few places for a password hash in progress, and release it. */
bool users_begin_hash(struct api *api);
void users_end_hash(struct api *api);
/* users_charge() and users_begin_hash() in one step. */
[[nodiscard]] int users_charge_hash(struct api *api, const char *from, const char *user, struct err *e);
/* Bind @s to the stored credentials of its user, and return them. @ret_hash has PASSWORD_HASH_BYTES_MAX bytes. */
void users_bind_password(struct api *api, struct auth_session *s, char *ret_hash, struct second_factor_claim *ret_totp);
/* NET_ROLE_NONE: the session is no longer valid. */
enum net_role users_session_role(struct api *api, const struct auth_session *s);
/* Respond to a login with a new @session. */
void users_admit(struct api *api, struct auth_session session, reply_fn done, void *ctx);
/* users_login() for a local user. */
void password_login(struct api *api, const struct msgpack_object *params, const char *from, reply_fn done, void *ctx);

#endif
