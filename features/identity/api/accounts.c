/* SPDX-License-Identifier: Apache-2.0
 * Decides whether an account is locked, and reports the outcome of each attempt to the leader.
 *
 * A login does not wait for its report. Each node therefore also counts its own failures, until the stored account
 * reaches a new generation. The higher count is valid, so a lockout holds at once on the node that caused it, and
 * without a quorum. */
#include "features/identity/api/accounts.h"

#include "agent/api/kinds.h"
#include "agent/api/requests/ctl_internal.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/users.h"
#include "store/objects/owners.h"

#include <stdlib.h>
#include <string.h>

#define LOGIN_PRECISION (60 * USEC_PER_SEC) /* a script that keeps logging in causes few log entries */

struct counted_failures {
	struct counted_failures *next;
	struct resource_key key;
	uint64_t uid, generation;
	struct account_failures failures[CLIENT_TYPES];
};

void accounts_policy(struct api *api, struct login_policy_spec *ret)
{
	if (!kind_load(api, &login_policy_ops, LOGIN_POLICY_NAME, ret))
		kind_defaults(&login_policy_kind, ret);
}

bool accounts_next(struct api *api, struct resource_key *key)
{
	char name[1][NAME_BYTES_MAX];

	if (store_resource_names(api->store, key->kind, key->name, name, 1) == 0)
		return false;
	text_fit(key->name, sizeof key->name, name[0]);
	return true;
}

bool accounts_load(struct api *api, struct resource_key key, struct account *ret)
{
	struct store_resource row;
	struct buf stored = {0};
	struct unpack u;

	(void)store_resource_part(api->store, key.kind, key.name, RESOURCE_STATUS, &stored);
	account_read(kind_open(&u, &stored), ret);
	unpack_free(&u);
	buf_free(&stored);
	return store_resource(api->store, key.kind, key.name, &row);
}

/* Unlike COMMAND_RESOURCE_STATUS, this command does not need the ID of a new object. */
void accounts_store(struct api *api, struct resource_key key, const struct account *a, struct change *c)
{
	struct store_resource row;
	struct buf status = {0};

	(void)store_resource(api->store, key.kind, key.name, &row);
	account_pack(a, &status);
	change_add(c, &command_resource_own_type,
		   &(struct command_resource_own){key, row.owner, {status.data, status.len}});
	buf_free(&status);
}

/* ---- what this node has counted ---- */

/* The link to the entry of @key, or else the end of the list. */
static struct counted_failures **find_counted(struct api *api, const struct resource_key *key)
{
	struct counted_failures **at = &identity_state(api)->counted_failures;

	while (*at && (strcmp((*at)->key.kind, key->kind) != 0 || strcmp((*at)->key.name, key->name) != 0))
		at = &(*at)->next;
	return at;
}

static void drop_counted(struct counted_failures **at)
{
	struct counted_failures *counted = *at;

	*at = counted->next;
	free(counted);
}

static uint64_t uid_of(struct api *api, const struct resource_key *key)
{
	struct store_resource row;

	return store_resource(api->store, key->kind, key->name, &row) ? row.uid : 0;
}

/* This also forgets the accounts that were deleted. */
static void keep_counted(struct api *api, struct resource_key key, const struct account *a)
{
	struct counted_failures **at = &identity_state(api)->counted_failures;

	while (*at)
		if ((*at)->uid != uid_of(api, &(*at)->key))
			drop_counted(at);
		else
			at = &(*at)->next;
	at = find_counted(api, &key);
	if (!*at)
		*at = xcalloc(1, sizeof **at);
	(*at)->key = key;
	(*at)->uid = uid_of(api, &key);
	(*at)->generation = a->generation;
	memcpy((*at)->failures, a->failures, sizeof a->failures);
}

void accounts_free(struct api *api)
{
	while (identity_state(api)->counted_failures)
		drop_counted(&identity_state(api)->counted_failures);
}

/* ---- attempts ---- */

struct view {
	struct login_policy_spec policy;
	struct account account; /* with this node's failures */
	enum account_client client;
	usec_t now;
};

static bool is_admin(struct api *api, const struct resource_key *key)
{
	struct user_spec user;

	return strcmp(key->kind, user_kind.name) == 0 && kind_load(api, &user_ops, key->name, &user) &&
	       users_role_named(user.role) == NET_ROLE_ADMIN;
}

/* False: there is no such account. */
static bool look(struct api *api, struct resource_key key, const char *from, struct view *ret)
{
	const struct counted_failures *counted = *find_counted(api, &key);
	bool exists = accounts_load(api, key, &ret->account);

	accounts_policy(api, &ret->policy);
	ret->now = clock_cluster();
	ret->client = account_has_address(&ret->account, from) && is_admin(api, &key) ? CLIENT_FAMILIAR : CLIENT_ANY;
	if (counted && counted->uid == uid_of(api, &key) && counted->generation == ret->account.generation)
		account_merge(&ret->account, counted->failures, &ret->policy, ret->now);
	return exists;
}

static bool is_locked(const struct view *v)
{
	return account_locked_until(&v->account, &v->policy, v->client, v->now) > 0;
}

enum account_client accounts_client(struct api *api, struct resource_key key, const char *from)
{
	struct view v;

	return look(api, key, from, &v) ? v.client : CLIENT_ANY;
}

bool accounts_is_locked(struct api *api, struct resource_key key, const char *from)
{
	struct view v;

	return look(api, key, from, &v) && is_locked(&v);
}

bool accounts_is_inactive(struct api *api, struct resource_key key)
{
	struct view v;

	return look(api, key, "", &v) && account_is_inactive(&v.account, &v.policy, v.now);
}

static void report(struct api *api, struct resource_key key, const struct arg *outcome)
{
	call_change(api_caller(api), "user.attempt",
		    ARGS(ARG_STR("kind", key.kind), ARG_STR("name", key.name), ARG_ALL(outcome)), NULL, NULL);
}

bool accounts_fail(struct api *api, struct resource_key key, const char *from)
{
	struct view v;

	if (!look(api, key, from, &v) || !account_fail(&v.account, &v.policy, v.client, v.now))
		return false;
	keep_counted(api, key, &v.account);
	report(api, key, ARGS(ARG_BOOL("is_familiar", v.client == CLIENT_FAMILIAR)));
	return is_locked(&v);
}

static bool is_news(const struct view *v, const char *user, const char *from)
{
	const struct account *a = &v->account;
	usec_t limit = v->policy.inactivity_limit;

	return a->failures[CLIENT_ANY].n > 0 || a->failures[CLIENT_FAMILIAR].n > 0 || strcmp(a->user, user) != 0 ||
	       strcmp(a->addresses[0], from) != 0 || v->now >= a->last_login + LOGIN_PRECISION ||
	       (limit > 0 && v->now >= a->last_login + limit / 10);
}

void accounts_succeed(struct api *api, struct resource_key key, const char *user, const char *from)
{
	uint64_t generation;
	struct view v;

	if (!look(api, key, from, &v) || !is_news(&v, user, from))
		return;
	generation = v.account.generation;
	account_succeed(&v.account, &v.policy, from, v.now);
	v.account.generation = generation; /* until the leader has recorded the login */
	if (*find_counted(api, &key))
		keep_counted(api, key, &v.account);
	report(api, key, ARGS(ARG_STR("from", from), ARG_STR("user", user)));
}
