/* SPDX-License-Identifier: Apache-2.0
 * Users whom an identity provider has authenticated, and the rules that give them roles. These functions are pure;
 * features/identity/api/identity.h applies them to the cluster's state. */
#ifndef KEDGE_IDENTITY_IDENTITY_H
#define KEDGE_IDENTITY_IDENTITY_H

#include "features/identity/cache.h"
#include "agent/api/requests/authorize.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/run.h"
#include "features/identity/ticket.h"
#include "proto/resource/resource.h"

/* A principal's name is "PROVIDER/USER". No other name contains a slash, so it cannot collide. */
#define IDENTITY_USER_BYTES_MAX    (PRINCIPAL_BYTES_MAX - NAME_BYTES_MAX)
#define IDENTITY_SUBJECT_BYTES_MAX 256

enum identity_groups : uint32_t { IDENTITY_GROUPS_LISTED, IDENTITY_GROUPS_MISSING, IDENTITY_GROUPS_OVERAGE };

/* What a provider said about a user. It has no pointers. In the lists, each entry ends with a newline. */
struct identity {
	char provider[NAME_BYTES_MAX];
	char binding[DIGEST_BYTES_MAX]; /* the provider's, at login */
	char user[IDENTITY_USER_BYTES_MAX];
	char groups[8192];
	char app_roles[2048];
	char methods[512]; /* of authentication: the values of the MFA claim */
	enum identity_groups groups_state;
	/* Both are empty in a login or session that was stored before release 0.12. */
	char subject[IDENTITY_SUBJECT_BYTES_MAX]; /* the SID or the claim sub, which a rename does not change */
	char alias[IDENTITY_TEXT_BYTES_MAX];      /* the user principal name or the email address, if there is one */
};

extern const struct message_type identity_type;

struct identity_provider {
	struct identity_provider_spec spec;
	uint64_t uid, revision;
	char binding[DIGEST_BYTES_MAX]; /* changes with the settings that give an identity its meaning */
};

/* [any] Compute p->binding from p->uid and p->spec. */
void identity_provider_bind(struct identity_provider *p);
bool identity_provider_is_oidc(const struct identity_provider *p);

/* [any] An identity without groups. PROTO_E_DENIED: @user is empty, too long or not printable. */
[[nodiscard]] int identity_init(const struct identity_provider *p, const char *user, struct identity *ret,
				struct err *e);

/* [any] Set the lists from strings of any length with one entry per line. If a list does not fit, the entries that the
 * provider's rules and MFA values name are kept first. */
void identity_set_claims(const struct identity_provider *p, struct identity *id, const char *groups,
			 const char *app_roles, const char *methods);

/* [any] Case-insensitive for LDAP. */
bool identity_has_group(const struct identity_provider *p, const struct identity *id, const char *group);

/* [any] "PROVIDER/USER". */
void identity_name(const struct identity *id, char ret[PRINCIPAL_BYTES_MAX]);

/* [any] A valid resource name that stands for the provider and the subject of @id; empty if it has no subject. */
void identity_person(const struct identity *id, char ret[PERSON_BYTES]);

/* [any] @text in lower case, also outside ASCII. It is cut to fit. */
void identity_fold(const char *text, char *ret, size_t size);
bool identity_name_equals(const char *a, const char *b);

/* [any] Could an administrator mean @id by @name? Several people can fit, and some providers let users choose their
 * alias, so this must not give rights. @p is NULL if the provider was removed. */
bool identity_is_called(const struct identity_provider *p, const struct identity *id, const char *name);

/* [any] Does @p still accept @id, from the IP address @source? PROTO_E_DENIED, with the reason in @e. */
[[nodiscard]] int identity_check(const struct identity_provider *p, const struct identity *id, const char *source,
				 struct err *e);

/* [any] Does @rule, one of those of @p, give its role to @id at @source? */
bool identity_rule_applies(const struct identity_provider *p, const struct identity_rule *rule,
			   const struct identity *id, const char *source);

/* [any] Explain why no rule applies. Returns PROTO_E_DENIED. */
int identity_explain(const struct identity_provider *p, const struct identity *id, const char *source, struct err *e);

#endif
