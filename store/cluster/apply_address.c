/* SPDX-License-Identifier: Apache-2.0
 * Where nodes listen, and where guests answer. */
#include "store/internal.h"
#include "store/history/interruptions.h"

#include <string.h>

static void set_address(struct store *s, node_id_t node, const char *address)
{
	sql_write(&s->q, "UPDATE nodes SET address=? WHERE node=?", "su", address, (uint64_t)node);
}

void store_apply_node_address(struct store *s, const struct command_node_address *c, struct store_result *r)
{
	struct store_node node, nodes[NODES_MAX];
	size_t n = store_nodes(s, nodes, NODES_MAX);

	if (!store_node(s, c->node, &node)) {
		store_refuse(r, PROTO_E_NOT_FOUND, "node %u not found", c->node);
		return;
	}
	if (strcmp(node.address, c->address) == 0)
		return;
	set_address(s, c->node, ""); /* two never have the same */
	for (size_t i = 0; i < n; i++)
		if (strcmp(nodes[i].address, c->address) == 0)
			set_address(s, nodes[i].node, node.address);
	set_address(s, c->node, c->address);
	store_event_add(s, "node", node.name, "address changed to %s", c->address);
}

/* An older instance's word is no news. */
void store_apply_vm_answers(struct store *s, const struct command_vm_answers *c, struct store_result *r)
{
	char known[REASON_BYTES_MAX];
	struct store_vm vm;

	if (!store_vm(s, c->vm, &vm) || vm.gen != c->gen) {
		store_refuse(r, PROTO_E_CONFLICT, "the report is for a previous instance of %s", c->vm);
		return;
	}
	store_vm_answers(s, &vm, known);
	if (c->addresses[0])
		store_guest_heard(s, &vm);
	if (strcmp(known, c->addresses) == 0)
		return;
	sql_write(&s->q, "INSERT OR REPLACE INTO addresses(tenant, vm, gen, addresses) VALUES('default',?,?,?)", "sus",
		  c->vm, c->gen, c->addresses);
	store_event_add(s, "vm", c->vm, "%s%s", c->addresses[0] ? "is reachable at " : "has no known IP address",
			c->addresses);
}

void store_answers_delete(struct store *s, const char *vm)
{
	sql_write(&s->q, "DELETE FROM addresses WHERE tenant='default' AND vm=?", "s", vm);
}

void store_vm_answers(struct store *s, const struct store_vm *vm, char ret[REASON_BYTES_MAX])
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT addresses FROM addresses WHERE tenant='default' AND vm=? AND gen=?",
				     "su", vm->spec.name, vm->gen);

	ret[0] = '\0';
	while (sql_row(&s->q, st))
		sql_str(st, 0, ret, REASON_BYTES_MAX);
}

void store_vm_last_addresses(struct store *s, const char *vm, char ret[REASON_BYTES_MAX])
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT addresses FROM addresses WHERE tenant='default' AND vm=?", "s", vm);

	ret[0] = '\0';
	while (sql_row(&s->q, st))
		sql_str(st, 0, ret, REASON_BYTES_MAX);
}
