/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/planning/kinds/price_list.h"
#include "proto/resource/kinds.h"

const struct kind_row planning_kinds[] = {
	{&price_list_kind, "placement-policy"},
	{&budget_kind, NULL},
	{0},
};
