/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of encryption and key providers in kedged. [loop] */
#ifndef KEDGE_FEATURES_ENCRYPTION_API_FEATURE_H
#define KEDGE_FEATURES_ENCRYPTION_API_FEATURE_H

#include "agent/api/feature.h"
#include "features/encryption/encryption.h"

struct encryption_feature_state {
	struct encryption *encryption;
	struct vault_secrets *vault_secrets;
	struct key_test *key_test; /* in progress, or NULL */
};

/* Indexes into encryption_alerts. */
enum {
	ALERT_SECRET_FETCH_FAILING,
	ALERT_ENCRYPTION_PENDING,
	ALERT_KEY_PROVIDER_FAILING,
	ALERT_UNLOCK_FAILING,
	ALERT_VOLUMES_UNENCRYPTED,
	ALERT_FILES_UNENCRYPTED,
};

extern const struct feature encryption_feature[];
extern const struct kind_ops encryption_policy_ops, key_provider_ops;
extern const struct result encryption_status_result, encryption_jobs_result, key_test_result;
extern const struct alert_type encryption_alerts[];
extern const struct metric encryption_metrics[];

void encryption_collect(struct api *api, struct buf *out);

static inline struct encryption_feature_state *encryption_state(struct api *api)
{
	return feature_state(api, encryption_feature);
}

/* ---- vault_secrets.c and key_test.c: calls of key providers ---- */

void key_providers_step(struct api *api);
/* Cancel all calls. Call key_providers_free() after the loop has ended. */
void key_providers_close(struct api *api);
void key_providers_free(struct api *api);

/* locked.c: returns when the node is not locked, and leaves no threads. Call it while holding the directory's lock. */
void agent_wait_for_key(const struct config *config, struct guard_link *guard);

/* node.c: how this node reaches its providers. */
struct keys_options agent_keys_options(const struct config *config);
void agent_encryption_open(struct api *api);
void agent_encryption_step(struct api *api);

#endif
