/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/policy/kinds/policy.h"
#include "proto/resource/kinds.h"

const struct kind_row policy_kinds[] = {
	{&policy_kind, "budget"},
	{0},
};
