/* SPDX-License-Identifier: Apache-2.0
 * The second factor of directory users.
 *
 * The key is stored under the account's SID, so it follows a rename, and a reused name does not inherit it. A user
 * enrols as a part of the login, so a password alone never yields a session. A login with a code adds a digest of the
 * key to the identity's methods, and every request compares it with the stored key: a reset, a new key or a stricter
 * policy thus ends the earlier sessions and logins on all nodes. */
#include "features/identity/api/directory_users.h"

#include "agent/api/kinds.h"
#include "agent/api/objects/effects.h"
#include "agent/api/requests/ctl_internal.h"
#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"
#include "features/identity/auth/auth.h"
#include "features/identity/kinds/directory_user.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PROOF_BYTES    48
#define APPLY_PATIENCE (5 * USEC_PER_SEC)

const struct param params_directory_user[] = {
	{"name", PARAM_STRING, "the SID, or PROVIDER/USER as at the last login", .required = true},
	{0},
};

struct directory_login {
	struct directory_login *next; /* while an enrolment is committed, but not yet applied here */
	usec_t deadline;
	struct api *api;
	struct identity identity;
	char user[PRINCIPAL_BYTES_MAX], from[ADDRESS_BYTES_MAX];
	struct second_factor_claim claim;
	bool is_enrolment;
	directory_users_done done;
	void *ctx;
};

/* A SID that is no valid name has no object. */
static struct resource_key key_of(const struct identity *id)
{
	return resource_key(directory_user_kind.name, name_is_valid(id->subject) ? id->subject : "");
}

static const char *proof_of(const struct second_factor_claim *claim, char ret[PROOF_BYTES])
{
	char digest[DIGEST_BYTES_MAX];

	auth_digest(claim->secret, digest);
	(void)snprintf(ret, PROOF_BYTES, "totp:%.32s\n", digest);
	return ret;
}

bool directory_users_need_code(struct api *api)
{
	struct login_policy_spec policy;

	accounts_policy(api, &policy);
	return policy.require_totp && !policy.exempt_directories;
}

int directory_users_admit(struct api *api, const struct identity_provider *p, const struct identity *id, struct err *e)
{
	struct second_factor_claim stored;
	char proof[PROOF_BYTES];
	bool is_proved;

	if (identity_provider_is_oidc(p))
		return 0;
	second_factor_load(api, key_of(id), &stored);
	if (stored.secret[0])
		is_proved = strstr(id->methods, proof_of(&stored, proof)) != NULL;
	else
		is_proved = !strstr(id->methods, "totp:") && !directory_users_need_code(api);
	explicit_bzero(&stored, sizeof stored);
	return is_proved ? 0
			 : err_set_in(e, PROTO_E_DENIED, SECOND_FACTOR_PARAM,
				      "two-factor login is now required, or its key has changed: log in again");
}

/* ---- logins ---- */

static void finish(struct directory_login *l, const struct err *e, const char *detail)
{
	l->done(l->ctx, e->code == 0 ? &l->identity : NULL, e, detail);
	explicit_bzero(l, sizeof *l);
	free(l);
}

static void succeed(struct directory_login *l)
{
	char proof[PROOF_BYTES];

	(void)snprintf(l->identity.methods, sizeof l->identity.methods, "pwd\n%s", proof_of(&l->claim, proof));
	accounts_succeed(l->api, l->claim.account, l->user, l->from);
	finish(l, &(struct err){0}, "");
}

void directory_users_step(struct api *api, usec_t now)
{
	for (struct directory_login **at = &identity_state(api)->enrolments, *l; (l = *at);) {
		struct second_factor_claim stored;
		bool is_applied;
		struct err e = {0};

		second_factor_load(api, l->claim.account, &stored);
		is_applied = now != UINT64_MAX && strcmp(stored.secret, l->claim.secret) == 0;
		explicit_bzero(&stored, sizeof stored);
		if (!is_applied && now < l->deadline) {
			at = &l->next;
			continue;
		}
		*at = l->next;
		if (is_applied) {
			succeed(l);
		} else {
			(void)err_set(&e, PROTO_E_UNREACHABLE, "two-factor login is set up: log in with the next code");
			finish(l, &e, "enrolment");
		}
	}
}

static void enrolled_cb(void *ctx, const struct reply *reply)
{
	struct directory_login *l = ctx;
	struct err e = reply->error;

	if (e.code < 0) {
		(void)err_wrap(&e, e.code, "the cluster cannot record the enrolment");
		finish(l, &e, "enrolment");
		return;
	}
	audit_record(audit_state(l->api)->audit, AUDIT_ACCESS,
		     &(struct audit_event){{[AUDIT_USER] = l->user,
					    [AUDIT_SOURCE] = l->from,
					    [AUDIT_VIA] = "http",
					    [AUDIT_ACTION] = "directory-user.enrol",
					    [AUDIT_OUTCOME] = "ok"}});
	l->deadline = clock_boottime() + APPLY_PATIENCE;
	l->next = identity_state(l->api)->enrolments;
	identity_state(l->api)->enrolments = l;
}

static void checked_cb(void *ctx, const struct err *error)
{
	struct directory_login *l = ctx;
	struct err e = *error;

	if (e.code == 0 && l->is_enrolment) {
		call_change(api_caller(l->api), "directory-user.enrol",
			    ARGS(ARG_STR("name", l->claim.account.name), ARG_STR("user", l->user),
				 ARG_STR("secret", l->claim.secret), ARG_U64("key", l->claim.key),
				 ARG_U64("step", l->claim.step)),
			    enrolled_cb, l);
	} else if (e.code == 0) {
		succeed(l);
	} else {
		const char *detail = second_factor_refuse(l->api, &l->claim, l->from, &e);

		finish(l, &e, detail);
	}
}

/* Choose the key to check the code with. */
static int prepare(struct directory_login *l, const struct second_factor_claim *offered, struct err *e)
{
	second_factor_load(l->api, key_of(&l->identity), &l->claim);
	memcpy(l->claim.code, offered->code, sizeof l->claim.code);
	l->is_enrolment = !l->claim.secret[0];
	if (!l->claim.account.name[0])
		return err_set(e, PROTO_E_DENIED,
			       "two-factor login is required, but the account has no usable SID: use another account");
	if (accounts_is_locked(l->api, l->claim.account, l->from))
		return err_set(e, PROTO_E_DENIED,
			       ACCOUNT_LOCKED " after too many wrong codes: wait, or have an administrator unlock it");
	if (!l->is_enrolment)
		return 0;
	if (!totp_secret_is_valid(offered->secret))
		return err_set_in(e, PROTO_E_DENIED, SECOND_FACTOR_SECRET_PARAM,
				  "this cluster requires two-factor login: set it up in the web UI, or with a current "
				  "kedge login");
	memcpy(l->claim.secret, offered->secret, sizeof l->claim.secret);
	return 0;
}

/* Someone without a role gets no further, and so cannot enrol. The caller explains that refusal. */
void directory_users_login(struct api *api, const struct identity *id, const struct second_factor_claim *offered,
			   const char *from, directory_users_done done, void *ctx)
{
	struct directory_login *l = xcalloc(1, sizeof *l);
	struct principal who;
	struct err e = {0};
	bool needs_code =
		identity_principal(api, id, from, &who, &e) < 0 && strcmp(e.keys.field, SECOND_FACTOR_PARAM) == 0;

	*l = (struct directory_login){.api = api, .identity = *id, .done = done, .ctx = ctx};
	identity_name(id, l->user);
	text_fit(l->from, sizeof l->from, from);
	e = (struct err){0};
	if (!needs_code)
		finish(l, &e, "");
	else if (prepare(l, offered, &e) < 0)
		finish(l, &e, e.text);
	else
		second_factor_check(api, l->user, &l->claim, checked_cb, l);
}

/* ---- on the leader ---- */

/* An object without a key keeps its definition. */
int method_directory_user_enrol(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_put put = {.key = resource_key(directory_user_kind.name, ""),
					   .project = PROJECT_DEFAULT,
					   .limit = DIRECTORY_USERS_MAX};
	struct second_factor_claim stored;
	struct buf spec = {0}, packed = {0};
	char secret[TOTP_SECRET_BYTES_MAX];
	struct account a = {0};

	if (!unpack_str(unpack_key(params, "name"), put.key.name, sizeof put.key.name) ||
	    !unpack_str(unpack_key(params, "user"), a.user, sizeof a.user) ||
	    !unpack_str(unpack_key(params, "secret"), secret, sizeof secret) ||
	    !unpack_u64(unpack_key(params, "key"), &a.totp_key) ||
	    !unpack_u64(unpack_key(params, "step"), &a.totp_step))
		return err_set(e, PROTO_E_INVALID, "the request requires name, user, secret, key and step");
	second_factor_load(api, put.key, &stored);
	if (stored.secret[0] && strcmp(stored.secret, secret) != 0)
		return err_set(e, PROTO_E_EXISTS, "the user has already enrolled: log in with a code of that key");
	if (stored.secret[0])
		return 0;
	a.totp_attempt = 1;
	if (!store_resource_part(api->store, put.key.kind, put.key.name, RESOURCE_SPEC, &spec))
		call_params(ARGS(ARG_ALL(NULL)), &spec);
	call_params(ARGS(ARG_STR(USER_TOTP_FIELD, secret)), &packed);
	put.spec = (struct message_bin){spec.data, spec.len};
	put.secret = (struct message_bin){packed.data, packed.len};
	change_add(c, &command_resource_put_type, &put);
	accounts_store(api, put.key, &a, c);
	buf_free(&spec);
	buf_free(&packed);
	return 0;
}

static int find(struct api *api, const struct msgpack_object *params, struct resource_key *ret, struct err *e)
{
	char name[PRINCIPAL_BYTES_MAX] = "";
	size_t found = 0;
	int rc = 0;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	for (struct resource_key key = resource_key(directory_user_kind.name, "");
	     rc == 0 && accounts_next(api, &key);) {
		struct account a;

		(void)accounts_load(api, key, &a);
		if (strcmp(key.name, name) != 0 && !(a.user[0] && identity_name_equals(a.user, name)))
			continue;
		if (found++ > 0)
			rc = err_set(e, PROTO_E_CONFLICT, "several accounts had the name '%.80s': specify %s or %s",
				     name, ret->name, key.name);
		*ret = key;
	}
	if (found == 0)
		return err_set(e, PROTO_E_NOT_FOUND,
			       "directory user '%.80s' has not enrolled (kedge directory-user ls)", name);
	return rc;
}

struct named_account {
	const char *name, *user;
};

#define S struct named_account
static const struct result_key account_keys[] = {
	{"name", RESULT_STRING, FROM(name), .help = "the SID"},
	{"user", RESULT_STRING | OR_ABSENT, FROM(user), .help = "PROVIDER/USER"},
	{0},
};
#undef S
const struct result directory_account_result = {"DirectoryAccount", account_keys};

/* The audit trail takes these, because PROVIDER/USER is not the name of an object. */
static void name_account(struct api *api, struct resource_key key, struct change *c)
{
	struct account a;

	(void)accounts_load(api, key, &a);
	result_encode(&directory_account_result, &(struct named_account){key.name, a.user}, &c->result);
}

int method_directory_user_reset(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_delete body;
	int rc = find(api, params, &body.key, e);

	if (rc < 0)
		return rc;
	name_account(api, body.key, c);
	effect_add(c->effects, EFFECT_UNPROTECT, body.key.kind, body.key.name,
		   "loses two-factor login, and all sessions and logins");
	change_add(c, &command_resource_delete_type, &body);
	return 0;
}

int method_directory_user_unlock(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct resource_key key;
	int rc = find(api, params, &key, e);

	if (rc < 0)
		return rc;
	name_account(api, key, c);
	return accounts_unlock(api, key, c, e);
}
