/* SPDX-License-Identifier: Apache-2.0
 * The methods that change a user's tokens, password and second factor. The receiving node reads the user from the
 * leader and applies documents, all with the caller's rights. A token or a password creates a missing user.
 *
 * When users change their own credentials, the current password and code take the place of those rights. */
#include "features/identity/api/users.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/kinds.h"
#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/password_rules.h"
#include "features/identity/api/second_factor.h"
#include "features/identity/auth/auth.h"
#include "features/identity/api/credential_update.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define APPLY_PATIENCE        (2 * USEC_PER_SEC)
#define TOKEN_SECONDS_DEFAULT (90ULL * 86400)
#define TOKEN_SECONDS_MAX     (3650ULL * 86400)

/* The audit trail skips methods that every role may call. */
static void audit_own_change(const struct credential_update *u, int code)
{
	audit_record(audit_state(u->api)->audit, code == 0 ? AUDIT_ACCESS : AUDIT_CREDENTIAL,
		     &(struct audit_event){{[AUDIT_USER] = u->user,
					    [AUDIT_CREDENTIAL_ID] = u->request->who.credential,
					    [AUDIT_ROLE] = principal_role_name(&u->request->who),
					    [AUDIT_SOURCE] = u->who.source,
					    [AUDIT_VIA] = "http",
					    [AUDIT_ACTION] = u->request->method->name,
					    [AUDIT_OUTCOME] = code == 0 ? "ok" : proto_error_symbol(code)}});
}

#define S struct credential_update
static const struct result_key credential_keys[] = {
	{"user", RESULT_STRING, FROM(user)},
	{"role", RESULT_STRING, FROM(role_name)},
	{"project", RESULT_STRING | OR_NULL, FROM(project), .help = "to which the role is limited"},
	{"token", RESULT_STRING | OR_ABSENT, FROM(token), .help = "it is not shown again"},
	{"id", RESULT_STRING | OR_ABSENT, FROM(id), .help = "of the token or the grant"},
	{"expires", RESULT_TIME | OR_ABSENT, FROM(expires)},
	{"code", RESULT_STRING | OR_ABSENT, FROM(code),
	 .help = "for one login, after a change of your own credentials"},
	{"vm", RESULT_STRING | OR_ABSENT, FROM(vm), .help = "of a grant"},
	{"password", RESULT_STRING | OR_ABSENT, FROM(new_password),
	 .help = "of the user that a grant has created; it is not shown again"},
	{"addresses", RESULT_STRING | AS_LIST | OR_ABSENT, EACH(addresses.v, addresses.n),
	 .help = "where the holder of a grant logs in"},
	{0},
};
#undef S
const struct result credential_result = {"UserCredential", credential_keys};

static void finish_with(struct credential_update *u, int code, const char *text, const struct err_keys *keys)
{
	struct buf result = {0};

	/* The change has ended the caller's session, and the authenticator's next code may be 30 s away. */
	if (u->revision && code == 0)
		users_issue_code(u->api, u->user, u->hash[0] ? u->hash : u->current_hash,
				 u->totp_change == TOTP_REMOVE ? "" : u->totp.secret,
				 !u->hash[0] && password_must_change(u->api, u->user, u->current), u->code);
	u->role_name = u->vm[0] ? ROLE_CONSOLE : role_name(u->role);
	result_encode(&credential_result, u, &result);
	if (u->revision)
		audit_own_change(u, code);
	if (code < 0)
		ctl_fail_with(u->request, code, text, keys);
	else
		ctl_answer(u->request, 0, "", &result);
	buf_free(&result);
	explicit_bzero(u, sizeof *u);
	free(u);
}

static void finish(struct credential_update *u, int code, const char *text)
{
	finish_with(u, code, text, NULL);
}

static void refuse_param(struct credential_update *u, const char *param, const char *text)
{
	struct err e = {0};

	(void)err_field(&e, PROTO_E_INVALID, "%s", param);
	finish_with(u, PROTO_E_INVALID, text, &e.keys);
}

static bool is_applied_here(const struct credential_update *u)
{
	struct store_resource row;

	if (u->id[0])
		return store_resource(u->api->store, (u->vm[0] ? &role_grant_kind : &user_token_kind)->name, u->id,
				      &row);
	return store_resource(u->api->store, user_kind.name, u->user, &row) && row.revision > u->replaced;
}

void user_credentials_step(struct api *api, usec_t now)
{
	for (struct credential_update **at = &identity_state(api)->updates, *u; (u = *at);) {
		if (now < u->deadline && !is_applied_here(u)) {
			at = &u->next;
			continue;
		}
		*at = u->next;
		finish(u, 0, "");
	}
}

/* The response waits for this node's state, so that the caller can use the new credential immediately. */
static void applied_cb(void *ctx, const struct reply *reply)
{
	struct credential_update *u = ctx;

	if (reply->error.code == 0 && u->hash[0])
		password_report_check(u->api, u->user, u->password, u->hash);
	if (reply->error.code != 0 || is_applied_here(u)) {
		finish_with(u, reply->error.code, reply->error.text, &reply->error.keys);
	} else {
		u->deadline = clock_boottime() + APPLY_PATIENCE;
		u->next = identity_state(u->api)->updates;
		identity_state(u->api)->updates = u;
	}
}

static bool is_grant_in(const struct msgpack_object *grant, const char *project)
{
	char name[NAME_BYTES_MAX];

	return unpack_str(unpack_key(grant, "name"), name, sizeof name) && strcmp(name, project) == 0;
}

static void pack_grants(const struct credential_update *u, const struct msgpack_object *old, struct pack *p)
{
	pack_key(p, "projects");
	pack_array(p);
	for (size_t i = 0; i < unpack_count(old); i++)
		if (!is_grant_in(unpack_at(old, i), u->project))
			pack_copy(p, unpack_at(old, i));
	pack_map(p);
	pack_kv_str(p, "name", u->project);
	pack_kv_str(p, "role", role_name(u->role));
	pack_end(p);
	pack_end(p);
}

static bool is_replaced(const struct credential_update *u, const char *field)
{
	if (u->totp_change != TOTP_KEEP)
		return strcmp(field, USER_TOTP_FIELD) == 0;
	return strcmp(field, u->project[0] ? "projects" : "role") == 0 || strcmp(field, "password-hash") == 0 ||
	       strcmp(field, USER_HISTORY_FIELD) == 0;
}

/* @old is the current document, or NULL. */
static void pack_user(const struct credential_update *u, const struct msgpack_object *old, struct pack *p)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX];

	pack_map(p);
	if (u->totp_change != TOTP_KEEP)
		pack_kv_str(p, USER_TOTP_FIELD, u->totp_change == TOTP_SET ? u->totp.secret : USER_TOTP_NONE);
	else if (u->project[0])
		pack_grants(u, unpack_key(old, "projects"), p);
	else
		pack_kv_str(p, "role", u->role == NET_ROLE_MEMBER ? USER_ROLE_NONE : role_name(u->role));
	if (u->hash[0])
		pack_kv_str(p, "password-hash", u->hash);
	if (u->hash[0] && (u->history.n_kept > 0 || unpack_key(old, USER_HISTORY_FIELD)))
		password_history_pack(&u->history, p);
	if (!old) {
		pack_kv_str(p, "kind", user_kind.name);
		pack_kv_str(p, "name", u->user);
	}
	if (!old && u->project[0])
		pack_kv_str(p, "role", USER_ROLE_NONE);
	for (size_t i = 0; unpack_pair(old, i, &key, &value); i++) {
		if (unpack_str(key, name, sizeof name) && !is_replaced(u, name)) {
			pack_key(p, name);
			pack_copy(p, value);
		}
	}
	pack_end(p);
}

static void pack_token(const struct credential_update *u, struct pack *p)
{
	char digest[DIGEST_BYTES_MAX], now[USER_TIME_BYTES];

	users_format_time(0, now);
	auth_digest(u->token, digest);
	pack_map(p);
	pack_kv_str(p, "kind", user_token_kind.name);
	pack_kv_str(p, "name", u->id);
	pack_kv_str(p, "user", u->user);
	pack_kv_str(p, "role", role_name(u->role));
	if (u->project[0])
		pack_kv_str(p, "only-project", u->project);
	pack_kv_str(p, "expires", u->expires);
	if (u->renew[0])
		pack_kv_str(p, "renew", u->renew);
	pack_kv_str(p, "issued", now);
	pack_kv_str(p, "sha256", digest);
	pack_end(p);
}

static void apply(struct credential_update *u, const struct msgpack_object *user)
{
	struct buf params = {0};
	struct pack p = {.out = &params};
	bool consents = false;

	(void)unpack_u64(unpack_key(user, "revision"), &u->replaced);
	(void)unpack_bool(unpack_key(u->request->params, "remove_last_admin"), &consents);
	pack_map(&p);
	call_pack(&p, ARGS(ARG_NEW_SESSION, ARG_IF(consents, ARG_BOOL("remove_last_admin", true))));
	pack_key(&p, "documents");
	pack_array(&p);
	if (u->vm[0])
		console_grant_pack(u, user, &p);
	else if (!user || !u->token[0])
		pack_user(u, unpack_key(user, "spec"), &p);
	if (u->token[0])
		pack_token(u, &p);
	pack_end(&p);
	pack_key(&p, "preconditions");
	pack_array(&p);
	pack_map(&p);
	pack_kv_str(&p, "kind", user_kind.name);
	pack_kv_str(&p, "name", u->user);
	pack_kv_u64(&p, "revision", u->revision ? u->revision : u->replaced);
	pack_end(&p);
	pack_end(&p);
	pack_end(&p);
	call_packed(ctl_caller_as(u->request->ctl, &u->who), "resource.apply", &params, applied_cb, u);
	buf_free(&params);
}

static enum net_role role_in(const struct msgpack_object *map)
{
	char role[16] = "";

	(void)unpack_str(unpack_key(map, "role"), role, sizeof role);
	return users_role_named(role);
}

/* The user's roles where the update applies. A token without a project applies everywhere. */
static struct principal held_roles(const struct credential_update *u, const struct msgpack_object *spec)
{
	const struct msgpack_object *grants = unpack_key(spec, "projects");
	struct principal who = {.role = NET_ROLE_MEMBER};

	(void)principal_grant(&who, NULL, role_in(spec));
	for (size_t i = 0; i < unpack_count(grants); i++)
		if (u->project[0] ? is_grant_in(unpack_at(grants, i), u->project) : u->token[0] != '\0')
			(void)principal_grant(&who, NULL, role_in(unpack_at(grants, i)));
	return who;
}

static void read_cb(void *ctx, const struct reply *reply)
{
	struct credential_update *u = ctx;
	struct err e = reply->error;
	const struct msgpack_object *user = reply->result;
	struct principal roles = held_roles(u, unpack_key(user, "spec"));
	enum net_role held = user ? principal_shown_role(&roles) : NET_ROLE_VIEWER;

	if (u->role == NET_ROLE_NONE)
		u->role = held == NET_ROLE_MEMBER && (u->project[0] || u->token[0]) ? NET_ROLE_VIEWER : held;
	if (user && u->token[0] && !principal_has_role(&roles, "", u->role))
		(void)err_set(&e, PROTO_E_CONFLICT, "user '%s' has the role %s, which a token cannot exceed: %s %s",
			      u->user, held == NET_ROLE_MEMBER ? USER_ROLE_NONE : role_name(held), "kedge edit user",
			      u->user);
	if (e.code == 0 || (e.code == PROTO_E_NOT_FOUND && u->totp_change == TOTP_KEEP))
		apply(u, user);
	else
		finish(u, e.code, e.text);
}

static void read_user(struct credential_update *u)
{
	call_send(ctl_caller_as(u->request->ctl, &u->who), "resource.get",
		  ARGS(ARG_STR("kind", user_kind.name), ARG_STR("name", u->user)), read_cb, u);
}

static void second_factor_cb(void *ctx, const struct err *e)
{
	struct credential_update *u = ctx;

	if (u->revision && e->code == 0)
		users_refund(u->api, u->who.source, u->user);
	else if (u->revision)
		audit_count_failed_login(audit_state(u->api)->audit, u->who.source);
	if (u->revision && u->totp_change != TOTP_SET && u->totp.code[0] && e->code == PROTO_E_INVALID)
		(void)accounts_fail(u->api, u->totp.account, u->who.source);
	if (e->code == 0)
		read_user(u);
	else
		finish_with(u, e->code, e->text, &e->keys);
}

static void check_second_factor(struct credential_update *u)
{
	u->totp.account = resource_key(user_kind.name, u->user);
	second_factor_read(u->request->params, &u->totp);
	second_factor_check(u->api, u->user, &u->totp, second_factor_cb, u);
}

/* NULL: the request has been refused. */
static struct credential_update *begin(struct api *api, struct request *r)
{
	const struct msgpack_object *role = unpack_key(r->params, "role");
	struct credential_update *u = xcalloc(1, sizeof *u);
	char name[16] = "";

	*u = (struct credential_update){
		.work.data = u, .api = api, .request = r, .who = r->who, .project = r->who.project};
	(void)unpack_str(role, name, sizeof name);
	u->role = users_role_named(name);
	if (!unpack_str(unpack_key(r->params, "name"), u->user, sizeof u->user) || !name_is_valid(u->user))
		finish(u, PROTO_E_INVALID, "invalid user name: use at most 63 letters, digits, '.', '_' and '-'");
	else if (role && u->role == NET_ROLE_NONE)
		finish(u, PROTO_E_INVALID, "the role must be viewer, auditor, operator or admin");
	else
		return u;
	return NULL;
}

void method_user_token(struct api *api, struct request *r)
{
	struct credential_update *u = begin(api, r);
	uint64_t seconds = TOKEN_SECONDS_DEFAULT;
	char secret[AUTH_SECRET_BYTES];
	bool renews;

	if (!u)
		return;
	(void)unpack_u64(unpack_key(r->params, "expires_sec"), &seconds);
	if (seconds == 0 || seconds > TOKEN_SECONDS_MAX) {
		finish(u, PROTO_E_INVALID, "the lifetime of a token must be from 1 s to 3650 days");
		return;
	}
	if (unpack_bool(unpack_key(r->params, "renew"), &renews) && renews)
		(void)snprintf(u->renew, sizeof u->renew, "%llus", (unsigned long long)seconds);
	auth_secret_new(secret);
	(void)snprintf(u->id, sizeof u->id, "%.48s-%012llx", u->user, (unsigned long long)(random_u64() >> 16));
	(void)snprintf(u->token, sizeof u->token, USERS_TOKEN_PREFIX "%s.%s", secret, u->id);
	users_format_time(seconds * USEC_PER_SEC, u->expires);
	read_user(u);
}

static void hash_work(uv_work_t *work)
{
	struct credential_update *u = work->data;

	u->is_wrong = u->revision && !password_matches(u->current_hash, u->current);
	u->is_reused = !u->is_wrong && password_history_has(&u->history, u->password);
	if (u->is_wrong || u->is_reused || !u->password[0] || password_hash(u->password, u->hash) < 0)
		u->hash[0] = '\0';
}

static void hashed_cb(uv_work_t *work, int status)
{
	struct credential_update *u = work->data;

	users_end_hash(u->api);
	if (u->revision && accounts_is_locked(u->api, u->totp.account, u->who.source)) {
		finish(u, PROTO_E_DENIED, ACCOUNT_LOCKED ": wait, or have an administrator unlock it");
	} else if (u->revision && accounts_is_inactive(u->api, u->totp.account)) {
		finish(u, PROTO_E_DENIED, ACCOUNT_INACTIVE ": have an administrator unlock it");
	} else if (u->is_wrong) {
		audit_count_failed_login(audit_state(u->api)->audit, u->who.source);
		(void)accounts_fail(u->api, u->totp.account, u->who.source);
		refuse_param(u, "current", "the current password is wrong");
	} else if (u->is_reused) {
		if (u->revision)
			users_refund(u->api, u->who.source, u->user);
		refuse_param(u, "password", "this password was used recently: choose another");
	} else if (status == 0 && (u->hash[0] || !u->password[0])) {
		check_second_factor(u);
	} else {
		finish(u, PROTO_E_INTERNAL, "this node does not have enough memory to hash the password");
	}
}

/* False: the request has been refused. */
static bool read_password(struct credential_update *u)
{
	char rule[PASSWORD_RULE_BYTES], text[2 * PASSWORD_RULE_BYTES];
	struct login_policy_spec policy;

	accounts_policy(u->api, &policy);
	if (unpack_str(unpack_key(u->request->params, "password"), u->password, sizeof u->password) &&
	    password_obeys(&policy, u->password))
		return true;
	(void)snprintf(text, sizeof text, "a password must have %s and at most 1024 bytes",
		       password_rule(&policy, rule));
	refuse_param(u, "password", text);
	return false;
}

static void start_hash(struct credential_update *u)
{
	if (u->password[0])
		password_history_load(u->api, u->user, &u->history);
	if (users_begin_hash(u->api))
		CHECK(service_queue_work(u->api->loop, &u->work, hash_work, hashed_cb) == 0);
	else
		finish(u, PROTO_E_TOO_MANY, "this node is busy checking other passwords: try again");
}

void method_user_password(struct api *api, struct request *r)
{
	struct credential_update *u = begin(api, r);

	if (u && read_password(u))
		start_hash(u);
}

void method_user_grant(struct api *api, struct request *r)
{
	struct credential_update *u = begin(api, r);
	struct err e = {0};

	if (u && console_grant_prepare(u, &e) < 0)
		finish_with(u, e.code, e.text, &e.keys);
	else if (u)
		start_hash(u);
}

/* False: @name cannot log in with a password. */
static bool load_current(struct credential_update *u, const char *name)
{
	struct store_resource row;
	struct user_spec user;

	if (!name_is_valid(name) || !kind_load(u->api, &user_ops, name, &user) || user.disabled ||
	    !store_resource(u->api->store, user_kind.name, name, &row))
		return false;
	text_fit(u->user, sizeof u->user, name);
	u->revision = row.revision;
	kind_load_secret(u->api, user_kind.name, name, "password-hash", u->current_hash, sizeof u->current_hash);
	second_factor_load(u->api, resource_key(user_kind.name, name), &u->totp);
	return u->current_hash[0] != '\0';
}

static struct credential_update *begin_own(struct api *api, struct request *r)
{
	struct credential_update *u = xcalloc(1, sizeof *u);

	*u = (struct credential_update){
		.work.data = u, .api = api, .request = r, .who.role = NET_ROLE_ADMIN, .project = ""};
	memcpy(u->who.name, r->who.name, sizeof u->who.name);
	memcpy(u->who.source, r->who.source, sizeof u->who.source);
	memcpy(u->who.credential, r->who.credential, sizeof u->who.credential);
	(void)unpack_str(unpack_key(r->params, "current"), u->current, sizeof u->current);
	return u;
}

/* False: the request has been refused. */
static bool load_own(struct credential_update *u)
{
	if (u->request->host && load_current(u, u->request->who.name))
		return true;
	if (u->password[0])
		finish(u, PROTO_E_CONFLICT,
		       "this login has no password in the cluster: change it at your identity "
		       "provider, or have an administrator set one (kedge user password)");
	else
		refuse_param(
			u, "current",
			"this login has no password in the cluster, so it cannot change its two-factor login here");
	return false;
}

static void check_own(struct credential_update *u)
{
	struct err e = {0};

	if (users_charge(u->api, u->who.source, u->user, &e) < 0)
		finish(u, e.code, e.text);
	else
		start_hash(u);
}

void method_user_change_password(struct api *api, struct request *r)
{
	struct credential_update *u = begin_own(api, r);

	if (read_password(u) && load_own(u))
		check_own(u);
}

/* False: the request has been refused. */
static bool read_totp_secret(struct credential_update *u)
{
	u->totp_change = TOTP_SET;
	if (unpack_str(unpack_key(u->request->params, "secret"), u->totp.secret, sizeof u->totp.secret) &&
	    totp_secret_is_valid(u->totp.secret))
		return true;
	refuse_param(u, "secret", "the secret must have " TOTP_SECRET_RULE ": get one from user.new_totp");
	return false;
}

void method_user_enrol_totp(struct api *api, struct request *r)
{
	struct credential_update *u = begin_own(api, r);

	if (!load_own(u))
		return;
	if (u->totp.secret[0])
		finish(u, PROTO_E_CONFLICT, "two-factor login is already on: turn it off first, with a code");
	else if (read_totp_secret(u))
		check_own(u);
}

void method_user_remove_totp(struct api *api, struct request *r)
{
	struct credential_update *u = begin_own(api, r);

	u->totp_change = TOTP_REMOVE;
	if (!load_own(u))
		return;
	if (u->totp.secret[0])
		check_own(u);
	else
		refuse_param(u, SECOND_FACTOR_PARAM, "two-factor login is already off");
}

void method_user_set_totp(struct api *api, struct request *r)
{
	struct credential_update *u = begin(api, r);

	if (u && read_totp_secret(u))
		check_second_factor(u);
}

void method_user_reset_totp(struct api *api, struct request *r)
{
	struct credential_update *u = begin(api, r);

	if (!u)
		return;
	u->totp_change = TOTP_REMOVE;
	read_user(u);
}
