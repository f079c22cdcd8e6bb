/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/balancer/kinds/load_balancer.h"
#include "features/balancer/kinds/management.h"
#include "features/balancer/kinds/vpn.h"
#include "proto/resource/kinds.h"

const struct kind_row balancer_kinds[] = {
	{&load_balancer_kind, "vm-set"},
	{&vpn_kind, NULL},
	{&management_kind, NULL},
	{0},
};
