/* SPDX-License-Identifier: Apache-2.0
 * The method access.list: every credential and rule that gives someone a role now. */
#include "features/identity/api/users.h"

#include "agent/api/kinds.h"
#include "base/date.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/token_expiry.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/kinds/role_grant.h"
#include "store/cluster/pki.h"

#include <stdio.h>
#include <stdlib.h>

#define SUBJECT_BYTES (NAME_BYTES_MAX + 2 * IDENTITY_TEXT_BYTES_MAX + 32)

static void pack_row(struct pack *p, const char *name, const char *by, const char *id, struct principal who,
		     usec_t expires)
{
	struct buf roles = {0};
	char time[32];

	if (who.role != NET_ROLE_MEMBER)
		buf_printf(&roles, "%s%s", principal_role_name(&who),
			   who.is_auditor && who.role == NET_ROLE_OPERATOR ? ", auditor" : "");
	for (size_t i = 0; i < who.n_grants; i++)
		buf_printf(&roles, "%s%s in %s", roles.len ? ", " : "", role_name(who.grants[i].role),
			   who.grants[i].project);
	buf_printf(&roles, "%s", roles.len ? "" : USER_ROLE_NONE);
	buf_append(&roles, "", 1);
	if (expires > clock_cluster()) {
		pack_map(p);
		pack_kv_str(p, "name", name);
		pack_kv_str(p, "by", by);
		pack_kv_str(p, "id", id);
		pack_kv_str(p, "roles", (char *)roles.data);
		pack_kv_str(p, "expires",
			    expires != USEC_INFINITY && date_format(expires, DATE_UTC, time, sizeof time) ? time
													  : NULL);
		pack_end(p);
	}
	buf_free(&roles);
}

static struct principal with_role(const char *role, const char *project)
{
	struct principal who = {.role = NET_ROLE_MEMBER};

	(void)principal_grant(&who, project[0] ? project : NULL, users_role_named(role));
	return who;
}

static void pack_password(struct api *api KEDGE_UNUSED, const void *spec, struct pack *p)
{
	const struct user_spec *user = spec;

	if (user->password_hash[0] && !user->disabled)
		pack_row(p, user->name, "password", NULL, users_rights(user), USEC_INFINITY);
}

static void pack_token(struct api *api, const void *spec, struct pack *p)
{
	const struct user_token_spec *token = spec;
	struct user_spec user;
	struct principal who;

	if (!kind_load(api, &user_ops, token->user, &user) || user.disabled)
		return;
	who = users_rights(&user);
	principal_restrict(&who, token->only_project, users_role_named(token->role));
	pack_row(p, user.name, user_token_kind.name, token->name, who, token_expiry(api, token));
}

static void pack_grant(struct api *api KEDGE_UNUSED, const void *spec, struct pack *p)
{
	const struct role_grant_spec *g = spec;
	char subject[SUBJECT_BYTES];

	(void)snprintf(subject, sizeof subject, "%s%s/%s%s", g->provider_group[0] ? "group " : "", g->provider,
		       g->provider_user, g->provider_group);
	pack_row(p, g->user[0] ? g->user : subject, role_grant_kind.name, g->name, with_role(g->role, g->in_project),
		 role_grant_expiry(g));
}

static void pack_rules(struct api *api KEDGE_UNUSED, const void *spec, struct pack *p)
{
	const struct identity_provider_spec *provider = spec;
	char subject[SUBJECT_BYTES];

	for (uint32_t i = 0; i < provider->n_rules && !provider->disabled; i++) {
		const struct identity_rule *r = &provider->rules[i];

		(void)snprintf(subject, sizeof subject, "%s %s/%s", r->group[0] ? "group" : "app role", provider->name,
			       r->group[0] ? r->group : r->app_role);
		pack_row(p, subject, identity_provider_kind.name, provider->name, with_role(r->role, r->project),
			 USEC_INFINITY);
	}
}

static void pack_each(struct api *api, const struct kind_ops *ops,
		      void (*pack)(struct api *api, const void *spec, struct pack *p), struct pack *p)
{
	char(*names)[NAME_BYTES_MAX] = xcalloc(ops->limit, sizeof *names);
	size_t n = store_resource_names(api->store, ops->kind->name, "", names, ops->limit);
	void *spec = xcalloc(1, ops->kind->size);

	for (size_t i = 0; i < n; i++)
		if (kind_load(api, ops, names[i], spec))
			pack(api, spec, p);
	free(spec);
	free(names);
}

static void pack_certificates(struct api *api, struct pack *p)
{
	size_t n;
	struct store_certificate *rows = store_certificates(api->store, &n);
	struct store_pki record;

	store_pki(api->store, &record);
	for (const struct store_pki_member *m = record.members; m < record.members + record.n_members; m++)
		if (m->admin_key[0] && !store_certificate_is_revoked(api->store, m->admin_key, "root"))
			pack_row(p, "root", "certificate", m->admin_key, with_role("admin", ""), m->admin_expires);
	for (size_t i = 0; i < n; i++) {
		const struct command_cert_record *c = &rows[i].cert;

		if (!rows[i].revoked)
			pack_row(p, c->name, "certificate", c->id, with_role(c->role, c->project), c->expires);
	}
	free(rows);
}

int method_access_list(struct api *api, const struct msgpack_object *params KEDGE_UNUSED, struct pack *out,
		       struct err *e KEDGE_UNUSED)
{
	pack_map(out);
	pack_key(out, "access");
	pack_array(out);
	pack_each(api, &user_ops, pack_password, out);
	pack_each(api, &user_token_ops, pack_token, out);
	pack_certificates(api, out);
	pack_each(api, &role_grant_ops, pack_grant, out);
	pack_each(api, &identity_provider_ops, pack_rules, out);
	pack_end(out);
	pack_end(out);
	return 0;
}
