/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/gitops/kinds/source.h"
#include "proto/resource/kinds.h"

const struct kind_row gitops_kinds[] = {
	{&source_kind, "key-provider"},
	{0},
};
