/* SPDX-License-Identifier: Apache-2.0
 * Turns an identity into a principal. */
#include "features/identity/api/identity.h"

#include "features/identity/api/directory_users.h"
#include "features/identity/api/role_grants.h"
#include "features/identity/api/users.h"

#include <string.h>

int identity_principal(struct api *api, const struct identity *id, const char *source, struct principal *ret,
		       struct err *e)
{
	const struct identity_provider *p = providers_find(api, id->provider);
	struct principal who = {.role = NET_ROLE_MEMBER};

	if (!p)
		return err_set(e, PROTO_E_DENIED, "identity provider '%s' was removed", id->provider);
	if (identity_check(p, id, source, e) < 0)
		return PROTO_E_DENIED;
	identity_name(id, who.name);
	identity_person(id, who.person);
	text_fit(who.source, sizeof who.source, source);
	for (const struct identity_rule *rule = p->spec.rules; rule < p->spec.rules + p->spec.n_rules; rule++)
		if (identity_rule_applies(p, rule, id, source))
			(void)principal_grant(&who, rule->project[0] ? rule->project : NULL,
					      users_role_named(rule->role));
	role_grants_add_for_identity(api, p, id, &who);
	if (!principal_has_rights(&who))
		return identity_explain(p, id, source, e);
	if (directory_users_admit(api, p, id, e) < 0)
		return PROTO_E_DENIED;
	*ret = who;
	return 0;
}
