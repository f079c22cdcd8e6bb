/* SPDX-License-Identifier: Apache-2.0
 * PCI DSS requirement 8, for those who log in to Kedge. */
#include "features/assessment/api/assessment.h"

#include "base/date.h"
#include "features/identity/api/feature.h"
#include "features/identity/api/password_rules.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/kinds/user.h"

#include <string.h>

#define MINUTE (60 * USEC_PER_SEC)
#define DAY    (24 * 60 * MINUTE)

#define SET(fields)  "kedge login-policy set default " fields
#define SEE_INTERVAL "check that it is replaced as often as your risk analysis requires"

static bool has_policy(const struct site_facts *site, struct finding *f)
{
	if (!site->has_login_policy)
		finding_fail(f, "kedge apply -f /usr/share/kedge/policies/pci-dss.yaml",
			     "the site has no login policy");
	return site->has_login_policy;
}

static void check_inactivity(const struct site_facts *site, struct finding *f)
{
	const usec_t limit = site->login_policy.inactivity_limit;

	if (has_policy(site, f) && (limit == 0 || limit > 90 * DAY))
		finding_fail(f, SET("inactivity-limit=90d"), "a password still works after 90 days without a login");
	finding_pass(f, "a local password stops working after %llu days without a login",
		     (unsigned long long)((limit + DAY - 1) / DAY));
}

static void check_idle_timeout(const struct site_facts *site, struct finding *f)
{
	const usec_t limit = site->login_policy.idle_timeout;

	if (has_policy(site, f) && (limit == 0 || limit > 15 * MINUTE))
		finding_fail(f, SET("idle-timeout=15m"), "a web session stays open after 15 minutes without input");
	finding_pass(f, "a web session ends after %llu s without input", (unsigned long long)(limit / USEC_PER_SEC));
}

static void check_stored_factors(const struct site_facts *site, struct finding *f)
{
	if (!store_encryption_is_active(site->api->store))
		finding_fail(f, "kedge encryption enable PROVIDER...",
			     "the CA key and the TOTP secrets are readable on the nodes' disks");
	finding_pass(f, "logins use TLS, passwords are stored as Argon2id hashes, and the state is encrypted");
}

static void check_lockout(const struct site_facts *site, struct finding *f)
{
	const struct login_policy_spec *p = &site->login_policy;

	if (has_policy(site, f) && (p->lockout_attempts == 0 || p->lockout_attempts > 10))
		finding_fail(f, SET("lockout-attempts=10"), "an account is not locked after 10 failed attempts");
	else if (site->has_login_policy && p->lockout_duration < 30 * MINUTE)
		finding_fail(f, SET("lockout-duration=30m"), "a lockout lasts less than 30 minutes");
	finding_pass(f, "%u failed attempts lock an account for %llu minutes", p->lockout_attempts,
		     (unsigned long long)(p->lockout_duration / MINUTE));
}

static void check_first_password(const struct site_facts *site, struct finding *f)
{
	if (has_policy(site, f) && !site->login_policy.change_first_password)
		finding_fail(f, SET("change-first-password=true"), "a password that an admin has set can be kept");
	finding_pass(f, "a password that an admin has set must be changed at the first login");
}

static void check_length(const struct site_facts *site, struct finding *f)
{
	const struct login_policy_spec *p = &site->login_policy;
	char user[NAME_BYTES_MAX] = "";
	size_t n_unchecked = password_count_unchecked(site->api, user);

	if (has_policy(site, f) && (p->password_length < 12 || !p->letters_and_digits))
		finding_fail(f, SET("password-length=12 letters-and-digits=true"),
			     "a password may be shorter than 12 characters, or lack a letter or a digit");
	else if (n_unchecked > 0)
		finding_fail(f, "have each `unchecked` user of `kedge user ls` log in, or set a new password",
			     "%zu passwords, such as that of user %s, are not known to meet the policy", n_unchecked,
			     user);
	finding_pass(f, "a local password needs %u characters, with a letter and a digit", p->password_length);
}

static void check_history(const struct site_facts *site, struct finding *f)
{
	if (has_policy(site, f) && site->login_policy.password_history < 4)
		finding_fail(f, SET("password-history=4"), "a new password may equal one of the last four");
	finding_pass(f, "a new password must differ from the last %u", site->login_policy.password_history);
}

/* The conditions of its rules are not enough, because a role grant needs no rule. */
static void check_provider_mfa(const struct site_facts *, const void *spec, struct finding *f)
{
	const struct identity_provider_spec *p = spec;

	if (p->oidc.issuer[0] && !p->disabled && !p->conditions.mfa)
		finding_fail(f, "kedge identity-provider set NAME conditions.mfa=true",
			     "identity provider %s does not require a second factor of all its users", p->name);
}

static void find_directory(const struct site_facts *, const void *spec, struct finding *f)
{
	const struct identity_provider_spec *p = spec;

	if (p->ldap.n_urls > 0 && !p->disabled)
		finding_leave_open(
			f, "the login policy exempts directory %s: check that its bind needs a second factor", p->name);
}

static void check_mfa(const struct site_facts *site, struct finding *f)
{
	if (has_policy(site, f) && !site->login_policy.require_totp)
		finding_fail(f, SET("require-totp=true"), "a password alone is enough to log in");
	(void)assessment_visit(site, &identity_provider_ops, check_provider_mfa, f);
	finding_pass(f, "every login with a password or through a provider needs a second factor; a code works once");
	if (site->login_policy.exempt_directories)
		(void)assessment_visit(site, &identity_provider_ops, find_directory, f);
}

static bool is_by(const struct msgpack_object *row, const char *by)
{
	char text[NAME_BYTES_MAX];

	return unpack_str(unpack_key(row, "by"), text, sizeof text) && strcmp(text, by) == 0;
}

static size_t count_by(const struct site_facts *site, const char *by)
{
	size_t n = 0;

	for (size_t i = 0; i < unpack_count(site->access); i++)
		n += is_by(unpack_at(site->access, i), by);
	return n;
}

static void count_system_credentials(const struct site_facts *site, struct finding *f)
{
	finding_leave_open(f,
			   "%zu certificates and %zu tokens work without a second factor: check in `kedge access ls` "
			   "that only programs use them, or that their use is approved, and when certificates expire",
			   count_by(site, "certificate"), count_by(site, "user-token"));
}

static void find_renewal(const struct site_facts *, const void *spec, struct finding *f)
{
	const struct user_token_spec *token = spec;

	if (token->renew)
		finding_leave_open(f, "token %s renews itself: " SEE_INTERVAL, token->name);
}

/* The standard leaves the interval to the site's risk analysis. */
static void check_token_expiry(const struct site_facts *site, struct finding *f)
{
	finding_pass(f, "every token is random, and expires within a year");
	for (size_t i = 0; i < unpack_count(site->access); i++) {
		const struct msgpack_object *row = unpack_at(site->access, i);
		char name[PRINCIPAL_BYTES_MAX] = "", expires[USER_TIME_BYTES] = "";
		usec_t expiry = USEC_INFINITY;

		(void)unpack_str(unpack_key(row, "name"), name, sizeof name);
		(void)unpack_str(unpack_key(row, "expires"), expires, sizeof expires);
		if (is_by(row, "user-token") &&
		    (!date_parse_rfc3339(expires, &expiry) || expiry > clock_cluster() + 366 * DAY))
			finding_leave_open(f, "a token of %s is valid for more than a year: " SEE_INTERVAL, name);
	}
	(void)assessment_visit(site, &user_token_ops, find_renewal, f);
}

static void count_providers(const struct site_facts *site, struct finding *f)
{
	finding_leave_open(f,
			   "the site has %zu identity providers, whose rules for passwords, lockout and inactivity are "
			   "set there",
			   assessment_visit(site, &identity_provider_ops, NULL, f));
}

const struct requirement login_requirements[] = {
	{"login-procedures", "8.1, 8.3.3, 8.3.8", "Procedures for accounts and factors are documented and known",
	 .advice = "see your own documents"},
	{"unique-accounts", "8.2.1, 8.2.2, 8.3.11", "No account or factor is shared",
	 .advice = "compare `kedge access ls` with your staff; root on a node is shared, and belongs to its system"},
	{"service-providers", "8.2.3, 8.3.10", "A service provider uses other factors for each customer",
	 .advice = "applies only to service providers"},
	{"account-changes", "8.2.4", "Changes of accounts and rights are approved",
	 .advice = "compare `kedge audit ls --object user/` with your approvals"},
	{"leavers", "8.2.5", "A leaver's access ends at once",
	 .advice = "compare `kedge access ls` with your leavers; `kedge login rm --user NAME` ends it"},
	{"inactive-accounts", "8.2.6", "Inactive accounts are disabled within 90 days", .check = check_inactivity},
	{"third-parties", "8.2.7", "Third parties have access only while they need it",
	 .advice = "see the grants and their expiry in `kedge access ls`"},
	{"idle-timeout", "8.2.8", "An idle session ends within 15 minutes", .check = check_idle_timeout},
	{"protected-factors", "8.3.1, 8.3.2", "Factors are unreadable in transit and in storage",
	 .check = check_stored_factors},
	{"lockout", "8.3.4", "At most 10 failed attempts lock an account for 30 minutes", .check = check_lockout},
	{"first-password", "8.3.5", "A first or reset password is changed at once", .check = check_first_password},
	{"password-length", "8.3.6", "Passwords have 12 characters, with letters and digits", .check = check_length},
	{"password-history", "8.3.7", "A new password differs from the last four", .check = check_history},
	{"provider-rules", "8.2.6, 8.3.4-8.3.7", "Identity providers have the same rules", .check = count_providers},
	{"second-factor", "8.3.9, 8.4, 8.5", "Every login needs a second factor", .check = check_mfa},
	{"system-credentials", "8.6", "People do not use the credentials of programs",
	 .check = count_system_credentials},
	{"token-expiry", "8.6.3", "Tokens are strong, and are replaced", .check = check_token_expiry},
	{0},
};
