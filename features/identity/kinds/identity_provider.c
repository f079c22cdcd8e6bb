/* SPDX-License-Identifier: Apache-2.0
 * The fields of an identity provider. */
#include "features/identity/kinds/identity_provider.h"

#include "proto/resource/table.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* IPv4 addresses are mapped to IPv6. */
struct prefix {
	uint8_t address[16];
	unsigned bits;
};

static bool parse_address(const char *text, struct prefix *ret)
{
	*ret = (struct prefix){.address = {[10] = 0xff, [11] = 0xff}, .bits = 128};
	return inet_pton(AF_INET, text, ret->address + 12) == 1 || inet_pton(AF_INET6, text, ret->address) == 1;
}

static bool parse_prefix(const struct identity_network *network, struct prefix *ret)
{
	const char *slash = strchrnul(network->cidr, '/');
	char address[sizeof network->cidr];
	size_t n_digits = *slash ? strspn(slash + 1, "0123456789") : 0;

	(void)snprintf(address, sizeof address, "%.*s", (int)(slash - network->cidr), network->cidr);
	if (!parse_address(address, ret) || n_digits == 0 || n_digits > 3 || slash[1 + n_digits])
		return false;
	ret->bits = (unsigned)strtoul(slash + 1, NULL, 10) + (strchr(address, ':') ? 0 : 96);
	return ret->bits <= 128;
}

bool identity_network_contains(const struct identity_network *network, const char *address)
{
	struct prefix prefix, host;

	if (!parse_prefix(network, &prefix) || !parse_address(address, &host))
		return false;
	for (unsigned bit = 0; bit < prefix.bits; bit++)
		if ((prefix.address[bit / 8] ^ host.address[bit / 8]) & (0x80 >> bit % 8))
			return false;
	return true;
}

bool identity_has_word(const char *words, const char *word)
{
	for (size_t n; *words; words += n + strspn(words + n, " ")) {
		n = strcspn(words, " ");
		if (n > 0 && n == strlen(word) && memcmp(words, word, n) == 0)
			return true;
	}
	return false;
}

static int check_conditions(const struct identity_provider_spec *p, const struct identity_conditions *c,
			    const struct msgpack_object *at, struct mistake *m)
{
	struct prefix prefix;

	for (size_t i = 0; i < c->n_networks; i++)
		if (!parse_prefix(&c->networks[i], &prefix))
			return mistake_set(m, at, "invalid network '%s': use CIDR notation, such as 10.0.0.0/8",
					   c->networks[i].cidr);
	if (c->mfa && !p->oidc.issuer[0])
		return mistake_set(m, at, "the condition mfa requires oidc: an LDAP login has only a password");
	return 0;
}

static int check_rule(const struct identity_provider_spec *p, const struct identity_rule *rule,
		      const struct msgpack_object *at, struct mistake *m)
{
	if (rule->project[0] && strcmp(rule->role, "auditor") == 0)
		return mistake_in(m, at, "project", "the role auditor applies to the whole cluster: omit the project");
	if (!rule->group[0] == !rule->app_role[0])
		return mistake_set(m, at, "a rule needs either group or app-role");
	if (rule->app_role[0] && !p->oidc.issuer[0])
		return mistake_set(m, at, "app-role requires oidc: use group");
	return check_conditions(p, &rule->conditions, at, m);
}

static int check_oidc(const struct identity_oidc *oidc, const struct msgpack_object *at, struct mistake *m)
{
	if (strpbrk(oidc->issuer, "?#"))
		return mistake_in(m, at, "issuer", "issuer must not have a query or a fragment");
	if (strstr(oidc->issuer, "/.well-known/"))
		return mistake_in(m, at, "issuer", "issuer must end before /.well-known/");
	if (!oidc->client_id[0] || !oidc->user_claim[0])
		return mistake_in(m, at, oidc->client_id[0] ? "user-claim" : "client-id",
				  "client-id and user-claim must not be empty");
	if (!identity_has_word(oidc->scopes, "openid"))
		return mistake_in(m, at, "scopes", "scopes must include openid; separate scopes with spaces");
	return 0;
}

static int check_ldap(const struct identity_ldap *ldap, const struct msgpack_object *at, struct mistake *m)
{
	static const char dns[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-";

	for (size_t i = 0; i < ldap->n_urls; i++)
		if (strpbrk(ldap->urls[i].url + strlen("ldaps://"), "/?#,"))
			return mistake_in(m, at, "urls",
					  "each url must be ldaps://HOST or ldaps://HOST:PORT, without a path");
	if (!ldap->domain[0] || ldap->domain[strspn(ldap->domain, dns)])
		return mistake_in(m, at, "domain", "domain must be a DNS name, such as corp.example.com");
	return 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct identity_provider_spec *p = spec;

	if (!p->oidc.issuer[0] == !p->ldap.n_urls)
		return mistake_in(m, root, unpack_key(root, "ldap") ? "ldap" : "oidc",
				  "an identity provider needs either oidc, or ldap with at least one url");
	if (strstr(p->ca, "PRIVATE KEY"))
		return mistake_set(m, unpack_key(root, "ca"), "ca contains a private key: specify only certificates");
	if (p->ca[0] && !strstr(p->ca, "-----BEGIN CERTIFICATE-----"))
		return mistake_set(
			m, unpack_key(root, "ca"),
			"ca must be PEM text, not a path: write `ca: |` and indent the file's lines below it");
	if ((p->oidc.issuer[0] ? check_oidc(&p->oidc, unpack_key(root, "oidc"), m)
			       : check_ldap(&p->ldap, unpack_key(root, "ldap"), m)) < 0)
		return -EINVAL;
	for (size_t i = 0; i < p->n_rules; i++)
		if (check_rule(p, &p->rules[i], unpack_at(unpack_key(root, "rules"), i), m) < 0)
			return -EINVAL;
	return check_conditions(p, &p->conditions, unpack_key(root, "conditions"), m);
}

#define S struct identity_network
static const struct field network_fields[] = {
	{"cidr", "an IPv4 or IPv6 network", TEXT(cidr), .required = true, .example = "10.0.0.0/8"},
};
static const struct kind source_network_kind = {"source-network", "a network", "a source network",
						FIELDS(network_fields)};
#undef S

#define S struct identity_conditions
static const struct field condition_fields[] = {
	{"networks", "the client's address must be in one of them; any address if omitted",
	 LIST(networks, source_network_kind), .by_name = true, .example = "[10.0.0.0/8]"},
	{"mfa", "the login must have used multi-factor authentication", BOOL(mfa), .preset = "false"},
};
static const struct kind conditions_kind = {"conditions", "conditions", "requirements for each request",
					    FIELDS(condition_fields)};
#undef S

#define S struct identity_rule
static const struct field rule_fields[] = {
	{"group", "applies to the members of this group", TEXT(group), .example = "vm-admins"},
	{"app-role", "applies to users with this application role", TEXT(app_role), .example = "Kedge.Admin"},
	{"role", "what they may do", ROLE(role), .required = true, .example = "operator"},
	{"project", "where the role applies; the whole cluster if omitted", NAME(project), .refers_to = "project",
	 .example = "shop"},
	{"conditions", "the rule applies only if these hold", GROUP(conditions, conditions_kind)},
};
static const struct kind rule_kind = {"rule", "a rule", "a role for a group or an application role",
				      FIELDS(rule_fields)};
#undef S

#define S struct identity_oidc
static const struct field oidc_fields[] = {
	{"issuer", "exactly as in the iss claim", URL(issuer, "https"), .required = true,
	 .example = "https://login.example.com/realms/corp"},
	{"client-id", "the ID of the registered application", TEXT(client_id), .required = true, .example = "kedge"},
	{"secret", "holds the client secret; omit it for a public client", NAME(secret), .refers_to = "secret",
	 .example = "oidc-client"},
	{"scopes", "the scopes to request, separated by spaces", TEXT(scopes), .preset = "openid profile"},
	{"user-claim", "the claim with the user's name", TEXT(user_claim), .preset = "preferred_username"},
	{"groups-claim", "the claim that rules with group match", TEXT(groups_claim), .preset = "groups"},
	{"roles-claim", "the claim that rules with app-role match", TEXT(roles_claim), .preset = "roles"},
	{"mfa-claim", "the claim that shows multi-factor authentication, such as amr or acr", TEXT(mfa_claim),
	 .preset = "amr"},
	{"mfa-values", "the values of mfa-claim that satisfy the condition mfa, separated by spaces", TEXT(mfa_values),
	 .preset = "mfa"},
};
static const struct kind oidc_kind = {"oidc", "an OpenID Connect provider", "OpenID Connect", FIELDS(oidc_fields)};
#undef S

#define S struct identity_ldap_url
static const struct field url_fields[] = {
	{"url", "a domain controller", URL(url, "ldaps"), .required = true, .example = "ldaps://dc1.corp.example.com"},
};
static const struct kind url_kind = {"ldap-server", "an LDAP server", "an LDAP server", FIELDS(url_fields)};
#undef S

#define S struct identity_ldap
static const struct field ldap_fields[] = {
	{"urls", "the domain controllers, tried in order", LIST(urls, url_kind), .by_name = true, .required = true,
	 .example = "[ldaps://dc1.corp.example.com]"},
	{"domain", "the DNS name of the domain; users bind as NAME@DOMAIN", TEXT(domain), .required = true,
	 .example = "corp.example.com"},
	{"search-base", "where users are searched; the domain's root if omitted", TEXT(search_base),
	 .example = "OU=Staff,DC=corp,DC=example,DC=com"},
};
static const struct kind ldap_kind = {"ldap", "an LDAP directory", "Active Directory", FIELDS(ldap_fields)};
#undef S

#define S struct identity_provider_spec
static const struct field fields[] = {
	{"kind", "identity-provider", .type = FIELD_KIND, .required = true},
	{"name", "its users appear as NAME/USER", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "corp"},
	{"display-name", "shown on the login page; the name if omitted", TEXT(display_name), .in_specs = true,
	 .is_column = true, .example = "Example Corp"},
	{"oidc", "log in with OpenID Connect", GROUP(oidc, oidc_kind), .in_specs = true},
	{"ldap", "log in with an Active Directory password, over LDAPS", GROUP(ldap, ldap_kind), .in_specs = true},
	{"ca", "PEM certificates to trust for connections to the provider", LINES(ca), .in_specs = true,
	 .example = "-----BEGIN CERTIFICATE-----"},
	{"rules", "a user gets the strongest role of the rules that apply", LIST(rules, rule_kind), .in_specs = true,
	 .example = "[{group: vm-admins, role: admin}]"},
	{"conditions", "required of all its users, whatever their roles", GROUP(conditions, conditions_kind),
	 .in_specs = true},
	{"session-lifetime", "how long a login lasts; groups are read only at login", DURATION(session_lifetime),
	 .min = USEC_PER_SEC, .max = 86400 * USEC_PER_SEC, .in_specs = true, .preset = "8h"},
	{"check-interval", "how often each node checks the provider and refreshes its signing keys",
	 DURATION(check_interval), .min = USEC_PER_SEC, .max = 86400 * USEC_PER_SEC, .in_specs = true, .preset = "5m"},
	{"disabled", "refuse its logins and sessions", BOOL(disabled), .shows_default = true, .in_specs = true,
	 .preset = "false", .is_column = true},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "company accounts"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind identity_provider_kind = {"identity-provider", "an identity provider",
					    "lets users log in with OpenID Connect or Active Directory", FIELDS(fields),
					    .check = check};
