/* SPDX-License-Identifier: Apache-2.0
 * Who makes a request, and the one function that decides what they may do. */
#ifndef KEDGE_API_AUTHORIZE_H
#define KEDGE_API_AUTHORIZE_H

#include "net/net.h"
#include "store/store.h"

#define PERSON_BYTES 33

#define CONSOLES_MAX 16 /* of one principal */

#define CREDENTIAL_BYTES_MAX (NAME_BYTES_MAX + 16)

/* What a permanent admin has entrusted to the cluster's hub or to a source, in addition to its role. */
struct delegation {
	bool is_hub, is_source; /* who acts, so that a refusal names the object that limits it */
	bool identity;          /* an admin may write identity providers, although it is not permanent */
	bool secrets;           /* an operator has the rights of a project's admin on the secrets of every project */
};

/* Set by the node that authenticated the request, and forwarded with it. */
struct principal {
	enum net_role role; /* in the whole cluster. NONE: the holder of a join token; MEMBER: only @grants count */
	bool is_auditor;    /* in addition to @role, which is then at least VIEWER, and never AUDITOR */
	size_t n_grants;
	struct net_grant grants[GRANTS_MAX];
	size_t n_consoles;
	char consoles[CONSOLES_MAX][UUID_BYTES]; /* the VMs for which it has the role console */
	char project[NAME_BYTES_MAX]; /* the request's parameter `project`, which limits it; "": there is none */
	char name[PRINCIPAL_BYTES_MAX];
	char person[PERSON_BYTES];             /* of a provider's user: identity_person(). It is not forwarded. */
	char credential[CREDENTIAL_BYTES_MAX]; /* for the audit trail, such as "user-token/ID"; empty: none */
	char source[ADDRESS_BYTES_MAX];        /* the client's IP address, or "local socket"; empty: unknown */
	struct delegation delegation;
	bool is_temporary; /* a role grant has raised one of the roles, so it may create nothing that gives a role */
	bool is_relayed;   /* a node composed the request on the principal's behalf, after an upload or a join handshake
			    */
};

enum verb {
	VERB_REPORT, /* state that only nodes know; first, so that a method without a verb is closed to users */
	VERB_READ,
	VERB_WRITE, /* create or update */
	VERB_DELETE,
	VERB_USE,        /* refer to the object from another one */
	VERB_OPERATE,    /* start, stop, export, verify, open a console */
	VERB_ADMINISTER, /* override a safety rule, or reach into a node */
	VERB_JOIN,
	VERBS,
};

/* The weakest role for each class of verbs; @write also covers deleting and operating. Unset means admin.
 * @read may be AUDITOR if no field but the write-only ones can hold a secret. */
struct access {
	enum net_role read, write, use;
	enum { ACCESS_CLUSTER, ACCESS_SHOWN, ACCESS_OWNED } grants; /* count not at all, for reading, or fully */
};

/* [any] The principal of a certificate. */
struct principal principal_of(const struct net_identity *identity);

/* [any] Give @who the @role in @project, or in the whole cluster if that is NULL; the stronger role counts. Every login
 * method builds its principal with this, starting from the role MEMBER. False: it has GRANTS_MAX other grants. */
bool principal_grant(struct principal *who, const char *project, enum net_role role);

/* [any] Give @who the role console for the VM with this @uuid. False: it has that for CONSOLES_MAX other VMs. */
bool principal_grant_console(struct principal *who, const char *uuid);
bool principal_has_console(const struct principal *who, const char *uuid);
/* [any] Has @who a role anywhere? */
bool principal_has_rights(const struct principal *who);

/* [any] Take from @who what exceeds @role, and, unless @project is empty, all rights outside that project. */
void principal_restrict(struct principal *who, const char *project, enum net_role role);

/* [any] The stronger of the cluster-wide role and the grant; MEMBER if there is neither. */
enum net_role principal_role_in(const struct principal *who, const char *project);

/* [any] Has @who all rights of @role in @project, or in the whole cluster if that is empty? */
bool principal_has_role(const struct principal *who, const char *project, enum net_role role);

/* [any] The cluster-wide role as users see it: AUDITOR for a viewer who is one. */
enum net_role principal_shown_role(const struct principal *who);
const char *principal_role_name(const struct principal *who);

/* [any] Name the credential of @who. @id must not be a secret. */
void principal_set_credential(struct principal *who, const char *type, const char *id);

/* [any] The grants, flags and credential as struct peer_forward carries them. Reading skips what is unknown. */
void principal_pack_grants(const struct principal *who, struct buf *ret);
void principal_read_grants(struct principal *who, const struct message_bin *packed);

/* [any] May @who apply @verb to objects of @kind in @project? Grants count only for the kinds that projects own, and
 * never for VERB_ADMINISTER. A NULL @project asks about any project. agent/api/requests/scope.h finds the project of an
 * object.
 */
bool authorize_in(const struct principal *who, enum verb verb, const char *kind, const char *project);

/* [any] May @who apply @verb to objects of @kind in the whole cluster? Grants do not count. A NULL @kind asks about any
 * registered kind; the handler must then ask again for each object. */
bool authorize(const struct principal *who, enum verb verb, const char *kind, const char *object);

/* [any] authorize() as 0 or PROTO_E_DENIED, with the reason in @e. */
[[nodiscard]] int authorize_or_deny(const struct principal *who, enum verb verb, const char *kind, const char *object,
				    struct err *e);

/* [any] False if a role grant or an identity provider gives @who its roles. It may then create no lasting access. */
bool authorize_is_permanent(const struct principal *who);

/* [any] Does a project limit who sees the objects of @kind? */
bool authorize_has_projects(const char *kind);
/* [any] The kinds with ACCESS_OWNED, each between spaces. The text is in @ret. */
const char *authorize_owned_kinds(struct buf *ret);
/* [any] Can a role in a project allow this at all? */
bool authorize_grants_count(enum verb verb, const char *kind);

/* [any] The weakest role that authorize() accepts, for messages and API descriptions. */
enum net_role authorize_weakest_role(enum verb verb, const char *kind);

/* [any] */
const char *verb_name(enum verb verb);
const char *role_name(enum net_role role);

#define IDENTITY_SEPARATOR '/' /* between an identity provider and its user */

bool identity_is_provider_user(const struct principal *who);

#endif
