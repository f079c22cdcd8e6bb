/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/fleet/kinds/fleet.h"
#include "proto/resource/kinds.h"

const struct kind_row fleet_kinds[] = {
	{&fleet_site_kind, "source"},
	{&fleet_rollout_kind, NULL},
	{&fleet_link_kind, NULL},
	{0},
};
