/* SPDX-License-Identifier: Apache-2.0
 * Server operations for secrets. */
#include "agent/api/kinds.h"
#include "agent/api/feature.h"

static int validate(struct plan *plan, struct mistake *m)
{
	struct secret_spec *spec = plan->spec;

	if (!spec->vault.provider[0])
		return spec->value[0] ? 0 : mistake_field(m, mistake_set(m, NULL, "value must not be empty"), "value");
	FEATURES_WITH (objects.check_secret)
		return (*f)->objects.check_secret(plan, m);
	return 0;
}

static void status(struct api *api, const char *name, struct pack *p)
{
	pack_map(p);
	FEATURES_WITH (objects.pack_secret_status)
		(*f)->objects.pack_secret_status(api, name, p);
	pack_end(p);
}

/* Whoever may refer to a secret can have it sent somewhere, so that right is as restricted as writing. */
const struct kind_ops secret_ops = {
	.kind = &secret_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN, .grants = ACCESS_OWNED},
	.limit = SECRETS_MAX,
	.validate = validate,
	.status = status,
};
