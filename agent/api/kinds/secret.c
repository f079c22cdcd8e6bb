/* SPDX-License-Identifier: Apache-2.0
 * Server operations for secrets. */
#include "agent/api/kinds.h"
#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/feature.h"
#include "agent/api/kinds/secret.h"

#include <stdlib.h>
#include <string.h>

static int validate(struct plan *plan, struct mistake *m)
{
	struct secret_spec *spec = plan->spec;

	if (!spec->vault.provider[0])
		return spec->value[0] ? 0 : mistake_field(m, mistake_set(m, NULL, "value must not be empty"), "value");
	FEATURES_WITH (objects.check_secret)
		return (*f)->objects.check_secret(plan, m);
	return 0;
}

/* A container reads its secrets when it starts. */
static void name_restarts(const struct plan *plan, struct change *)
{
	struct resource_key *users = xcalloc(VMS_MAX, sizeof *users);
	size_t n = store_resource_users(plan->api->store, secret_kind.name, plan->name, users, VMS_MAX);

	for (size_t i = 0; i < n; i++) {
		const struct store_vm *vm =
			strcmp(users[i].kind, "vm") == 0 ? node_find_vm(plan->api->node, users[i].name) : NULL;

		if (vm && vm->owner && vm->spec.run)
			effect_add(plan->places->effects, EFFECT_RESTART, "vm", vm->spec.name,
				   "needs a restart to use the changed secret %s", plan->name);
	}
	free(users);
}

#define S struct secret_fetch
static const struct result_key secret_fetch_keys[] = {
	{"has_value", RESULT_BOOLEAN, FROM(has_value),
	 .help = "these keys exist only if the value is fetched from outside"},
	{"last_success", RESULT_TIME | OR_NULL, FROM(last_success)},
	{"failures", RESULT_INTEGER, FROM(failures)},
	{"error", RESULT_STRING | OR_NULL, FROM(error)},
	{0},
};
#undef S
const struct result secret_fetch_result = {"SecretFetch", secret_fetch_keys};

static const struct result_key status_keys[] = {
	{"", RESULT_KEYS | AS_STREAM | OR_ABSENT, .of = &secret_fetch_result},
	{0},
};
static const struct result status_result = {"SecretStatus", status_keys};

static void status(struct api *api, const char *name, struct pack *p)
{
	unsigned position = 0;

	(void)result_pack_until(p, &status_result, nullptr, &position);
	FEATURES_WITH (objects.pack_secret_status)
		(*f)->objects.pack_secret_status(api, name, p);
	(void)result_pack_until(p, &status_result, nullptr, &position);
}

/* Whoever may refer to a secret can have it sent somewhere, so that right is as restricted as writing. */
const struct kind_ops secret_ops = {
	.kind = &secret_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN, .grants = ACCESS_OWNED},
	.limit = SECRETS_MAX,
	.validate = validate,
	.accompany = name_restarts,
	.status = status,
	.status_result = &status_result,
};
