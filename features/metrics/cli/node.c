/* SPDX-License-Identifier: Apache-2.0
 * `kedge node hardware`. */
#include "features/metrics/cli/commands.h"

#include "cli/cluster/placement.h"
#include "cli/output/result_table.h"

#include <inttypes.h>
#include <stdio.h>

#define TEXT_BYTES 128

static void add_type(struct table *t, const char *, const struct msgpack_object *interface)
{
	char type[TEXT_BYTES], detail[TEXT_BYTES];

	(void)text_of(interface, "type", type, sizeof type);
	if (text_of(interface, "bond_mode", detail, sizeof detail)[0])
		table_cell(t, "%s, %s", type, detail);
	else if (text_of(interface, "parent", detail, sizeof detail)[0])
		table_cell(t, "%s %" PRIu64 " on %s", type, (uint64_t)number_of(interface, "vlan"), detail);
	else
		table_cell(t, "%s", type);
}

static void print_hardware(const struct msgpack_object *hardware)
{
	uint64_t minutes = number_of(hardware, "uptime_sec") / 60;
	char first[TEXT_BYTES], second[TEXT_BYTES];

	if (text_of(hardware, "product", second, sizeof second)[0])
		(void)printf("machine: %s %s\n", text_of(hardware, "vendor", first, sizeof first), second);
	(void)printf("cpu:     %" PRIu64 " x %s\n", (uint64_t)number_of(hardware, "cpus"),
		     text_of(hardware, "cpu_model", first, sizeof first)[0] ? first : "unknown model");
	(void)printf("system:  %s, kernel %s\n", text_of(hardware, "system", first, sizeof first),
		     text_of(hardware, "kernel", second, sizeof second));
	(void)printf("uptime:  %" PRIu64 "d %" PRIu64 "h %" PRIu64 "m\n\n", minutes / 1440, minutes / 60 % 24,
		     minutes % 60);
	(void)result_view_print(&(struct result_view){"interfaces", "HostInterface", .add_own_cell = add_type},
				hardware);
}

int command_node_hardware(const struct args *args, struct err *e)
{
	return ask_and_print(args, "node.hardware", ARGS(ARG_STR("node", args->n_words > 0 ? args->words[0] : NULL)),
			     print_hardware, e);
}
