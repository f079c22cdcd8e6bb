/* SPDX-License-Identifier: Apache-2.0
 * Checks the credentials of HTTP clients. */
#include "features/identity/api/users.h"

#include "agent/api/cluster/certs.h"
#include "agent/api/requests/ctl_internal.h"
#include "features/identity/api/directory.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/identity.h"
#include "features/identity/api/last_use.h"
#include "agent/api/kinds.h"
#include "features/identity/api/listed_sessions.h"
#include "features/identity/api/people.h"
#include "features/identity/api/role_grants.h"
#include "features/identity/api/second_factor.h"
#include "features/identity/api/shared_sessions.h"
#include "features/identity/api/token_expiry.h"
#include "features/identity/auth/auth.h"
#include "features/identity/kinds/login_policy.h"
#include "store/database/unreadable.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SESSION_LIFETIME (USEC_PER_SEC * 12 * 3600)
#define CODE_LIFETIME    (USEC_PER_SEC * 10 * 60)
#define RENEWAL_LIFETIME (USEC_PER_SEC * 60)
#define NOT_RECEIVED     "this node has not received the session yet: retry"
#define HASHES_MAX       2 /* each takes 19 MiB and a pool thread */

static const struct throttle_rate per_address = {12 * USEC_PER_SEC, 5}, per_user = {6 * USEC_PER_SEC, 20},
				  per_node = {250 * USEC_PER_MS, 40};

struct users {
	struct auth_sessions sessions;
	struct throttle addresses, names, node;
	unsigned n_hashes;
};

/* A login or a logout that waits for the cluster. */
struct waiting {
	struct api *api;
	reply_fn done;
	void *ctx;
	struct auth_session session;
	enum net_role role;
	usec_t lifetime;
};

static struct users *users_of(struct api *api)
{
	if (!identity_state(api)->users) {
		identity_state(api)->users = xcalloc(1, sizeof *identity_state(api)->users);
		identity_state(api)->users->addresses.seed = random_u64();
		identity_state(api)->users->names.seed = random_u64();
	}
	return identity_state(api)->users;
}

struct auth_sessions *users_sessions(struct api *api)
{
	return &users_of(api)->sessions;
}

struct users *users_free(struct users *users)
{
	if (users)
		auth_sessions_free(&users->sessions);
	free(users);
	return NULL;
}

bool users_begin_hash(struct api *api)
{
	if (users_of(api)->n_hashes >= HASHES_MAX)
		return false;
	identity_state(api)->users->n_hashes++;
	return true;
}

void users_end_hash(struct api *api)
{
	identity_state(api)->users->n_hashes--;
}

bool users_exist(struct api *api)
{
	char name[1][NAME_BYTES_MAX];

	return store_resource_names(api->store, user_kind.name, "", name, 1) > 0;
}

enum net_role users_role_named(const char *name)
{
	for (enum net_role role = NET_ROLE_ADMIN; role <= NET_ROLE_VIEWER; role++)
		if (strcmp(role_name(role), name) == 0)
			return role;
	return strcmp(role_name(NET_ROLE_AUDITOR), name) == 0 ? NET_ROLE_AUDITOR : NET_ROLE_NONE;
}

void users_format_time(usec_t delay, char ret[USER_TIME_BYTES])
{
	char text[32];

	clock_format(clock_cluster() + delay, text, sizeof text);
	(void)snprintf(ret, USER_TIME_BYTES, "%.19sZ", text);
}

/* ---- tokens and sessions ---- */

struct principal users_rights(const struct user_spec *user)
{
	struct principal who = {.role = NET_ROLE_MEMBER};

	text_fit(who.name, sizeof who.name, user->name);
	if (user->disabled)
		return who;
	(void)principal_grant(&who, NULL, users_role_named(user->role));
	for (size_t i = 0; i < user->n_projects; i++)
		(void)principal_grant(&who, user->projects[i].name, users_role_named(user->projects[i].role));
	return who;
}

/* These three fill in the zeroed @ret. False: the credential is not valid, or the user is missing or disabled. */
static bool load_user(struct api *api, const char *name, struct principal *ret)
{
	struct user_spec user;

	if (!kind_load(api, &user_ops, name, &user) || user.disabled ||
	    !store_spec_is_readable(api->store, user_ops.kind->name, name))
		return false;
	*ret = users_rights(&user);
	role_grants_add_for_user(api, name, ret);
	return !user.temporary || principal_has_rights(ret);
}

static bool load_token(struct api *api, const char *token, struct principal *ret)
{
	const char *dot = strchr(token + strlen(USERS_TOKEN_PREFIX), '.');
	char digest[DIGEST_BYTES_MAX];
	struct user_token_spec spec;

	if (!dot || !name_is_valid(dot + 1) || !kind_load(api, &user_token_ops, dot + 1, &spec))
		return false;
	kind_load_secret(api, user_token_kind.name, spec.name, "sha256", spec.sha256, sizeof spec.sha256);
	auth_digest(token, digest);
	if (strcmp(digest, spec.sha256) != 0 || users_role_named(spec.role) == NET_ROLE_NONE ||
	    !load_user(api, spec.user, ret) || !token_expiry_admits(api, &spec))
		return false;
	principal_restrict(ret, spec.only_project, users_role_named(spec.role));
	principal_set_credential(ret, user_token_kind.name, spec.name);
	return true;
}

/* A password session of s->user ends when one of these changes. */
static void bind_session(struct api *api, struct auth_session *s, const char *hash, const char *totp_secret)
{
	char both[PASSWORD_HASH_BYTES_MAX + TOTP_SECRET_BYTES_MAX];
	struct store_resource row;

	(void)store_resource(api->store, user_kind.name, s->user, &row);
	s->uid = row.uid;
	(void)snprintf(both, sizeof both, "%s%s%s", hash, totp_secret[0] ? " " : "", totp_secret);
	auth_digest(both, s->password_digest);
	explicit_bzero(both, sizeof both);
}

void users_bind_password(struct api *api, struct auth_session *s, char *ret_hash, struct second_factor_claim *ret_totp)
{
	kind_load_secret(api, user_kind.name, s->user, "password-hash", ret_hash, PASSWORD_HASH_BYTES_MAX);
	second_factor_load(api, resource_key(user_kind.name, s->user), ret_totp);
	bind_session(api, s, ret_hash, ret_totp->secret);
}

static bool load_session(struct api *api, const struct auth_session *s, struct principal *ret)
{
	char hash[PASSWORD_HASH_BYTES_MAX];
	struct auth_session current = *s;
	struct second_factor_claim totp;

	if (s->role != NET_ROLE_NONE) {
		*ret = (struct principal){.role = NET_ROLE_MEMBER};
		(void)principal_grant(ret, NULL, s->role);
		text_fit(ret->name, sizeof ret->name, s->user);
		return certs_is_valid(api, s->user, &s->proof) && principal_grant(ret, s->grant.project, s->grant.role);
	}
	users_bind_password(api, &current, hash, &totp);
	return current.uid == s->uid && strcmp(current.password_digest, s->password_digest) == 0 &&
	       load_user(api, s->user, ret);
}

bool users_session_rights(struct api *api, const struct auth_session *s, struct principal *ret)
{
	return load_session(api, s, ret);
}

enum net_role users_session_role(struct api *api, const struct auth_session *s)
{
	struct principal who = {0};

	return load_session(api, s, &who) ? principal_shown_role(&who) : NET_ROLE_NONE;
}

static const struct auth_session *find_session(struct api *api, const char *secret, bool is_code)
{
	const struct auth_session *s = auth_sessions_find(&users_of(api)->sessions, secret, clock_boottime());

	return s && s->is_code == is_code ? s : NULL;
}

/* False: @s has been idle for too long. */
static bool apply_policy(struct api *api, const char *secret, const struct auth_session *s, struct users_use *use)
{
	struct second_factor_claim totp = {0};
	struct login_policy_spec policy;
	bool exists = kind_load(api, &login_policy_ops, LOGIN_POLICY_NAME, &policy);

	use->has_password = !s->identity && s->role == NET_ROLE_NONE;
	if (use->has_password)
		second_factor_load(api, resource_key(user_kind.name, s->user), &totp);
	use->has_totp = totp.secret[0] != '\0';
	use->must_enrol = exists && policy.require_totp && use->has_password && !use->has_totp;
	use->must_change_password = s->must_change_password;
	use->idle_timeout = exists ? policy.idle_timeout : 0;
	return !idle_has_expired(api, secret, s->created, use->idle_timeout, use->is_activity);
}

static int authenticate_session(struct api *api, const char *secret, const char *from, struct users_use *use,
				struct principal *ret, struct err *e)
{
	const struct auth_session *local = find_session(api, secret, false);
	struct auth_session s = local ? *local : (struct auth_session){0};
	struct identity identity;
	int rc = local ? 0 : shared_sessions_find(api, secret, &s, &identity);

	if (rc == PROTO_E_NO_LEADER)
		return err_set(e, rc, NOT_RECEIVED);
	if (rc == 0 && !apply_policy(api, secret, &s, use))
		(void)err_set(e, PROTO_E_DENIED, "the session was idle for too long: log in again");
	else if (rc == 0 && (listed_sessions_has_ended(api, &s) || people_session_has_ended(api, &s)))
		(void)err_set(e, PROTO_E_DENIED, "the session was revoked or has expired: log in again");
	else if (rc == 0 && s.identity)
		return identity_principal(api, s.identity, from, ret, e);
	else if (rc == 0 && load_session(api, &s, ret))
		return 0;
	else
		(void)err_set(e, PROTO_E_DENIED,
			      "the credential is unknown or has expired: log in again, or check the token");
	if (local)
		auth_sessions_remove(&users_of(api)->sessions, local);
	else if (rc == 0)
		shared_sessions_end(api, secret, NULL, NULL);
	return PROTO_E_DENIED;
}

void users_name_session(const char *secret, struct principal *who)
{
	char id[NAME_BYTES_MAX];

	shared_sessions_id(secret, id);
	id[PEOPLE_ID_LENGTH] = '\0';
	principal_set_credential(who, SESSION_KIND, id);
}

int users_authenticate(struct api *api, const char *secret, const char *from, struct users_use *use,
		       struct principal *ret, struct err *e)
{
	struct principal who = {0};
	int rc = 0;

	if (strncmp(secret, USERS_TOKEN_PREFIX, strlen(USERS_TOKEN_PREFIX)) != 0)
		rc = authenticate_session(api, secret, from, use, &who, e);
	else if (!load_token(api, secret, &who))
		rc = err_set(e, PROTO_E_DENIED,
			     "the token is unknown, expired or revoked: create one with kedge user token");
	if (rc == 0 && !who.credential[0])
		users_name_session(secret, &who);
	if (rc == 0)
		*ret = who;
	return rc;
}

void users_end_sessions(struct api *api)
{
	shared_sessions_end_all(api);
	if (identity_state(api)->users)
		auth_sessions_free(&identity_state(api)->users->sessions);
}

/* ---- logging in and out ---- */

static void refuse(reply_fn done, void *ctx, int code, const char *text)
{
	struct buf response = {0};

	ctl_pack_error(&response, 0, code, text);
	call_deliver(&response, done, ctx);
	buf_free(&response);
}

/* The result is for the audit trail. Clients only get the error. */
void users_refuse(const struct err *e, const char *user, const char *detail, reply_fn done, void *ctx)
{
	struct buf response = {0};
	struct pack p = {.out = &response};

	pack_array(&p);
	pack_u64(&p, 1);
	pack_u64(&p, 0);
	proto_error_pack(&p, e->code, e->text, &e->keys);
	pack_map(&p);
	pack_kv_str(&p, "user", user);
	pack_kv_str(&p, "detail", detail);
	pack_end(&p);
	pack_end(&p);
	call_deliver(&response, done, ctx);
	buf_free(&response);
}

/* Closes the result in @p, and frees it and @w. */
static void respond(struct waiting *w, struct pack *p)
{
	pack_end(p);
	pack_end(p);
	call_deliver(p->out, w->done, w->ctx);
	buf_free(p->out);
	free(w);
}

static void ended_cb(void *ctx, const char *)
{
	struct buf response = {0};
	struct pack p = {.out = &response};

	ctl_begin_result(&p);
	respond(ctx, &p);
}

void users_logout(struct api *api, const char *secret, reply_fn done, void *ctx)
{
	const struct auth_session *local = find_session(api, secret, false);
	struct auth_session shared;
	int rc = shared_sessions_find(api, secret, &shared, NULL);
	bool has_row = rc == 0 || (local && local->is_listed);
	struct waiting *w;

	if (rc == PROTO_E_NO_LEADER) {
		refuse(done, ctx, rc, NOT_RECEIVED);
		return;
	}
	if (local)
		auth_sessions_remove(&users_of(api)->sessions, local);
	w = xcalloc(1, sizeof *w);
	*w = (struct waiting){.done = done, .ctx = ctx};
	if (has_row)
		shared_sessions_end(api, secret, ended_cb, w);
	else
		ended_cb(w, NULL);
}

static void begun_cb(void *ctx, const char *secret)
{
	char local[AUTH_SECRET_BYTES], expires[USER_TIME_BYTES];
	struct buf response = {0};
	struct pack p = {.out = &response};
	struct waiting *w = ctx;

	w->session.is_listed = secret != NULL;
	if (secret && strchr(secret, '.'))
		free(w->session.identity);
	else if (secret)
		auth_sessions_insert(&users_of(w->api)->sessions, &w->session, clock_boottime(), secret);
	else
		auth_sessions_add(&users_of(w->api)->sessions, &w->session, clock_boottime(), local);
	users_format_time(w->lifetime, expires);
	ctl_begin_result(&p);
	pack_kv_str(&p, "session", secret ? secret : local);
	pack_kv_str(&p, "user", w->session.user);
	pack_kv_str(&p, "role", role_name(w->role));
	pack_kv_str(&p, "expires", expires);
	respond(w, &p);
}

static void begin_session(struct api *api, struct auth_session session, enum net_role role, usec_t lifetime,
			  reply_fn done, void *ctx)
{
	struct waiting *w = xcalloc(1, sizeof *w);

	session.is_code = false;
	session.index = store_applied(api->store);
	session.created = clock_cluster();
	session.expires = clock_boottime() + lifetime;
	*w = (struct waiting){api, done, ctx, session, role, lifetime};
	shared_sessions_add(api, session, lifetime, begun_cb, w);
}

void users_admit(struct api *api, struct auth_session session, reply_fn done, void *ctx)
{
	begin_session(api, session, users_session_role(api, &session), SESSION_LIFETIME, done, ctx);
}

bool users_admit_identity(struct api *api, const struct identity *id, const char *from, reply_fn done, void *ctx)
{
	struct auth_session session = {0};
	struct principal who;
	struct err e = {0};

	identity_name(id, session.user);
	text_fit(session.source, sizeof session.source, from);
	if (identity_principal(api, id, from, &who, &e) < 0) {
		api->refused(api->ctx, from, "a user of an identity provider has no rights");
		users_refuse(&e, session.user, e.text, done, ctx);
		return false;
	}
	session.identity = xcalloc(1, sizeof *id);
	*session.identity = *id;
	log_info("user %s logged in from %s", session.user, from);
	begin_session(api, session, principal_shown_role(&who),
		      providers_find(api, id->provider)->spec.session_lifetime, done, ctx);
	return true;
}

static void redeem_code(struct api *api, const struct msgpack_object *value, const char *from, reply_fn done, void *ctx)
{
	char code[AUTH_SECRET_BYTES];
	const struct auth_session *found = unpack_str(value, code, sizeof code) ? find_session(api, code, true) : NULL;
	struct auth_session session;

	if (!found || users_session_role(api, found) == NET_ROLE_NONE) {
		refuse(done, ctx, PROTO_E_DENIED, "the link has been used or has expired: run kedge ui again");
		return;
	}
	session = *found;
	text_fit(session.source, sizeof session.source, from);
	auth_sessions_remove(&identity_state(api)->users->sessions, found);
	users_admit(api, session, done, ctx);
}

static usec_t longer(usec_t a, usec_t b)
{
	return a > b ? a : b;
}

/* An attempt is charged in advance, so that concurrent attempts cannot exceed the limits. */
static int charge(struct api *api, const char *from, const char *user, bool needs_hash, struct err *e)
{
	struct users *u = users_of(api);
	usec_t now = clock_boottime(), delay = throttle_delay(&u->node, per_node, "", now);

	delay = longer(delay, throttle_delay(&u->addresses, per_address, from, now));
	if (user)
		delay = longer(delay, throttle_delay(&u->names, per_user, user, now));
	if (delay > 0 || (needs_hash && !users_begin_hash(api)))
		return err_set(e, PROTO_E_TOO_MANY, "too many login attempts: try again in %u s",
			       (unsigned)(delay / USEC_PER_SEC) + 1);
	throttle_charge(&u->node, per_node, "", now);
	throttle_charge(&u->addresses, per_address, from, now);
	if (user)
		throttle_charge(&u->names, per_user, user, now);
	return 0;
}

int users_charge(struct api *api, const char *from, const char *user, struct err *e)
{
	return charge(api, from, user, false, e);
}

int users_charge_hash(struct api *api, const char *from, const char *user, struct err *e)
{
	return charge(api, from, user, true, e);
}

void users_refund(struct api *api, const char *from, const char *user)
{
	throttle_refund(&users_of(api)->addresses, per_address, from);
	if (user)
		throttle_refund(&identity_state(api)->users->names, per_user, user);
}

void users_login(struct api *api, const struct msgpack_object *params, const char *from, reply_fn done, void *ctx)
{
	if (unpack_key(params, "code"))
		redeem_code(api, unpack_key(params, "code"), from, done, ctx);
	else if (!directory_login(api, params, from, done, ctx))
		password_login(api, params, from, done, ctx);
}

void users_issue_code(struct api *api, const char *user, const char *hash, const char *totp_secret,
		      bool must_change_password, char ret[USERS_SECRET_BYTES_MAX])
{
	struct auth_session code = {.is_code = true, .expires = clock_boottime() + RENEWAL_LIFETIME};

	text_fit(code.user, sizeof code.user, user);
	code.must_change_password = must_change_password;
	bind_session(api, &code, hash, totp_secret);
	auth_sessions_add(&users_of(api)->sessions, &code, clock_boottime(), ret);
}

struct login_link {
	const char *code, *expires;
};

#define S struct login_link
static const struct result_key login_link_keys[] = {
	{"code", RESULT_STRING, FROM(code),
	 .help = "for one login to the web UI of the receiving node, with the caller's name and role"},
	{"expires", RESULT_TIME, FROM(expires)},
	{0},
};
#undef S
const struct result login_link_result = {"LoginLink", login_link_keys};

/* A code and its session depend on the certificate that created them. Other credentials cannot create one. */
void method_user_link(struct api *api, struct request *r)
{
	struct auth_session code = {
		.is_code = true, .role = principal_shown_role(&r->who), .expires = clock_boottime() + CODE_LIFETIME};
	char secret[AUTH_SECRET_BYTES], expires[USER_TIME_BYTES];
	struct buf result = {0};

	if (!r->conn || net_identity_is_login(net_conn_identity(r->conn))) {
		ctl_answer(r, PROTO_E_DENIED, "only kedge ui can create a login link, and not with kedge login", NULL);
		return;
	}
	if (r->who.is_temporary) {
		ctl_answer(r, PROTO_E_DENIED, "a login link would outlast your role grant: log in to the web UI", NULL);
		return;
	}
	code.grant = net_conn_identity(r->conn)->grant;
	code.proof = net_conn_identity(r->conn)->proof;
	text_fit(code.user, sizeof code.user, r->who.name);
	auth_sessions_add(&users_of(api)->sessions, &code, clock_boottime(), secret);
	users_format_time(CODE_LIFETIME, expires);
	result_encode(&login_link_result, &(struct login_link){secret, expires}, &result);
	ctl_answer(r, 0, "", &result);
	buf_free(&result);
}
