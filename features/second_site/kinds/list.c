/* SPDX-License-Identifier: Apache-2.0
 * Registers the field table of recovery plans. */
#include "features/second_site/kinds/recovery_plan.h"
#include "proto/resource/kinds.h"

const struct kind_row second_site_kinds[] = {{&recovery_plan_kind, "backup-policy"}, {0}};
