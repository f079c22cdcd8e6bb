/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/audit/kinds/audit_policy.h"
#include "features/audit/kinds/audit_target.h"
#include "proto/resource/kinds.h"

const struct kind_row audit_kinds[] = {
	{&audit_target_kind, "fleet-link"},
	{&audit_policy_kind, NULL},
	{0},
};
