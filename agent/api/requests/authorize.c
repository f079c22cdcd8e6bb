/* SPDX-License-Identifier: Apache-2.0
 * The access policy. It depends on an object only through its project. */
#include "agent/api/requests/authorize.h"

#include "agent/api/kinds.h"

#include <string.h>

/* Objects that have methods but no documents. */
static const struct {
	const char *kind;
	struct access access;
} others[] = {
	{"alert", {.read = NET_ROLE_VIEWER, .write = NET_ROLE_OPERATOR, .grants = ACCESS_OWNED}},
	{"audit", {.read = NET_ROLE_AUDITOR}},
	{"certificate", {.read = NET_ROLE_AUDITOR}},
	{"login", {.read = NET_ROLE_AUDITOR}},
	{"cluster", {.read = NET_ROLE_VIEWER, .grants = ACCESS_SHOWN}},
	{"event", {.read = NET_ROLE_VIEWER, .grants = ACCESS_SHOWN}},
	{"job", {.read = NET_ROLE_VIEWER, .grants = ACCESS_OWNED}},
	{"node", {.read = NET_ROLE_VIEWER, .grants = ACCESS_SHOWN}},
	{"image",
	 {.read = NET_ROLE_VIEWER, .write = NET_ROLE_OPERATOR, .use = NET_ROLE_OPERATOR, .grants = ACCESS_OWNED}},
};

const char *verb_name(enum verb verb)
{
	static const char *const names[VERBS] = {
		[VERB_REPORT] = "report",         [VERB_READ] = "read", [VERB_WRITE] = "write",
		[VERB_DELETE] = "delete",         [VERB_USE] = "use",   [VERB_OPERATE] = "operate",
		[VERB_ADMINISTER] = "administer", [VERB_JOIN] = "join"};

	return names[verb];
}

const char *role_name(enum net_role role)
{
	static const char *const names[] = {[NET_ROLE_NONE] = "none",     [NET_ROLE_NODE] = "node",
					    [NET_ROLE_ADMIN] = "admin",   [NET_ROLE_OPERATOR] = "operator",
					    [NET_ROLE_VIEWER] = "viewer", [NET_ROLE_WITNESS] = "witness",
					    [NET_ROLE_MEMBER] = "member", [NET_ROLE_AUDITOR] = "auditor"};

	return (size_t)role < ARRAY_LEN(names) ? names[role] : "unknown";
}

static struct access access_of(const char *kind)
{
	const struct kind_ops *ops = kind_ops_named(kind);

	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		if (strcmp(others[i].kind, kind) == 0)
			return others[i].access;
	return ops ? ops->access : (struct access){0};
}

/* Of an auditor and an operator, neither is weaker. Only reads accept the former, and none requires the latter. */
static enum net_role weaker(enum net_role role, enum verb verb, struct access access)
{
	enum net_role other = verb == VERB_READ ? access.read : verb == VERB_USE ? access.use : access.write;

	return other > NET_ROLE_ADMIN && (role == NET_ROLE_ADMIN || other == NET_ROLE_VIEWER) ? other : role;
}

enum net_role authorize_weakest_role(enum verb verb, const char *kind)
{
	enum net_role role = NET_ROLE_ADMIN;

	if (verb == VERB_REPORT || verb == VERB_JOIN)
		return NET_ROLE_NODE;
	if (verb == VERB_ADMINISTER)
		return role;
	if (kind)
		return weaker(role, verb, access_of(kind));
	for (size_t i = 0; kind_ops_at(i); i++)
		role = weaker(role, verb, kind_ops_at(i)->access);
	return role;
}

bool authorize_is_permanent(const struct principal *who)
{
	return !who->is_temporary && !identity_is_provider_user(who);
}

static bool is_kind(const char *kind, const char *wanted)
{
	return kind && strcmp(kind, wanted) == 0;
}

/* A join token, which has no documents, gets its holder the CA key. */
static bool would_outlast(const struct principal *who, enum verb verb, const char *kind)
{
	const struct kind_ops *ops;

	if (verb != VERB_WRITE || !kind || authorize_is_permanent(who) ||
	    (who->delegation.identity && is_kind(kind, "identity-provider")))
		return false;
	ops = kind_ops_named(kind);
	return ops ? ops->outlasts_grant : strcmp(kind, "token") == 0;
}

bool authorize(const struct principal *who, enum verb verb, const char *kind, const char *object)
{
	(void)object;
	if (who->role == NET_ROLE_NONE)
		return who->is_relayed && verb == VERB_JOIN;
	return principal_has_role(who, "", authorize_weakest_role(verb, kind)) && !would_outlast(who, verb, kind);
}

bool authorize_has_projects(const char *kind)
{
	return access_of(kind).grants != ACCESS_CLUSTER;
}

static void add_if_owned(const char *kind, struct buf *ret)
{
	if (access_of(kind).grants == ACCESS_OWNED)
		buf_printf(ret, " %s", kind);
}

const char *authorize_owned_kinds(struct buf *ret)
{
	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		add_if_owned(others[i].kind, ret);
	for (size_t i = 0; kind_at(i); i++)
		add_if_owned(kind_at(i)->name, ret);
	buf_append(ret, " ", sizeof " ");
	return (const char *)ret->data;
}

bool authorize_grants_count(enum verb verb, const char *kind)
{
	if (verb == VERB_REPORT || verb == VERB_JOIN || verb == VERB_ADMINISTER ||
	    authorize_weakest_role(verb, kind) == NET_ROLE_AUDITOR)
		return false;
	return !kind || access_of(kind).grants >= (verb == VERB_READ ? ACCESS_SHOWN : ACCESS_OWNED);
}

bool authorize_in(const struct principal *who, enum verb verb, const char *kind, const char *project)
{
	if (authorize(who, verb, kind, NULL))
		return true;
	if (who->delegation.secrets && is_kind(kind, "secret") && authorize_grants_count(verb, kind))
		return true;
	for (size_t i = 0; i < who->n_grants && authorize_grants_count(verb, kind); i++)
		if ((!project || strcmp(who->grants[i].project, project) == 0) &&
		    who->grants[i].role <= authorize_weakest_role(verb, kind))
			return true;
	return false;
}

static const char *needed_role(enum verb verb, const char *kind)
{
	enum net_role role = authorize_weakest_role(verb, kind);

	return role == NET_ROLE_AUDITOR ? "admin or auditor" : role_name(role);
}

static int deny_lasting_access(const struct principal *who, const char *kind, struct err *e)
{
	const char *denied = proto_error_text(PROTO_E_DENIED);
	const struct delegation *d = &who->delegation;

	if (is_kind(kind, "identity-provider") && d->is_hub)
		return err_set(
			e, PROTO_E_DENIED,
			"%s: the site has not delegated its identity providers to the hub: run `kedge fleet-link "
			"set hub role=admin delegate-identity=true` there",
			denied);
	if (is_kind(kind, "identity-provider") && d->is_source)
		return err_set(e, PROTO_E_DENIED,
			       "%s: the source may not define identity providers: set delegate-identity: true in it",
			       denied);
	return err_set(e, PROTO_E_DENIED,
		       "%s: 'write' on %s requires a permanent admin, not %s: run the command on a node%s, or with a "
		       "certificate from kedge cert issue",
		       denied, kind,
		       d->is_hub           ? "the hub"
		       : d->is_source      ? "a source"
		       : who->is_temporary ? "one by a role grant"
					   : "one by an identity provider",
		       d->is_hub ? " of the site" : "");
}

/* The hub's admins have the role that the site's link gives. */
static int deny_hub(const struct principal *who, enum verb verb, const char *kind, const char *object, struct err *e)
{
	enum net_role enough = authorize_weakest_role(verb, kind);
	bool is_secret = is_kind(kind, "secret") && authorize_grants_count(verb, kind);

	if (enough == NET_ROLE_AUDITOR && who->role == NET_ROLE_OPERATOR)
		enough = NET_ROLE_ADMIN; /* an auditor could no longer operate */
	(void)err_set(e, PROTO_E_DENIED,
		      "the site gives its hub the role %s: run `kedge fleet-link set hub role=%s` there",
		      principal_role_name(who), role_name(enough));
	if (is_secret && who->delegation.secrets)
		(void)err_set(e, PROTO_E_DENIED,
			      "the site's own settings use it, so it is not delegated: choose another name");
	else if (is_secret && who->role == NET_ROLE_OPERATOR)
		(void)err_set(e, PROTO_E_DENIED,
			      "the site has not delegated its secrets to the hub: run `kedge fleet-link set hub "
			      "delegate-secrets=true` there");
	return err_wrap(e, PROTO_E_DENIED, "%s: '%s' on %s%s%s requires the role %s", proto_error_text(PROTO_E_DENIED),
			verb_name(verb), kind ? kind : "resources", object ? " " : "", object ? object : "",
			needed_role(verb, kind));
}

int authorize_or_deny(const struct principal *who, enum verb verb, const char *kind, const char *object, struct err *e)
{
	if (authorize(who, verb, kind, object))
		return 0;
	if ((who->role == NET_ROLE_ADMIN || who->delegation.is_hub) && would_outlast(who, verb, kind))
		return deny_lasting_access(who, kind, e);
	if (who->delegation.is_hub && authorize_weakest_role(verb, kind) != NET_ROLE_NODE)
		return deny_hub(who, verb, kind, object, e);
	return err_set(e, PROTO_E_DENIED, "%s: '%s' on %s%s%s requires the role %s%s", proto_error_text(PROTO_E_DENIED),
		       verb_name(verb), kind ? kind : "resources", object ? " " : "", object ? object : "",
		       needed_role(verb, kind), who->n_grants ? " in the whole cluster" : "");
}
