/* SPDX-License-Identifier: Apache-2.0
 * Load balancers and VPNs in the commands for all kinds. */
#include "cli/feature.h"

#include "features/load_balancers/kinds/load_balancer.h"
#include "features/load_balancers/kinds/management.h"
#include "features/load_balancers/kinds/vpn.h"

static const struct cli_section cli_sections[] = {{"Networks", " load-balancer vpn management-address "}, {0}};

static const struct cli_kind cli_kinds[] = {
	{&load_balancer_kind, .columns = {"state", "node", "up", "down"}, .is_awaited = true},
	{&vpn_kind, .columns = {"state", "node", "up", "down"}, .is_awaited = true},
	{&management_kind, .columns = {"state", "node", "url"}},
	{0},
};

const struct cli_feature load_balancers_cli[] = {{
	.sections = cli_sections,
	.kinds = cli_kinds,
}};
