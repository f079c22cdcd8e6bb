/* SPDX-License-Identifier: Apache-2.0
 * The leader's changes to accounts, and how their state is shown. */
#include "features/identity/api/accounts.h"

#include "agent/api/alerts/troubles.h"
#include "agent/api/kinds.h"
#include "base/date.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/second_factor.h"
#include "features/identity/kinds/directory_user.h"
#include "proto/resource/write.h"
#include "store/objects/owners.h"

#include <stdio.h>
#include <string.h>

#define SHOWN_MAX 16 /* alerts */

const struct param params_user_unlock[] = {
	{"name", PARAM_STRING, "the user", .required = true},
	{0},
};

static bool is_local(const struct resource_key *key)
{
	return strcmp(key->kind, user_kind.name) == 0;
}

/* ---- changes ---- */

static void add_failure(struct api *api, struct resource_key key, struct account *a, enum account_client client,
			struct change *c)
{
	struct command_resource_event event = {.key = key};
	struct login_policy_spec policy;
	usec_t now = clock_cluster();

	accounts_policy(api, &policy);
	if (!account_fail(a, &policy, client, now))
		return;
	accounts_store(api, key, a, c);
	if (a->failures[CLIENT_ANY].locked_at != now && a->failures[client].locked_at != now)
		return;
	(void)snprintf(event.text, sizeof event.text, "locked after %u failed logins", policy.lockout_attempts);
	change_add(c, &command_resource_event_type, &event);
}

int method_user_attempt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct login_policy_spec policy;
	char from[ADDRESS_BYTES_MAX];
	bool is_familiar = false;
	struct resource_key key;
	struct account a;

	if (!unpack_str(unpack_key(params, "kind"), key.kind, sizeof key.kind) ||
	    !unpack_str(unpack_key(params, "name"), key.name, sizeof key.name))
		return err_set(e, PROTO_E_INVALID, "the request requires kind and name");
	if (!accounts_load(api, key, &a))
		return 0;
	if (unpack_str(unpack_key(params, "from"), from, sizeof from)) {
		accounts_policy(api, &policy);
		account_succeed(&a, &policy, from, clock_cluster());
		(void)unpack_str(unpack_key(params, "user"), a.user, sizeof a.user);
		accounts_store(api, key, &a, c);
	} else {
		(void)unpack_bool(unpack_key(params, "is_familiar"), &is_familiar);
		add_failure(api, key, &a, is_familiar ? CLIENT_FAMILIAR : CLIENT_ANY, c);
	}
	return 0;
}

/* The entry is logged even if nothing is locked here: a node may have counted failures that the leader never got. */
int accounts_unlock(struct api *api, struct resource_key key, struct change *c, struct err *e)
{
	struct account a;

	if (!accounts_load(api, key, &a))
		return err_set(e, PROTO_E_NOT_FOUND, "%s '%s' not found (kedge %s ls)", key.kind, key.name, key.kind);
	account_activate(&a, clock_cluster());
	accounts_store(api, key, &a, c);
	return 0;
}

int method_user_unlock(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	return accounts_unlock(api, resource_key(user_kind.name, name), c, e);
}

void accounts_follow_user(const struct plan *plan, struct change *c)
{
	const struct user_spec *old = plan->old, *user = plan->spec;
	bool has_new_password = user->password_hash[0] && strcmp(user->password_hash, VALUE_KEPT) != 0;
	struct resource_key key = resource_key(user_kind.name, plan->name);
	struct api *api = plan->api;
	struct account a;

	if (!(has_new_password || (old && old->disabled && !user->disabled)))
		return;
	(void)accounts_load(api, key, &a);
	account_activate(&a, clock_cluster());
	if (has_new_password) {
		a.has_own_password = strcmp(api->caller->name, plan->name) == 0;
		a.checked_length = 0;
		a.checked_letters_and_digits = false;
	}
	accounts_store(api, key, &a, c);
}

/* The inactivity of a user without a recorded login counts from now on. */
void accounts_follow_policy(const struct plan *plan, struct change *c)
{
	const struct login_policy_spec *policy = plan->spec;
	struct resource_key key = resource_key(user_kind.name, "");
	struct account a;

	while (policy->inactivity_limit > 0 && accounts_next(plan->api, &key))
		if (accounts_load(plan->api, key, &a) && !a.last_login && !a.activated_at) {
			a.activated_at = clock_cluster();
			accounts_store(plan->api, key, &a, c);
		}
}

/* ---- views ---- */

struct account_view {
	struct account account;
	bool has_totp;
	const char *state;
	char last_login[32], locked_until[32];
};

#define S struct account_view
static const struct result_key user_status_keys[] = {
	{"totp", RESULT_BOOLEAN, FROM(has_totp), .help = "two-factor login is on"},
	{"state", RESULT_STRING, FROM(state),
	 .values = "active|locked|inactive|must-change|unchecked|disabled|no-password|not-a-sid"},
	{"last_login", RESULT_TIME | OR_NULL, FROM(last_login)},
	{"locked_until", RESULT_TIME | OR_NULL, FROM(locked_until)},
	{0},
};
const struct result user_status_result = {"UserStatus", user_status_keys};

static const struct result_key directory_user_status_keys[] = {
	{"user", RESULT_STRING | OR_NULL, FROM(account.user), .help = "the name at the last login"},
	{"", RESULT_KEYS, .of = &user_status_result},
	{0},
};
#undef S
const struct result directory_user_status_result = {"DirectoryUserStatus", directory_user_status_keys};

void accounts_format_time(usec_t time, char ret[32])
{
	if (!time || time == USEC_INFINITY || !date_format(time, DATE_UTC, ret, 32))
		ret[0] = '\0';
}

static const char *state_of(const struct resource_key *key, const struct account *a,
			    const struct login_policy_spec *policy, usec_t now)
{
	if (account_locked_until(a, policy, CLIENT_ANY, now))
		return "locked";
	if (!is_local(key))
		return "active";
	if (account_is_inactive(a, policy, now))
		return "inactive";
	if (policy->change_first_password && !a->has_own_password)
		return "must-change";
	return account_password_is_checked(a, policy) ? "active" : "unchecked";
}

void accounts_pack_status(struct api *api, struct resource_key key, const char *state, struct pack *p)
{
	struct second_factor_claim claim;
	struct login_policy_spec policy;
	usec_t now = clock_cluster();
	struct account_view v;

	accounts_policy(api, &policy);
	(void)accounts_load(api, key, &v.account);
	second_factor_load(api, key, &claim);
	v.has_totp = claim.secret[0] != '\0';
	v.state = state ? state : state_of(&key, &v.account, &policy, now);
	accounts_format_time(v.account.last_login, v.last_login);
	accounts_format_time(account_locked_until(&v.account, &policy, CLIENT_ANY, now), v.locked_until);
	result_pack(p, is_local(&key) ? &user_status_result : &directory_user_status_result, &v);
	explicit_bzero(&claim, sizeof claim);
}

void accounts_find_alerts(struct trouble_list *l)
{
	const struct kind *const kinds[] = {&user_kind, &directory_user_kind};
	size_t end = l->n + SHOWN_MAX;
	struct login_policy_spec policy;
	struct account a;

	accounts_policy(l->api, &policy);
	for (size_t i = 0; policy.lockout_attempts > 0 && i < ARRAY_LEN(kinds); i++)
		for (struct resource_key key = resource_key(kinds[i]->name, "");
		     l->n < end && accounts_next(l->api, &key);)
			if (accounts_load(l->api, key, &a) &&
			    account_locked_until(&a, &policy, CLIENT_ANY, clock_cluster()))
				(void)trouble_add(l, &identity_alerts[ALERT_ACCOUNT_LOCKED], key.name,
						  "user %s is locked after too many failed logins",
						  a.user[0] ? a.user : key.name);
}
