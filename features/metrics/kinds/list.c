/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/metrics/kinds/metrics_target.h"
#include "proto/resource/kinds.h"

const struct kind_row metrics_kinds[] = {
	{&metrics_target_kind, "audit-target"},
	{0},
};
