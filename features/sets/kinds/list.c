/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/sets/kinds/vm_set.h"
#include "proto/resource/kinds.h"

const struct kind_row sets_kinds[] = {
	{&vm_set_kind, "network"},
	{0},
};
