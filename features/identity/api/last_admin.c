/* SPDX-License-Identifier: Apache-2.0
 * Refuses a change that leaves the cluster without an admin, unless the request consents.
 *
 * An admin is an enabled user with that role, or an enabled identity provider with a rule for it. A person needs a
 * password or a provider, so a user with only tokens does not replace one. The planned log entry is judged as a whole,
 * so one request can hand the role over. An entry that removes an admin becomes conditional on one that remains, so two
 * concurrent requests cannot each rely on the admin that the other removes. */
#include "features/identity/api/feature.h"

#include "agent/api/apply/apply.h"
#include "base/features.h"
#include "features/identity/api/accounts.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/kinds/user.h"

#include <stdlib.h>
#include <string.h>

enum rank { NO_ADMIN, PROGRAM, PERSON };

struct census {
	enum rank lost, kept;              /* the highest that the change lowers, and the highest after it */
	struct resource_key loser, keeper; /* the latter is empty if the change writes it */
};

static const struct kind_ops *const holders[] = {&user_ops, &identity_provider_ops};

static const struct kind_ops *holder_kind(const struct resource_key *key)
{
	for (size_t i = 0; i < ARRAY_LEN(holders); i++)
		if (strcmp(key->kind, holders[i]->kind->name) == 0)
			return holders[i];
	return nullptr;
}

static enum rank rank_of(const struct kind_ops *ops, const void *spec)
{
	const struct identity_provider_spec *provider = spec;
	const struct user_spec *user = spec;

	if (ops == &user_ops)
		return user->disabled || strcmp(user->role, "admin") != 0 ? NO_ADMIN
		       : user->password_hash[0]                           ? PERSON
									  : PROGRAM;
	for (uint32_t i = 0; i < provider->n_rules && !provider->disabled; i++)
		if (strcmp(provider->rules[i].role, "admin") == 0 && !provider->rules[i].project[0])
			return PERSON;
	return NO_ADMIN;
}

static enum rank stored_rank(struct api *api, const struct resource_key *key)
{
	const struct kind_ops *ops = holder_kind(key);
	void *spec = xcalloc(1, ops->kind->size);
	enum rank rank = kind_load(api, ops, key->name, spec) ? rank_of(ops, spec) : NO_ADMIN;

	free(spec);
	return rank;
}

static enum rank planned_rank(const struct command_resource_put *put)
{
	const struct kind_ops *ops = holder_kind(&put->key);
	void *spec = xcalloc(1, ops->kind->size);
	struct unpack note = {0}, secret = {0};
	enum rank rank;

	note_read(ops->kind, unpack_open(&note, put->spec.p, put->spec.n) == 0 ? note.root : nullptr, spec);
	if (put->secret.n > 0 && unpack_open(&secret, put->secret.p, put->secret.n) == 0)
		write_only_mask(ops->kind, secret.root, spec);
	rank = rank_of(ops, spec);
	unpack_free(&note);
	unpack_free(&secret);
	free(spec);
	return rank;
}

/* Count an object that the change leaves with the rank @after, and add it to @written. */
static void count_written(struct api *api, const struct resource_key *key, enum rank after, struct census *census,
			  struct buf *written)
{
	const enum rank before = stored_rank(api, key);

	if (after < before && before > census->lost) {
		census->lost = before;
		census->loser = *key;
	}
	census->kept = after > census->kept ? after : census->kept;
	buf_append(written, key, sizeof *key);
}

static bool is_among(const struct buf *keys, const struct resource_key *key)
{
	const struct resource_key *all = (const void *)keys->data;

	for (size_t i = 0; i < keys->len / sizeof *all; i++)
		if (strcmp(all[i].kind, key->kind) == 0 && strcmp(all[i].name, key->name) == 0)
			return true;
	return false;
}

static void count_others(struct api *api, const struct buf *written, struct census *census)
{
	for (size_t i = 0; i < ARRAY_LEN(holders); i++)
		for (struct resource_key key = resource_key(holders[i]->kind->name, "");
		     census->kept < census->lost && accounts_next(api, &key);)
			if (!is_among(written, &key) && stored_rank(api, &key) >= census->lost) {
				census->kept = census->lost;
				census->keeper = key;
			}
}

static struct census take_census(struct api *api, const struct change *c)
{
	struct command_resource_delete deletion;
	struct command_resource_put put;
	struct census census = {0};
	struct buf written = {0};

	for (size_t at = 0; apply_next_body(c, &command_resource_put_type, &at, &put);)
		if (holder_kind(&put.key))
			count_written(api, &put.key, planned_rank(&put), &census, &written);
	for (size_t at = 0; apply_next_body(c, &command_resource_delete_type, &at, &deletion);)
		if (holder_kind(&deletion.key))
			count_written(api, &deletion.key, NO_ADMIN, &census, &written);
	count_others(api, &written, &census);
	buf_free(&written);
	return census;
}

/* A hub or a source that was entrusted with the providers cannot be asked for consent. */
static bool is_delegated(const struct principal *who, const struct resource_key *key)
{
	return who && who->delegation.identity && holder_kind(key) == &identity_provider_ops;
}

int last_admin_check(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct store_resource row;
	struct census census;
	bool consents = false;

	(void)unpack_bool(unpack_key(params, "remove_last_admin"), &consents);
	if (consents || store_level(api->store) < FEATURE_ENDED_LOGINS)
		return 0;
	census = take_census(api, c);
	if (census.kept < census.lost && !is_delegated(api->caller, &census.loser)) {
		(void)err_set(e, PROTO_E_CONFLICT,
			      "%s '%s' is the last admin, so only root on a node and certificates could administer the "
			      "cluster: add another admin first",
			      census.loser.kind, census.loser.name);
		return err_needs_consent(e, e->code, "remove_last_admin",
					 ", or use the kedge command with --remove-last-admin");
	}
	if (census.keeper.kind[0] && store_resource(api->store, census.keeper.kind, census.keeper.name, &row))
		change_add(c, &command_resource_expect_type,
			   &(struct command_resource_expect){census.keeper, row.revision});
	return 0;
}
