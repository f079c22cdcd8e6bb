/* SPDX-License-Identifier: Apache-2.0
 * Reads the encryption policy and its providers from the store. */
#include "features/encryption/plan.h"

#include "base/codec.h"
#include "features/encryption/seal.h"
#include "store/store.h"
#include "store/database/unreadable.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool encryption_policy_load(struct store *store, struct encryption_policy_spec *ret)
{
	struct buf stored = {0};
	struct unpack u;

	if (!store_spec_is_readable(store, ENCRYPTION_POLICY_KIND, ENCRYPTION_POLICY_NAME) ||
	    !store_resource_part(store, ENCRYPTION_POLICY_KIND, ENCRYPTION_POLICY_NAME, RESOURCE_SPEC, &stored))
		return false;
	*ret = (struct encryption_policy_spec){.name = ENCRYPTION_POLICY_NAME};
	(void)store_unpack(&u, &stored);
	note_read(&encryption_policy_kind, u.root, ret);
	unpack_free(&u);
	buf_free(&stored);
	return true;
}

static void digest(uint64_t generation, const void *p, size_t n, char ret[UNLOCK_DIGEST_BYTES])
{
	uint8_t hash[SEAL_KEY_BYTES], key[SEAL_KEY_BYTES] = {0};

	memcpy(key, &generation, sizeof generation);
	seal_derive(key, "digest", p, n, hash);
	hex_encode(hash, UNLOCK_DIGEST_BYTES / 2, ret);
}

static void load_provider(struct store *store, const char *name, const char *node, uint64_t generation,
			  struct plan_provider *ret)
{
	text_fit(ret->name, sizeof ret->name, name);
	if (keys_provider_load(store, name, node, &ret->settings, &ret->error) < 0)
		explicit_bzero(&ret->settings, sizeof ret->settings);
	digest(generation, &ret->settings, sizeof ret->settings, ret->digest);
}

/* Earlier groups protect the credentials of later ones. So groups without a credential come first, and among equals
 * those that are entirely on the node. */
static void order_groups(struct encryption_plan *plan)
{
	enum { IS_REMOTE = 1, HAS_CREDENTIAL = 2, RANKS = 4 };
	size_t rank[ENCRYPTION_GROUPS_MAX] = {0}, position[ENCRYPTION_GROUPS_MAX] = {0}, next = 0;

	for (const struct plan_provider *p = plan->providers; p < plan->providers + plan->n_providers; p++)
		rank[p->group] |=
			(p->settings.is_on_node ? 0 : IS_REMOTE) | (p->settings.credential[0] ? HAS_CREDENTIAL : 0);
	for (size_t pass = 0; pass < RANKS; pass++)
		for (size_t g = 0; g < plan->n_groups; g++)
			if (rank[g] == pass)
				position[g] = next++;
	for (size_t i = 0; i < plan->n_providers; i++)
		plan->providers[i].group = position[plan->providers[i].group];
}

/* The policy was checked when it was applied, but a provider may have changed since. */
static void refuse_if_self_sufficient(struct encryption_plan *plan)
{
	uint32_t local_groups = 0;

	for (size_t i = 0; i < plan->n_providers; i++)
		local_groups |= (uint32_t)plan->providers[i].settings.is_on_node << plan->providers[i].group;
	if (local_groups != (1u << plan->n_groups) - 1)
		return;
	for (struct plan_provider *p = plan->providers; p < plan->providers + plan->n_providers; p++)
		if (p->settings.is_on_node)
			(void)err_set(&p->error, -EINVAL, "key provider %s: with it, a stolen node could unlock itself",
				      p->name);
}

static void digest_plan(struct encryption_plan *plan)
{
	struct buf text = {0};

	buf_printf(&text, "%s %llu", plan->recovery, (unsigned long long)plan->check_interval);
	for (const struct plan_provider *p = plan->providers; p < plan->providers + plan->n_providers; p++)
		buf_printf(&text, " %zu %s %s", p->group, p->name, p->digest);
	digest(0, text.data, text.len, plan->digest);
	buf_free(&text);
}

struct encryption_plan *encryption_plan_load(struct store *store, const char *node)
{
	struct encryption_policy_spec policy;
	struct encryption_plan *plan;
	struct store_resource rewrap;
	size_t n = 0;

	if (!encryption_policy_load(store, &policy))
		return NULL;
	(void)store_resource(store, STORE_REWRAP_KIND, STORE_ENCRYPTION_NAME, &rewrap);
	for (size_t g = 0; g < policy.n_require; g++)
		n += policy.require[g].n_any_of;
	plan = xcalloc(1, sizeof *plan + n * sizeof *plan->providers);
	memcpy(plan->recovery, policy.recovery_public_key, sizeof plan->recovery);
	plan->check_interval = policy.check_interval;
	plan->n_groups = policy.n_require;
	for (size_t g = 0; g < policy.n_require; g++) {
		for (size_t i = 0; i < policy.require[g].n_any_of; i++) {
			struct plan_provider *p = &plan->providers[plan->n_providers++];

			p->group = g;
			load_provider(store, policy.require[g].any_of[i], node, rewrap.revision, p);
		}
	}
	order_groups(plan);
	refuse_if_self_sufficient(plan);
	digest_plan(plan);
	return plan;
}

struct encryption_plan *encryption_plan_free(struct encryption_plan *plan)
{
	if (plan)
		explicit_bzero(plan->providers, plan->n_providers * sizeof *plan->providers);
	free(plan);
	return NULL;
}
