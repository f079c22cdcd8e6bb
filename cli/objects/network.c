/* SPDX-License-Identifier: Apache-2.0
 * The commands about networks. */
#include "cli/command.h"

#include <stdio.h>
#include <string.h>

static void describe_place(const struct msgpack_object *node, char ret[CELL_BYTES])
{
	char device[CELL_BYTES];

	if (text_of(node, "device", device, sizeof device)[0] == '\0')
		(void)snprintf(ret, CELL_BYTES, "the node's main interface");
	else if (number_of(node, "vlan"))
		(void)snprintf(ret, CELL_BYTES, "%.100s, VLAN %llu", device,
			       (unsigned long long)number_of(node, "vlan"));
	else
		(void)snprintf(ret, CELL_BYTES, "%s", device);
}

/* "br0", or "br0; n2: br1": what it is on the first node, and where it is something else. */
static void describe_places(const struct msgpack_object *nodes, struct buf *ret)
{
	char first[CELL_BYTES] = "", place[CELL_BYTES], name[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(nodes); i++) {
		const struct msgpack_object *node = unpack_at(nodes, i);

		describe_place(node, place);
		if (i == 0) {
			memcpy(first, place, sizeof first);
			buf_printf(ret, "%s", first);
		} else if (strcmp(first, place) != 0) {
			buf_printf(ret, "; %s: %s", text_of(node, "node", name, sizeof name), place);
		}
	}
	buf_append(ret, "", 1);
}

/* The first one with its node. Where there are more, only their nodes: each is told below the table. Returns how many.
 */
static size_t describe_problems(const struct msgpack_object *nodes, struct buf *ret)
{
	char problem[CELL_BYTES], first[CELL_BYTES], name[NAME_BYTES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < unpack_count(nodes); i++) {
		const struct msgpack_object *node = unpack_at(nodes, i);

		if (text_of(node, "problem", problem, sizeof problem)[0] == '\0')
			continue;
		if (n++ == 0)
			memcpy(first, problem, sizeof first);
		buf_printf(ret, "%s%s", n > 1 ? ", " : "", text_of(node, "node", name, sizeof name));
	}
	if (n == 1)
		buf_printf(ret, ": %s", first);
	buf_append(ret, "", 1);
	return n;
}

static void print_problems(const struct msgpack_object *network)
{
	const struct msgpack_object *nodes = unpack_key(network, "nodes");
	char problem[CELL_BYTES], name[NAME_BYTES_MAX], node_name[NAME_BYTES_MAX];
	struct buf all = {0};
	bool has_many = describe_problems(nodes, &all) > 1;

	buf_free(&all);
	for (size_t i = 0; has_many && i < unpack_count(nodes); i++)
		if (text_of(unpack_at(nodes, i), "problem", problem, sizeof problem)[0])
			printf("%s on %s: %s\n", text_of(network, "name", name, sizeof name),
			       text_of(unpack_at(nodes, i), "node", node_name, sizeof node_name), problem);
}

static void add_row(struct table *t, const struct msgpack_object *network)
{
	const struct msgpack_object *nodes = unpack_key(network, "nodes");
	struct buf places = {0}, problems = {0};
	char text[CELL_BYTES];

	if (flag_of(network, "managed")) {
		bool has_gateway = true;

		(void)unpack_bool(unpack_key(network, "gateway"), &has_gateway);
		(void)text_of(network, "subnet", text, sizeof text);
		buf_printf(&places, "%s%sVXLAN overlay, %s%sencrypted", text, text[0] ? " " : "",
			   has_gateway ? "" : "no gateway, ", flag_of(network, "encrypt") ? "" : "not ");
		buf_append(&places, "", 1);
	} else {
		describe_places(nodes, &places);
	}
	(void)describe_problems(nodes, &problems);
	table_cell(t, "%s", text_of(network, "name", text, sizeof text));
	table_cell(t, "%.190s", (char *)places.data);
	table_cell(t, "%zu", unpack_count(unpack_key(network, "vms")));
	table_cell(t, "%.190s", (char *)problems.data);
	buf_free(&places);
	buf_free(&problems);
}

int command_network_ls(const struct args *args, struct err *e)
{
	static const char *const titles[] = {"NETWORK", "BACKED BY", "VMS", "PROBLEM"};
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "network.list", &answer, e);
	const struct msgpack_object *networks = rc > 0 ? unpack_key(answer.result, "networks") : NULL;
	struct table t;

	if (rc > 0) {
		table_begin(&t, ARRAY_LEN(titles), titles);
		for (size_t i = 0; i < unpack_count(networks); i++)
			add_row(&t, unpack_at(networks, i));
		table_add_projects(&t, networks);
		table_print(&t, "");
		for (size_t i = 0; i < unpack_count(networks); i++)
			print_problems(unpack_at(networks, i));
	}
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}
