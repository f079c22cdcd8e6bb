/* SPDX-License-Identifier: Apache-2.0
 * Server operations for the price list. */
#include "agent/api/kinds.h"
#include "features/planning/api/feature.h"
#include "features/planning/kinds/price_list.h"

const struct kind_ops price_list_ops = {
	.kind = &price_list_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN},
	.limit = 1,
};
