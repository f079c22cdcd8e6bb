/* SPDX-License-Identifier: Apache-2.0
 * kedge login and kedge logout (docs/guides/login.md). Everything is [worker]. */
#ifndef KEDGE_CLI_LOGIN_H
#define KEDGE_CLI_LOGIN_H

#include "cli/arguments/prompt.h"
#include "cli/command.h"

#include <stdio.h>

struct json_t;

/* login.c */
int command_login(const struct args *args, struct err *e);

/* login_browser.c: complete @request in a browser on this computer. The caller owns @ret, the login. */
struct login_server;
[[nodiscard]] int login_with_browser(const struct login_server *s, struct json_t *request, struct json_t **ret,
				     struct err *e);

/* ---- login_manage.c ---- */

int command_logout(const struct args *args, struct err *e);
int command_login_ls(const struct args *args, struct err *e);
int command_login_rm(const struct args *args, struct err *e);

/* False: the certificate of @target is not from kedge login. */
bool login_describe(const struct rpc_target *target, struct net_identity *ret, usec_t *ret_expires);

/* Is it from kedge login, and has kedge logout deleted its key? */
bool login_has_logged_out(const struct rpc_target *target);

/* Revoke the login of @target. 0 also if it has no login, or one that has ended. */
[[nodiscard]] int login_revoke(const struct rpc_target *target, usec_t timeout, struct err *e);

/* No node of @target could be reached. If the reason is that its login has ended, say so in @e and return
 * PROTO_E_DENIED; otherwise return PROTO_E_UNREACHABLE. @was_refused: a TLS handshake failed. */
int login_explain_failure(const struct rpc_target *target, bool was_refused, struct err *e);

/* ---- login_server.c ---- */

struct login_server {
	struct rpc_target target; /* only the addresses */
	struct buf ca;            /* PEM */
};

/* Add the addresses in @list: [https://]HOST[:PORT], separated by commas. Host names are resolved now. */
[[nodiscard]] int login_server_resolve(struct login_server *s, const char *list, struct err *e);
/* Does nothing if @address is known, or if there is no room. */
void login_server_add(struct login_server *s, const char *address);

/* Download the cluster's CA into s->ca. PROTO_E_DENIED: it does not have the SHA-256 @fingerprint. */
[[nodiscard]] int login_server_fetch_ca(struct login_server *s, const char *fingerprint, struct err *e);

/* Post @request to the first node that proves itself by s->ca. The caller owns @ret. 0 or a PROTO_E_*. */
[[nodiscard]] int login_server_call(const struct login_server *s, const struct json_t *request, struct json_t **ret,
				    struct err *e);

/* The same for a new key for two-factor login, which the app shows with the name @user. */
[[nodiscard]] int login_server_offer_totp(const struct login_server *s, const char *user, struct json_t **ret,
					  struct err *e);

/* A string member, or "". */
const char *login_text(const struct json_t *object, const char *key);

/* Is @name PROVIDER/USER or a SID? */
bool user_is_in_directory(const char *name);

/* totp.c: draw the array @rows, whose strings have a 1 for each dark module. */
void totp_print_qr_code(const struct json_t *rows, FILE *out);

int command_access_ls(const struct args *args, struct err *e);
int command_grant(const struct args *args, struct err *e);
int command_user_enrol_totp(const struct args *args, struct err *e);
int command_user_reset_totp(const struct args *args, struct err *e);
int command_user_unlock(const struct args *args, struct err *e);
/* Wait until the web UI and the REST API are served, unless they are off. */
void user_await_http(const struct args *args);
int command_user_token(const struct args *args, struct err *e);
int command_user_password(const struct args *args, struct err *e);

#endif
