/* SPDX-License-Identifier: Apache-2.0
 * Server operations for the encryption policy. */
#include "features/encryption/api/encryption.h"

#include "agent/api/apply/apply_volume.h"
#include "agent/api/kinds.h"
#include "features/encryption/api/feature.h"

#include <stdlib.h>
#include <string.h>

/* As it will be after this request. False: it does not exist, which the check of references reports. */
static bool load_provider(const struct plan *plan, const char *name, struct key_provider_spec *ret)
{
	const struct msgpack_object *documents = plan->places->documents;
	char text[NAME_BYTES_MAX];
	struct mistake ignored;

	for (size_t i = 0; i < unpack_count(documents); i++) {
		const struct msgpack_object *doc = unpack_at(documents, i);

		if (unpack_str(unpack_key(doc, "kind"), text, sizeof text) && kind_named(text) == &key_provider_kind &&
		    unpack_str(unpack_key(doc, "name"), text, sizeof text) && strcmp(text, name) == 0) {
			memset(ret, 0, sizeof *ret);
			if (kind_read_specs(&key_provider_kind, doc, true, ret, &ignored) == 0 && ret->type[0])
				return true;
		}
	}
	return kind_load(plan->api, &key_provider_ops, name, ret);
}

static int check_providers(const struct plan *plan, struct key_provider_spec *provider, struct mistake *m)
{
	const struct encryption_policy_spec *policy = plan->spec;
	bool needs_network = false;

	for (const struct encryption_group *g = policy->require; g < policy->require + policy->n_require; g++) {
		bool is_on_node = false;

		for (size_t i = 0; i < g->n_any_of; i++) {
			if (!load_provider(plan, g->any_of[i], provider))
				continue;
			if (!key_provider_can_wrap(provider))
				return mistake_in(m, NULL, "require", "key provider '%s' cannot wrap keys: set its key",
						  g->any_of[i]);
			is_on_node |= key_provider_is_on_node(provider);
		}
		needs_network |= !is_on_node;
	}
	if (!needs_network)
		return mistake_in(m, NULL, "require",
				  "a stolen node could unlock itself, because every group has a provider on the node: "
				  "require a group of network providers only, such as tang");
	return 0;
}

static int validate(struct plan *plan, struct mistake *m)
{
	const struct encryption_policy_spec *policy = plan->spec, *old = plan->old;
	struct key_provider_spec *provider = xcalloc(1, sizeof *provider);
	int rc = check_providers(plan, provider, m);
	struct buf sealed = {0};

	free(provider);
	if (rc < 0 || (old && strcmp(old->recovery_public_key, policy->recovery_public_key) == 0))
		return rc;
	if (old) /* a saved document must not bring a retired key back */
		return mistake_in(m, NULL, "recovery-public-key",
				  "recovery-public-key differs from the cluster's: omit it, or replace the key with "
				  "kedge encryption recovery-key");
	if (!recovery_seal(policy->recovery_public_key, (const uint8_t[UNLOCK_KEY_BYTES]){0}, &sealed))
		rc = mistake_in(m, NULL, "recovery-public-key",
				"recovery-public-key is missing or unusable: run kedge encryption enable");
	buf_free(&sealed);
	return rc;
}

static void put_active(const void *store, struct result_out *out)
{
	result_put_bool(out, store_encryption_is_active((struct store *)store));
}

static const struct result_key status_keys[] = {
	{"active", RESULT_BOOLEAN, .put = put_active, .help = "every node has been encrypted"},
	{0},
};
static const struct result status_result = {"EncryptionPolicyStatus", status_keys};

static void status(struct api *api, const char *, struct pack *p)
{
	result_pack(p, &status_result, api->store);
}

const struct kind_ops encryption_policy_ops = {
	.kind = &encryption_policy_kind,
	.rebuild_stage = STAGE_ENCRYPTION,
	.rebuild_note = "needs its key providers; the recovery key stays the same",
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = 1,
	.validate = validate,
	.status = status,
	.status_result = &status_result,
	.check_delete = encryption_check_delete,
};
