/* SPDX-License-Identifier: Apache-2.0
 * Registers encryption and key providers with kedged. */
#include "features/encryption/api/feature.h"
#include "features/encryption/api/convert.h"
#include "features/encryption/api/encryption.h"
#include "features/encryption/api/vault_secrets.h"

#include <stdlib.h>
#include <string.h>

static const struct kind_ops *const kinds[] = {&encryption_policy_ops, &key_provider_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"key-provider.test", METHOD_LOCAL, VERB_OPERATE, KEY_PROVIDER_KIND, params_name, .is_strict = true,
	 .catches_up = true, .local = method_key_provider_test, .result = &key_test_result,
	 .after = "notification.test", .summary = "Test the key provider"},
	{"encryption.status", METHOD_READ, VERB_READ, ENCRYPTION_POLICY_KIND, .is_strict = true,
	 .read = method_encryption_status, .result = &encryption_status_result,
	 .after = "disk.close", .route = "GET /v1/encryption", .summary = "Read the state of encryption at rest"},
	{"encryption.rewrap", METHOD_DERIVED, VERB_ADMINISTER, ENCRYPTION_POLICY_KIND, .is_strict = true,
	 .change = method_encryption_rewrap, .route = "POST /v1/encryption/rewrap",
	 .summary = "Wrap every node's key again"},
	{"encryption.recovery_key", METHOD_DERIVED, VERB_ADMINISTER, ENCRYPTION_POLICY_KIND, params_recovery_key,
	 .is_strict = true, .change = method_encryption_recovery_key, .summary = "Replace the recovery key"},
	{"vm.encrypt", METHOD_DERIVED, VERB_WRITE, "vm", params_vm_encrypt, .is_strict = true, .scope = SCOPE_NAMED,
	 .change = method_vm_encrypt, .result = &encryption_jobs_result, .summary = "Encrypt the disks of a stopped VM"},
	{"volume.encrypt", METHOD_DERIVED, VERB_WRITE, "volume", params_volume_encrypt, .is_strict = true,
	 .scope = SCOPE_NAMED, .change = method_volume_encrypt, .result = &encryption_jobs_result,
	 .summary = "Encrypt a volume that is not in use"},
	{"encryption.report", METHOD_DERIVED, VERB_REPORT, ENCRYPTION_POLICY_KIND, .is_internal = true,
	 .change = method_encryption_report},
	{0},
};
/* clang-format on */

static const struct job_kind *const jobs[] = {&convert_job, NULL};

static bool step(struct api *api)
{
	agent_encryption_step(api);
	key_providers_step(api);
	return false;
}

static void close_feature(struct api *api)
{
	key_providers_close(api);
	encryption_close(encryption_state(api)->encryption);
}

static void release(struct api *api)
{
	key_providers_free(api);
	(void)encryption_free(encryption_state(api)->encryption);
}

/* A provider that the same request defines is checked when the secret is fetched. */
static bool is_other_type(struct api *api, const char *provider)
{
	struct key_provider_spec *spec = xcalloc(1, sizeof *spec);
	bool is_other =
		kind_load(api, &key_provider_ops, provider, spec) && strcmp(spec->type, KEY_PROVIDER_VAULT) != 0;

	free(spec);
	return is_other;
}

/* The stored value stays until another one has been fetched. */
static int check_secret(struct plan *plan, struct mistake *m)
{
	struct secret_spec *spec = plan->spec;

	if (authorize(plan->api->caller, VERB_USE, KEY_PROVIDER_KIND, spec->vault.provider) &&
	    is_other_type(plan->api, spec->vault.provider))
		return mistake_in(m, NULL, "vault.provider", "vault.provider must be a key provider of the type vault");
	keys_buf_wipe(&plan->secret);
	if (store_resource_part(plan->api->store, secret_kind.name, plan->name, RESOURCE_SECRET, &plan->secret))
		text_fit(spec->value, sizeof spec->value, VALUE_KEPT);
	return 0;
}

static void pack_welcome(struct api *api, struct pack *p)
{
	struct encryption_policy_spec policy;

	if (encryption_policy_load(api->store, &policy))
		pack_kv_str(p, "recovery_public_key", policy.recovery_public_key);
}

static void find_lock(struct store *store, const struct store_node *node, struct node_lock *ret)
{
	struct encryption_report report;

	encryption_report_load(store, node, &report);
	ret->may_be_locked |= report.state >= ENCRYPTION_CONVERTING;
	ret->cannot_unlock |= report.state >= ENCRYPTION_JOINED && report.cannot_unlock;
}

static void find_alerts(struct trouble_list *l)
{
	vault_secrets_find_alerts(l);
	encryption_find_alerts(l);
}

const struct feature encryption_feature[] = {{
	.state_bytes = sizeof(struct encryption_feature_state),
	.kinds = kinds,
	.methods = methods,
	.jobs = jobs,
	.alerts = encryption_alerts,
	.find_alerts = find_alerts,
	.metrics = encryption_metrics,
	.collect = encryption_collect,
	.step = step,
	.close = close_feature,
	.free = release,
	.open = agent_encryption_open,
	.objects.check_secret = check_secret,
	.objects.pack_secret_status = vault_secrets_pack_status,
	.nodes.admit = encryption_admit,
	.nodes.pack_welcome = pack_welcome,
	.core.before_start = agent_wait_for_key,
	.core.find_lock = find_lock,
}};
