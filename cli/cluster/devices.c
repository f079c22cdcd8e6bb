/* SPDX-License-Identifier: Apache-2.0
 * `kedge node devices`: the USB and PCI hardware of a node. */
#include "cli/cluster/devices.h"
#include "cli/output/result_table.h"

int command_node_devices(const struct args *args, struct err *e)
{
	return ask_and_list(args, "node.devices", ARGS(ARG_IF(args->n_words > 0, ARG_STR("node", args->words[0]))),
			    &(struct result_view){"hardware", "HostDevice", .none = "no USB or PCI devices"}, e);
}
