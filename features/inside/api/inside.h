/* SPDX-License-Identifier: Apache-2.0
 * The latest samples of all guests, which every host keeps in memory (docs/guides/inside.md). Everything is [loop]. */
#ifndef KEDGE_INSIDE_API_INSIDE_H
#define KEDGE_INSIDE_API_INSIDE_H

#include "agent/api/feature.h"
#include "features/inside/sample.h"

/* NULL: @vm has no recent one. Valid until the loop's next iteration. */
const struct guest_sample *inside_sample(struct api *api, const struct store_vm *vm);

#endif
