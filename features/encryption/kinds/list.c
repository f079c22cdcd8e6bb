/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/encryption/kinds/encryption_policy.h"
#include "features/encryption/kinds/key_provider.h"
#include "proto/resource/kinds.h"

const struct kind_row encryption_kinds[] = {
	{&encryption_policy_kind, "policy"},
	{&key_provider_kind, NULL},
	{0},
};
