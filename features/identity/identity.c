/* SPDX-License-Identifier: Apache-2.0
 * Matches identities against the rules and conditions of their provider. */
#include "features/identity/identity.h"

#include "features/identity/auth/auth.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define SUMMARY_BYTES_MAX       128 /* three GUIDs; with the explanation, it fits an audit entry */
#define SUMMARY_ENTRY_BYTES_MAX 96

#define F(kind, field) MESSAGE_FIELD(struct identity, kind, field)
static const struct message_field fields[] = {F(STR, provider),     F(STR, binding),   F(STR, user),
					      F(STR, groups),       F(STR, app_roles), F(STR, methods),
					      F(U32, groups_state), F(STR, subject),   F(STR, alias)};
const struct message_type identity_type = {1, "identity", sizeof(struct identity), ARRAY_LEN(fields), fields};

bool identity_provider_is_oidc(const struct identity_provider *p)
{
	return p->spec.oidc.issuer[0] != '\0';
}

void identity_provider_bind(struct identity_provider *p)
{
	const struct identity_oidc *o = &p->spec.oidc;
	struct buf all = {0};

	buf_printf(&all, "%llu\n%s\n%s\n%s\n%s\n%s\n%s\n%s\n%s", (unsigned long long)p->uid, o->issuer, o->client_id,
		   o->user_claim, o->groups_claim, o->roles_claim, o->mfa_claim, p->spec.ldap.domain,
		   p->spec.ldap.search_base);
	buf_append(&all, "", 1);
	auth_digest((const char *)all.data, p->binding);
	buf_free(&all);
}

int identity_init(const struct identity_provider *p, const char *user, struct identity *ret, struct err *e)
{
	if (!user[0] || strlen(user) >= sizeof ret->user || text_mistake(user) || strpbrk(user, "\t\r\n"))
		return err_set(e, PROTO_E_DENIED, "the user name from '%s' must have 1 to %zu printable bytes",
			       p->spec.name, sizeof ret->user - 1);
	memset(ret, 0, sizeof *ret);
	memcpy(ret->provider, p->spec.name, sizeof ret->provider);
	memcpy(ret->binding, p->binding, sizeof ret->binding);
	memcpy(ret->user, user, strlen(user));
	return 0;
}

void identity_name(const struct identity *id, char ret[PRINCIPAL_BYTES_MAX])
{
	(void)snprintf(ret, PRINCIPAL_BYTES_MAX, "%s%c%s", id->provider, IDENTITY_SEPARATOR, id->user);
}

/* ---- lists ---- */

/* Copy the next entry, and advance @list. An entry that no rule could name becomes empty. False: there is none. */
static bool next_entry(const char **list, char ret[IDENTITY_TEXT_BYTES_MAX])
{
	size_t n = strcspn(*list, "\n");

	if (!**list)
		return false;
	(void)snprintf(ret, IDENTITY_TEXT_BYTES_MAX, "%.*s", n < IDENTITY_TEXT_BYTES_MAX ? (int)n : 0, *list);
	*list += n + ((*list)[n] == '\n');
	return true;
}

static bool has_entry(const char *list, const char *wanted, bool ignores_case)
{
	size_t n = strlen(wanted);

	for (const char *end; n > 0 && (end = strchr(list, '\n')); list = end + 1)
		if ((size_t)(end - list) == n && (ignores_case ? strncasecmp : strncmp)(list, wanted, n) == 0)
			return true;
	return false;
}

static bool is_named(const struct identity_provider *p, const char *entry)
{
	for (size_t i = 0; i < p->spec.n_rules; i++)
		if (strcasecmp(p->spec.rules[i].group, entry) == 0 || strcmp(p->spec.rules[i].app_role, entry) == 0)
			return true;
	return identity_has_word(p->spec.oidc.mfa_values, entry);
}

static void fill_list(const struct identity_provider *p, const char *all, char *ret, size_t size)
{
	char entry[IDENTITY_TEXT_BYTES_MAX];
	size_t n = 0;

	ret[0] = '\0';
	for (int pass = 0; pass < 2; pass++)
		for (const char *rest = all; next_entry(&rest, entry);)
			if (entry[0] && n + strlen(entry) + 1 < size && is_named(p, entry) == (pass == 0))
				n += (size_t)snprintf(ret + n, size - n, "%s\n", entry);
}

void identity_set_claims(const struct identity_provider *p, struct identity *id, const char *groups,
			 const char *app_roles, const char *methods)
{
	fill_list(p, groups, id->groups, sizeof id->groups);
	fill_list(p, app_roles, id->app_roles, sizeof id->app_roles);
	fill_list(p, methods, id->methods, sizeof id->methods);
}

bool identity_has_group(const struct identity_provider *p, const struct identity *id, const char *group)
{
	return has_entry(id->groups, group, !identity_provider_is_oidc(p));
}

/* ---- conditions and rules ---- */

static bool has_mfa(const struct identity_provider *p, const struct identity *id)
{
	char method[IDENTITY_TEXT_BYTES_MAX];

	for (const char *rest = id->methods; next_entry(&rest, method);)
		if (identity_has_word(p->spec.oidc.mfa_values, method))
			return true;
	return false;
}

static int check_conditions(const struct identity_provider *p, const struct identity_conditions *c,
			    const struct identity *id, const char *source, struct err *e)
{
	bool is_inside = c->n_networks == 0;

	for (size_t i = 0; i < c->n_networks; i++)
		is_inside |= identity_network_contains(&c->networks[i], source);
	if (!is_inside)
		return err_set(e, PROTO_E_DENIED, "access from %s is not allowed: connect from a permitted network",
			       source[0] ? source : "an unknown address");
	if (c->mfa && !has_mfa(p, id))
		return err_set(e, PROTO_E_DENIED,
			       "multi-factor authentication is required, but the claim '%.64s' does not show it: log "
			       "in with a second factor",
			       p->spec.oidc.mfa_claim);
	return 0;
}

int identity_check(const struct identity_provider *p, const struct identity *id, const char *source, struct err *e)
{
	if (p->spec.disabled)
		return err_set(e, PROTO_E_DENIED, "identity provider '%s' is disabled", p->spec.name);
	if (strcmp(p->binding, id->binding) != 0)
		return err_set(e, PROTO_E_DENIED, "identity provider '%s' has changed: log in again", p->spec.name);
	return check_conditions(p, &p->spec.conditions, id, source, e);
}

static bool names_user(const struct identity_provider *p, const struct identity_rule *rule, const struct identity *id)
{
	return identity_has_group(p, id, rule->group) || has_entry(id->app_roles, rule->app_role, false);
}

bool identity_rule_applies(const struct identity_provider *p, const struct identity_rule *rule,
			   const struct identity *id, const char *source)
{
	return names_user(p, rule, id) && check_conditions(p, &rule->conditions, id, source, NULL) == 0;
}

/* Writes the number of entries and the first few of them, such as "8: staff, shop, ...". */
static const char *summarize(const char *list, char ret[SUMMARY_BYTES_MAX])
{
	char entry[IDENTITY_TEXT_BYTES_MAX], shown[SUMMARY_ENTRY_BYTES_MAX];
	size_t n_entries = 0, n;

	for (const char *c = list; *c; c++)
		n_entries += *c == '\n';
	n = (size_t)snprintf(ret, SUMMARY_BYTES_MAX, "%zu", n_entries);
	for (const char *separator = ": "; next_entry(&list, entry); separator = ", ") {
		text_fit(shown, sizeof shown, text_mistake(entry) || strpbrk(entry, "\t\r") ? "?" : entry);
		if (n + strlen(separator) + strlen(shown) + sizeof ", ..." > SUMMARY_BYTES_MAX) {
			memcpy(ret + n, ", ...", sizeof ", ...");
			break;
		}
		n += (size_t)snprintf(ret + n, SUMMARY_BYTES_MAX - n, "%s%s", separator, shown);
	}
	return ret;
}

int identity_explain(const struct identity_provider *p, const struct identity *id, const char *source, struct err *e)
{
	char groups[SUMMARY_BYTES_MAX], app_roles[SUMMARY_BYTES_MAX];

	for (const struct identity_rule *rule = p->spec.rules; rule < p->spec.rules + p->spec.n_rules; rule++)
		if (names_user(p, rule, id) && check_conditions(p, &rule->conditions, id, source, e) < 0)
			return PROTO_E_DENIED;
	if (id->groups_state == IDENTITY_GROUPS_OVERAGE)
		return err_set(e, PROTO_E_DENIED,
			       "no role: the provider omitted the groups because the user has too many; an "
			       "administrator can use app roles, or emit only the groups assigned to the application");
	if (id->groups_state == IDENTITY_GROUPS_MISSING && !id->app_roles[0])
		return err_set(
			e, PROTO_E_DENIED,
			"no role: the ID token has no claim '%.64s' or '%.64s'; an administrator must add one at "
			"the provider, or correct oidc.scopes, oidc.groups-claim or oidc.roles-claim",
			p->spec.oidc.groups_claim, p->spec.oidc.roles_claim);
	return err_set(e, PROTO_E_DENIED,
		       "no role: no rule of identity provider '%s' matches the user's groups (%s) or app roles (%s); "
		       "contact an administrator",
		       p->spec.name, summarize(id->groups, groups), summarize(id->app_roles, app_roles));
}
