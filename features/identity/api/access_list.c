/* SPDX-License-Identifier: Apache-2.0
 * The method access.list: every credential and rule that gives someone a role now. */
#include "features/identity/api/users.h"

#include "agent/api/kinds.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/logins.h"
#include "features/identity/api/people.h"
#include "features/identity/api/role_grants.h"
#include "features/identity/api/session_rows.h"
#include "features/identity/api/token_expiry.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/kinds/login_policy.h"
#include "features/identity/kinds/role_grant.h"
#include "store/cluster/pki.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SUBJECT_BYTES (NAME_BYTES_MAX + 2 * IDENTITY_TEXT_BYTES_MAX + 32)

struct access_row {
	const char *name, *by, *id;
	struct principal who;
	usec_t expires;
	usec_t last_used; /* 0: unknown */
	const char *subject, *alias, *source;
	const char *console_of; /* a VM */
};

struct access_view {
	const struct access_row *row;
	const char *roles;
	char expires[32], last_used[32];
};

#define S struct access_view
static const struct result_key access_keys[] = {
	{"name", RESULT_STRING, VIA(row, name), COLUMN(1, "NAME")},
	{"by", RESULT_STRING, VIA(row, by), COLUMN(2, "BY"),
	 .values = "password|user-token|login|web-session|certificate|role-grant|identity-provider"},
	{"id", RESULT_STRING | OR_NULL, VIA(row, id), COLUMN(3, "ID")},
	{"roles", RESULT_STRING, FROM(roles), COLUMN(4, "ROLES")},
	{"expires", RESULT_TIME | OR_NULL, FROM(expires), COLUMN(5, "EXPIRES")},
	{"last_used", RESULT_TIME | OR_NULL, FROM(last_used), COLUMN(6, "LAST USED")},
	{"subject", RESULT_STRING | OR_NULL, VIA(row, subject), .help = "the provider's stable ID"},
	{"alias", RESULT_STRING | OR_NULL, VIA(row, alias), COLUMN(7, "ALIAS")},
	{"source", RESULT_STRING | OR_NULL, VIA(row, source), .help = "the address from which it logged in"},
	{0},
};
#undef S
static const struct result access_result = {"Access", access_keys};

static const struct result_key access_list_keys[] = {{"access", RESULT_OBJECT | AS_STREAM, .of = &access_result}, {0}};
const struct result access_list_result = {"AccessList", access_list_keys};

static void pack_access(struct pack *p, const struct access_row *row)
{
	const struct principal *who = &row->who;
	struct access_view v = {.row = row};
	struct buf roles = {0};

	if (row->expires <= clock_cluster())
		return;
	if (who->role != NET_ROLE_MEMBER)
		buf_printf(&roles, "%s%s", principal_role_name(who),
			   who->is_auditor && who->role == NET_ROLE_OPERATOR ? ", auditor" : "");
	for (size_t i = 0; i < who->n_grants; i++)
		buf_printf(&roles, "%s%s in %s", roles.len ? ", " : "", role_name(who->grants[i].role),
			   who->grants[i].project);
	if (row->console_of || who->n_consoles > 0)
		buf_printf(&roles, "%s" ROLE_CONSOLE "%s%s", roles.len ? ", " : "", row->console_of ? " of " : "",
			   row->console_of ? row->console_of : "");
	buf_printf(&roles, "%s", roles.len ? "" : USER_ROLE_NONE);
	buf_append(&roles, "", 1);
	v.roles = (char *)roles.data;
	accounts_format_time(row->expires, v.expires);
	accounts_format_time(row->last_used, v.last_used);
	result_pack(p, &access_result, &v);
	buf_free(&roles);
}

static void pack_row(struct pack *p, const char *name, const char *by, const char *id, struct principal who,
		     usec_t expires)
{
	pack_access(p, &(struct access_row){.name = name, .by = by, .id = id, .who = who, .expires = expires});
}

static struct principal with_role(const char *role, const char *project)
{
	struct principal who = {.role = NET_ROLE_MEMBER};

	(void)principal_grant(&who, project[0] ? project : NULL, users_role_named(role));
	return who;
}

static void pack_password(struct api *api, const void *spec, struct pack *p)
{
	const struct user_spec *user = spec;
	struct account account;

	if (!user->password_hash[0] || user->disabled)
		return;
	(void)accounts_load(api, resource_key(user_kind.name, user->name), &account);
	pack_access(p, &(struct access_row){.name = user->name,
					    .by = "password",
					    .who = users_rights(user),
					    .expires = USEC_INFINITY,
					    .last_used = account.last_login});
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
	pack_access(p, &(struct access_row){.name = user.name,
					    .by = user_token_kind.name,
					    .id = token->name,
					    .who = who,
					    .expires = token_expiry(api, token),
					    .last_used = token_last_use(api, token)});
}

static void pack_grant(struct api *api, const void *spec, struct pack *p)
{
	const struct role_grant_spec *g = spec;
	char subject[SUBJECT_BYTES];

	(void)snprintf(subject, sizeof subject, "%s%s/%s%s", g->provider_group[0] ? "group " : "", g->provider,
		       g->provider_user, g->provider_group);
	pack_access(p, &(struct access_row){.name = g->user[0] ? g->user : subject,
					    .by = role_grant_kind.name,
					    .id = g->name,
					    .who = with_role(g->role, g->in_project),
					    .console_of = g->vm[0] ? role_grants_vm_name(api, g) : nullptr,
					    .expires = role_grant_expiry(g)});
}

static void pack_rules(struct api *, const void *spec, struct pack *p)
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
	char (*names)[NAME_BYTES_MAX] = xcalloc(ops->limit, sizeof *names);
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

/* False: @p admits nobody. A provider's user without roles is listed, because a rule may apply at another address. */
static bool load_rights(struct api *api, struct presence *p, struct principal *ret)
{
	const struct identity_provider *provider;
	struct auth_session session = p->session;

	session.identity = p->identity.provider[0] ? &p->identity : NULL;
	if (strcmp(p->kind, SESSION_KIND) == 0 && people_session_has_ended(api, &session))
		return false;
	if (!session.identity)
		return users_session_rights(api, &p->session, ret);
	provider = providers_find(api, p->identity.provider);
	if (identity_principal(api, &p->identity, p->session.source, ret, NULL) < 0)
		ret->role = NET_ROLE_MEMBER;
	return provider && !provider->spec.disabled && !logins_is_too_old(api, p->session.user, p->session.created);
}

/* The stored last use is up to a tenth of the timeout behind. */
static bool is_idle(struct api *api, const struct presence *p)
{
	struct login_policy_spec policy;

	return strcmp(p->kind, SESSION_KIND) == 0 && kind_load(api, &login_policy_ops, LOGIN_POLICY_NAME, &policy) &&
	       policy.idle_timeout > 0 && clock_cluster() >= p->last_used + policy.idle_timeout * 6 / 5;
}

static void pack_present(struct api *api, struct pack *out)
{
	size_t n;
	struct presence *all = people_present(api, &n);

	for (struct presence *p = all; p < all + n; p++) {
		struct access_row row = {.name = p->session.user,
					 .by = p->kind,
					 .id = p->row,
					 .expires = p->session.expires,
					 .last_used = p->last_used,
					 .subject = p->identity.subject,
					 .alias = p->identity.alias,
					 .source = p->session.source};

		p->row[PEOPLE_ID_LENGTH] = '\0';
		if (load_rights(api, p, &row.who) && !is_idle(api, p))
			pack_access(out, &row);
	}
	free(all);
}

int method_access_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	unsigned position = 0;

	(void)result_pack_until(out, &access_list_result, api, &position);
	pack_each(api, &user_ops, pack_password, out);
	pack_each(api, &user_token_ops, pack_token, out);
	pack_present(api, out);
	pack_certificates(api, out);
	pack_each(api, &role_grant_ops, pack_grant, out);
	pack_each(api, &identity_provider_ops, pack_rules, out);
	(void)result_pack_until(out, &access_list_result, api, &position);
	return 0;
}
