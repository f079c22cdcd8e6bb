/* SPDX-License-Identifier: Apache-2.0
 * Makes the inline user-data and the literal secrets in a rollout's documents write-only. [loop] */
#ifndef KEDGE_FEATURES_FLEET_API_ROLLOUT_SECRETS_H
#define KEDGE_FEATURES_FLEET_API_ROLLOUT_SECRETS_H

#include "agent/api/kinds.h"

/* For kind_ops.redact: replace each with a marker. */
void rollout_secrets_hide(struct api *api, void *spec);
/* For a validator: replace each marker with the text that the rollout has. 0 or mistake_set(). */
[[nodiscard]] int rollout_secrets_restore(struct plan *plan, struct mistake *m);
/* For a validator: warn of the first write-only value that no marker hides. */
void rollout_secrets_warn(const struct plan *plan);

#endif
