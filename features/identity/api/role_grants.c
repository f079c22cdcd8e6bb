/* SPDX-License-Identifier: Apache-2.0
 * Applies role grants, and ends them. See docs/decisions/0070-guest-uids-and-role-grants.md.
 *
 * Each node turns an expiry into a deadline on the monotonic clock, which only ever moves closer. The leader then
 * deletes the grant. A node that has restarted has lost its deadlines, and honours no grant until it has caught up.
 * The leader also deletes a grant whose VM is gone, and a temporary user whose last grant is. */
#include "features/identity/api/role_grants.h"

#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/identity.h"
#include "agent/api/kinds.h"
#include "features/identity/api/users.h"
#include "features/identity/kinds/role_grant.h"
#include "agent/api/objects/controller.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/people.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY  (250 * USEC_PER_MS)
#define SWEEP_EVERY (60 * USEC_PER_SEC) /* and after each change of the grants */
#define ACTOR       "expiry"            /* events say "deleted by expiry" */

struct grant {
	struct role_grant_spec spec;
	uint64_t uid;
	usec_t expires;  /* wall time */
	usec_t deadline; /* clock_boottime() */
};

struct role_grants {
	struct api *api;
	struct grant *v;
	size_t n;
	uint64_t changes; /* of the store, when @v was read */
	bool has_caught_up;
	usec_t next_look, next_sweep;
	bool is_deleting;
	struct role_grant_spec deleted;
};

/* A node's own clock may be behind the time of the entry that created a grant. */
usec_t role_grants_now(struct api *api)
{
	struct store_cluster cluster = {0};
	usec_t now = clock_cluster();

	store_cluster(api->store, &cluster);
	return cluster.wall > now ? cluster.wall : now;
}

/* ---- the applied grants ---- */

/* The terms of a grant are immutable, so one that is known keeps its deadline. */
static bool load(const struct role_grants *all, const char *name, struct grant *ret)
{
	struct store_resource row;

	if (!store_resource(all->api->store, role_grant_kind.name, name, &row))
		return false;
	for (size_t i = 0; i < all->n; i++) {
		if (all->v[i].uid == row.uid && strcmp(all->v[i].spec.name, name) == 0) {
			*ret = all->v[i];
			return true;
		}
	}
	if (!kind_load(all->api, &role_grant_ops, name, &ret->spec))
		return false;
	ret->uid = row.uid;
	ret->expires = role_grant_expiry(&ret->spec);
	ret->deadline = USEC_INFINITY;
	return true;
}

static void reload(struct role_grants *all)
{
	char names[ROLE_GRANTS_MAX][NAME_BYTES_MAX];
	size_t n_names = store_resource_names(all->api->store, role_grant_kind.name, "", names, ROLE_GRANTS_MAX), n = 0;
	struct grant *v = n_names ? xcalloc(n_names, sizeof *v) : NULL;

	for (size_t i = 0; i < n_names; i++)
		n += load(all, names[i], &v[n]);
	if (n != all->n || (n > 0 && memcmp(v, all->v, n * sizeof *v) != 0))
		all->next_sweep = 0;
	free(all->v);
	all->v = v;
	all->n = n;
	all->changes = store_changes(all->api->store);
}

static void update_deadlines(struct role_grants *all)
{
	usec_t wall = all->n ? role_grants_now(all->api) : 0, now = clock_boottime();

	for (size_t i = 0; i < all->n; i++) {
		struct grant *g = &all->v[i];
		usec_t deadline = g->expires > wall ? now + (g->expires - wall) : 0;

		if (deadline < g->deadline)
			g->deadline = deadline;
	}
}

static struct role_grants *current(struct api *api)
{
	struct role_grants *all = identity_state(api)->role_grants;

	if (!all) {
		all = identity_state(api)->role_grants = xcalloc(1, sizeof *all);
		all->api = api;
	}
	if (!all->has_caught_up) {
		if (!node_knows(api->node))
			return all;
		all->has_caught_up = true;
		reload(all);
	} else if (all->changes != store_changes(api->store)) {
		reload(all);
	}
	update_deadlines(all);
	return all;
}

struct role_grants *role_grants_free(struct role_grants *all)
{
	if (all)
		free(all->v);
	free(all);
	return NULL;
}

static const struct store_vm *find_vm(struct api *api, const struct role_grant_spec *g)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (const struct store_vm *vm = vms; g->vm_id[0] && vm < vms + n; vm++)
		if (!vm->deleting && strcmp(vm->spec.uuid, g->vm_id) == 0)
			return vm;
	return nullptr;
}

const char *role_grants_vm_name(struct api *api, const struct role_grant_spec *g)
{
	const struct store_vm *vm = find_vm(api, g);

	return vm ? vm->spec.name : g->vm;
}

/* ---- principals ---- */

static void add(const struct grant *g, struct principal *who)
{
	enum net_role role = users_role_named(g->spec.role);
	const char *project = g->spec.in_project;

	if (clock_boottime() >= g->deadline)
		return;
	if (g->spec.vm_id[0])
		who->is_temporary |=
			!principal_has_role(who, "", NET_ROLE_OPERATOR) && principal_grant_console(who, g->spec.vm_id);
	else if (role != NET_ROLE_NONE && !principal_has_role(who, project, role))
		who->is_temporary |= principal_grant(who, project[0] ? project : NULL, role);
}

void role_grants_add_for_user(struct api *api, const char *user, struct principal *who)
{
	const struct role_grants *all = current(api);

	for (size_t i = 0; i < all->n; i++)
		if (all->v[i].spec.user[0] && strcmp(all->v[i].spec.user, user) == 0)
			add(&all->v[i], who);
}

size_t role_grants_count(struct api *api, const char *user, const char *except)
{
	const struct role_grants *all = current(api);
	size_t n = 0;

	for (const struct grant *g = all->v; g < all->v + all->n; g++)
		n += strcmp(g->spec.user, user) == 0 && strcmp(g->spec.name, except) != 0;
	return n;
}

static bool covers(const struct role_grant_spec *g, const struct identity_provider *provider, const struct identity *id)
{
	if (strcmp(g->provider, id->provider) != 0)
		return false;
	if (g->provider_group[0])
		return identity_has_group(provider, id, g->provider_group);
	if (id->subject[0] && strcmp(g->provider_user, id->subject) == 0)
		return true;
	return identity_provider_is_oidc(provider) ? strcmp(g->provider_user, id->user) == 0
						   : identity_name_equals(g->provider_user, id->user);
}

void role_grants_add_for_identity(struct api *api, const struct identity_provider *provider, const struct identity *id,
				  struct principal *who)
{
	const struct role_grants *all = current(api);

	for (size_t i = 0; i < all->n; i++)
		if (covers(&all->v[i].spec, provider, id))
			add(&all->v[i], who);
}

/* ---- the audit trail, which outlasts the grant ---- */

static void record(struct api *api, const struct principal *who, const char *action, const struct role_grant_spec *g)
{
	char object[AUDIT_OBJECT_BYTES_MAX], detail[AUDIT_DETAIL_BYTES_MAX];
	const struct audit_event event = {{[AUDIT_USER] = who->name,
					   [AUDIT_CREDENTIAL_ID] = who->credential,
					   [AUDIT_ROLE] = principal_role_name(who),
					   [AUDIT_SOURCE] = who->source,
					   [AUDIT_VIA] = "internal",
					   [AUDIT_ACTION] = action,
					   [AUDIT_OBJECT] = object,
					   [AUDIT_OUTCOME] = "ok",
					   [AUDIT_DETAIL] = detail}};

	(void)snprintf(object, sizeof object, "role-grant/%s%s%s %s/%s%s%s", g->name,
		       g->in_project[0] ? " project/"
		       : g->vm[0]       ? " vm/"
					: "",
		       g->vm[0] ? g->vm : g->in_project, g->provider_group[0] ? "group" : "user",
		       g->user[0] ? g->user : g->provider, g->user[0] ? "" : "/",
		       g->provider_group[0] ? g->provider_group : g->provider_user);
	(void)snprintf(detail, sizeof detail, "role=%.8s expires=%.20s reason=%s", g->role, g->expires, g->reason);
	audit_record(audit_state(api)->audit, AUDIT_CHANGE, &event);
}

void role_grants_audit(struct api *api, const struct principal *who, const struct msgpack_object *documents)
{
	for (size_t i = 0; i < unpack_count(documents); i++) {
		const struct msgpack_object *doc = unpack_at(documents, i);
		char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
		struct role_grant_spec spec = {0};

		if (unpack_str(unpack_key(doc, "kind"), kind, sizeof kind) && kind_ops_named(kind) == &role_grant_ops &&
		    unpack_str(unpack_key(doc, "name"), name, sizeof name) &&
		    kind_load(api, &role_grant_ops, name, &spec))
			record(api, who, "role.grant", &spec);
	}
}

/* ---- deletion ---- */

void role_grants_release(struct api *api, const char *name, struct change *c)
{
	struct role_grant_spec grant;
	struct user_spec user;
	struct principal own;

	if (!kind_load(api, &role_grant_ops, name, &grant) || !grant.vm[0] ||
	    !kind_load(api, &user_ops, grant.user, &user) || role_grants_count(api, grant.user, name) > 0)
		return;
	own = users_rights(&user);
	if (!principal_has_rights(&own))
		people_end_sessions(api, grant.user, c);
}

static void deleted_cb(void *ctx, int status, const struct store_result *result)
{
	struct role_grants *all = ctx;

	all->is_deleting = false;
	if (status != 0 || result->code != 0)
		return;
	record(all->api, &(struct principal){.role = NET_ROLE_NODE, .name = ACTOR}, "role.expire", &all->deleted);
	all->next_look = 0;
}

/* The condition protects a new grant that a pending entry gives the same name. */
static void propose_deletion(struct role_grants *all, const struct grant *g)
{
	const struct resource_key key = resource_key(role_grant_kind.name, g->spec.name);
	struct store_resource row;
	struct buf entry = {0};
	struct change c = {0};

	(void)store_resource(all->api->store, key.kind, key.name, &row);
	change_add(&c, &command_resource_expect_type, &(struct command_resource_expect){key, row.revision});
	change_add(&c, &command_resource_delete_type, &(struct command_resource_delete){key});
	role_grants_release(all->api, key.name, &c);
	command_begin(&(struct command_head){.wall = clock_cluster(), .actor = ACTOR, .bodies = c.n_bodies}, &entry);
	buf_append(&entry, c.bodies.data, c.bodies.len);
	change_free(&c);
	all->deleted = g->spec;
	all->is_deleting = consensus_propose(all->api->consensus, entry.data, entry.len, deleted_cb, all) == 0;
	buf_free(&entry);
}

static bool has_lost_vm(struct api *api, const struct role_grant_spec *g)
{
	return g->vm_id[0] && node_changes(api->node) == store_changes(api->store) && !find_vm(api, g);
}

static void user_deleted_cb(void *ctx, int status, const struct store_result *result)
{
	struct role_grants *all = ctx;

	all->is_deleting = false;
	if (status != 0 || result->code == 0)
		all->next_sweep = 0;
}

/* The entry is derived, so it does not delete a grant that is created meanwhile. */
static void propose_user_deletion(struct role_grants *all, const struct resource_key *key)
{
	static const struct principal self = {.role = NET_ROLE_NODE, .name = ACTOR};
	struct buf params = {0};
	struct change c = {0};
	struct unpack u;

	call_params(ARGS(ARG_STR("kind", key->kind), ARG_STR("name", key->name)), &params);
	all->api->caller = &self;
	if (resource_delete(all->api, kind_open(&u, &params), &c, &(struct err){0}) == 0) {
		all->is_deleting = controller_propose(all->api, key, &c, user_deleted_cb, all);
		all->next_sweep = all->is_deleting ? all->next_sweep : 0;
	}
	all->api->caller = nullptr;
	change_free(&c);
	unpack_free(&u);
	buf_free(&params);
}

/* Such a user is refused already. */
static void delete_temporary_user(struct role_grants *all)
{
	struct resource_key key = resource_key(user_kind.name, "");
	struct user_spec user;

	while (!all->is_deleting && accounts_next(all->api, &key))
		if (kind_load(all->api, &user_ops, key.name, &user) && user.temporary &&
		    role_grants_count(all->api, key.name, "") == 0)
			propose_user_deletion(all, &key);
}

void role_grants_step(struct api *api, usec_t now)
{
	struct role_grants *all = identity_state(api)->role_grants;

	if (all && (all->is_deleting || now < all->next_look))
		return;
	all = current(api);
	all->next_look = now + LOOK_EVERY;
	if (!all->has_caught_up || !node_leads(api->node))
		return;
	for (size_t i = 0; i < all->n; i++) {
		if (now >= all->v[i].deadline || has_lost_vm(api, &all->v[i].spec)) {
			propose_deletion(all, &all->v[i]);
			return;
		}
	}
	if (now >= all->next_sweep && node_is_settled(api->node)) {
		all->next_sweep = now + SWEEP_EVERY;
		delete_temporary_user(all);
	}
}
