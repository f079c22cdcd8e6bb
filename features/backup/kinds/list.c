/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/backup/kinds/backup_policy.h"
#include "features/backup/kinds/backup_target.h"
#include "proto/resource/kinds.h"

const struct kind_row backup_kinds[] = {
	{&backup_target_kind, "notification"},
	{&backup_policy_kind, NULL},
	{0},
};
