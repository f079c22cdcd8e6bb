/* SPDX-License-Identifier: Apache-2.0
 * The login of a local user: the password, the state of the account, and then the second factor.
 *
 * The password is hashed even for a missing or locked account, and all these failures get the same response. It thus
 * reveals neither a user's name nor whether a guess during a lockout was right. */
#include "features/identity/api/users.h"

#include "agent/api/requests/ctl_internal.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/password_rules.h"
#include "features/identity/api/second_factor.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define WRONG "wrong user name or password"

struct login {
	uv_work_t work;
	struct api *api;
	reply_fn done;
	void *ctx;
	char from[ADDRESS_BYTES_MAX], limit_key[NAME_BYTES_MAX + ADDRESS_BYTES_MAX];
	struct auth_session session;
	char password[PASSWORD_BYTES_MAX], hash[PASSWORD_HASH_BYTES_MAX];
	struct second_factor_claim totp;
	bool matches;
};

static void free_login(struct login *l)
{
	explicit_bzero(l, sizeof *l);
	free(l);
}

/* The name of a missing user is not recorded: it may be a password that was typed into the wrong field. */
static void refuse(struct login *l, const struct err *e, const char *detail)
{
	users_refuse(e, l->session.uid ? l->session.user : "", detail, l->done, l->ctx);
	free_login(l);
}

static void deny(struct login *l, const char *detail)
{
	struct login_policy_spec policy;
	struct err e = {0};

	accounts_policy(l->api, &policy);
	l->api->refused(l->api->ctx, l->from, detail[0] ? detail : WRONG);
	(void)err_set(&e, PROTO_E_DENIED, WRONG "%s",
		      policy.lockout_attempts || policy.inactivity_limit
			      ? ", or the account is locked or inactive: an administrator can unlock it"
			      : "");
	refuse(l, &e, detail);
}

/* A client learns that it needs a code by trying without one, which is no failure. */
static void second_factor_cb(void *ctx, const struct err *error)
{
	struct login *l = ctx;
	struct err e = *error;

	if (e.code == 0 || !l->totp.code[0])
		users_refund(l->api, l->from, l->limit_key);
	if (e.code == 0 && users_session_role(l->api, &l->session) == NET_ROLE_NONE)
		(void)err_set(&e, PROTO_E_DENIED, "the user has changed meanwhile: log in again");
	if (e.code < 0) {
		refuse(l, &e, second_factor_refuse(l->api, &l->totp, l->from, &e));
		return;
	}
	log_info("user %s logged in from %s", l->session.user, l->from);
	accounts_succeed(l->api, l->totp.account, "", l->from);
	users_admit(l->api, l->session, l->done, l->ctx);
	free_login(l);
}

static void verify_work(uv_work_t *work)
{
	struct login *l = work->data;

	l->matches = password_matches(l->hash, l->password);
}

/* The lockout is judged only now, so that concurrent attempts cannot exceed it. */
static void verified_cb(uv_work_t *work, int status)
{
	struct login *l = work->data;
	struct api *api = l->api;

	users_end_hash(api);
	if (status != 0 || !l->hash[0] || users_session_role(api, &l->session) == NET_ROLE_NONE) {
		deny(l, "");
	} else if (accounts_is_locked(api, l->totp.account, l->from)) {
		deny(l, ACCOUNT_LOCKED);
	} else if (!l->matches) {
		deny(l, accounts_fail(api, l->totp.account, l->from) ? "wrong password; " ACCOUNT_LOCKED : "");
	} else if (accounts_is_inactive(api, l->totp.account)) {
		deny(l, ACCOUNT_INACTIVE);
	} else {
		l->session.must_change_password = password_must_change(api, l->session.user, l->password);
		password_report_check(api, l->session.user, l->password, l->hash);
		explicit_bzero(l->password, sizeof l->password);
		second_factor_check(api, l->session.user, &l->totp, second_factor_cb, l);
	}
}

/* Strangers must not exhaust the rate limit of a familiar client either. */
static int charge(struct login *l, struct err *e)
{
	bool is_familiar = accounts_client(l->api, l->totp.account, l->from) == CLIENT_FAMILIAR;

	(void)snprintf(l->limit_key, sizeof l->limit_key, "%.63s%s%s", l->session.user, is_familiar ? " " : "",
		       is_familiar ? l->from : "");
	return users_charge_hash(l->api, l->from, l->limit_key, e);
}

void password_login(struct api *api, const struct msgpack_object *params, const char *from, reply_fn done, void *ctx)
{
	struct login *l = xcalloc(1, sizeof *l);
	struct err e = {0};
	bool is_valid;

	*l = (struct login){.work.data = l, .api = api, .done = done, .ctx = ctx};
	text_fit(l->from, sizeof l->from, from);
	text_fit(l->session.source, sizeof l->session.source, from);
	is_valid = unpack_str(unpack_key(params, "user"), l->session.user, NAME_BYTES_MAX) &&
		   unpack_str(unpack_key(params, "password"), l->password, sizeof l->password);
	users_bind_password(api, &l->session, l->hash, &l->totp);
	second_factor_read(params, &l->totp);
	if (!is_valid)
		(void)err_set(&e, PROTO_E_INVALID, "expected a user of at most %d bytes and a password of at most %d",
			      NAME_BYTES_MAX - 1, PASSWORD_BYTES_MAX - 1);
	if (is_valid && charge(l, &e) == 0)
		CHECK(service_queue_work(api->loop, &l->work, verify_work, verified_cb) == 0);
	else
		refuse(l, &e, "");
}
