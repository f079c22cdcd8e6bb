/* SPDX-License-Identifier: Apache-2.0
 * The latest samples of all guests, which every host keeps in memory (docs/guides/inside.md). Everything is [loop]. */
#ifndef KEDGE_FEATURES_GUEST_METRICS_API_GUEST_METRICS_H
#define KEDGE_FEATURES_GUEST_METRICS_API_GUEST_METRICS_H

#include "agent/api/feature.h"
#include "features/guest_metrics/sample.h"

/* NULL: @vm has no recent one. Valid until the loop's next iteration. */
const struct guest_sample *guest_metrics_sample(struct api *api, const struct store_vm *vm);

#endif
