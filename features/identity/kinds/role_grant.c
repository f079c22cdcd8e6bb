/* SPDX-License-Identifier: Apache-2.0
 * The fields of a time-limited role. */
#include "features/identity/kinds/role_grant.h"

#include "base/date.h"
#include "proto/resource/table.h"
#include "base/features.h"

#include <string.h>

usec_t role_grant_expiry(const struct role_grant_spec *grant)
{
	char canonical[sizeof grant->expires] = "";
	usec_t expiry = date_parse(grant->expires, DATE_UTC);

	return date_format(expiry, DATE_UTC, canonical, sizeof canonical) && strcmp(canonical, grant->expires) == 0
		       ? expiry
		       : 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct role_grant_spec *g = spec;

	if (!!g->user[0] + !!g->provider_user[0] + !!g->provider_group[0] != 1 || !g->user[0] == !g->provider[0])
		return mistake_in(m, root, g->provider[0] ? "provider" : "user",
				  "specify either user, or provider with provider-user or provider-group");
	if (g->in_project[0] && strcmp(g->role, "auditor") == 0)
		return mistake_in(m, root, "in-project",
				  "the role auditor applies to the whole cluster: omit the project");
	if ((strcmp(g->role, ROLE_CONSOLE) == 0) != (g->vm[0] != '\0') || (g->vm_id[0] && !g->vm[0]))
		return mistake_in(m, root, "vm", "the role console requires a VM, and no other role is for one VM");
	if (g->vm[0] && g->in_project[0])
		return mistake_in(m, root, "in-project", "the role console applies to one VM: omit the project");
	if (role_grant_expiry(g) == 0)
		return mistake_set(m, unpack_key(root, "expires"),
				   "expires must be a UTC time such as 2030-01-01T00:00:00Z");
	if (!g->reason[strspn(g->reason, " \t")])
		return mistake_set(m, unpack_key(root, "reason"), "reason must say why the role is needed");
	return 0;
}

/* The audit entry of its creation describes a grant for its whole life. */
#define FIXED .in_specs = true, .counts = COUNTS_NEVER, .is_column = true

#define S struct role_grant_spec
static const struct field fields[] = {
	{"kind", "role-grant", .type = FIELD_KIND, .required = true},
	{"name", "the grant's ID", NAME(name), .required = true, .counts = COUNTS_NEVER, .example = "anna-3f9a01c2"},
	{"user", "the local user who gets the role", NAME(user), FIXED, .refers_to = "user", .example = "anna"},
	{"provider", "the identity provider of provider-user or provider-group", NAME(provider), FIXED,
	 .refers_to = "identity-provider", .example = "entra"},
	{"provider-user", "the provider's user who gets the role", TEXT(provider_user), FIXED,
	 .example = "anna@example.com"},
	{"provider-group", "the provider's group whose members get the role", TEXT(provider_group), FIXED,
	 .example = "on-call"},
	{"role", "what they may do in addition to their own roles", ENUM(role, ROLE_NAMES, ROLE_CONSOLE), FIXED,
	 .required = true, .example = "operator"},
	{"in-project", "the project in which the role applies; if omitted, the whole cluster", NAME(in_project), FIXED,
	 .refers_to = "project", .example = "shop"},
	{"expires", "the UTC time at which the grant ends and is deleted", TEXT(expires), FIXED, .required = true,
	 .example = "2099-01-01T00:00:00Z"},
	{"reason", "why the role is needed; the audit trail records it", TEXT(reason), FIXED, .required = true,
	 .example = "ticket 4711"},
	{"vm", "the VM whose consoles and power the role console gives; the grant follows it if it is renamed",
	 NAME(vm), FIXED, .level = FEATURE_CONSOLE_ROLE, .example = "scada"},
	{"vm-id", "the UUID of that VM", TEXT(vm_id), .in_specs = true, .stays = true, .counts = COUNTS_NEVER,
	 .level = FEATURE_CONSOLE_ROLE, .example = "0b1f6a52-7c3e-4d19-9a55-2f1e8c7d4b60"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .example = "approved by Otto"},
};
const struct kind role_grant_kind = {"role-grant", "a role grant", "a role for a limited time, with a reason",
				     FIELDS(fields), .check = check};
