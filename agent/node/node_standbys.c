/* SPDX-License-Identifier: Apache-2.0
 * Relates the records of rehearsals to the VMs: which node should rehearse which VM, which definition a record must be
 * about, and what the scheduler is told. */
#include "agent/node/evidence_internal.h"

#include "base/codec.h"

#include <stdlib.h>
#include <string.h>

bool node_stands_by(const struct node *n, node_id_t node, const struct store_vm *row)
{
	size_t count;
	const struct store_volume *disks = node_guest_disks(n, row, &count);

	if (row->is_export || row->deleting || row->owner == node ||
	    n->rules.vms[row - n->vms].own.excluded & node_set_of(node))
		return false;
	for (size_t i = 0; i < count; i++) {
		const struct store_replica *r = store_volume_on(&disks[i], node);

		if (!disks[i].is_claim && (!r || r->leaving))
			return false;
	}
	return row->spec.run || store_site_role(n->config.store, row->spec.name) == SITE_STANDBY;
}

/* Returns the sum of the revisions of all networks. They change so rarely that each change makes every VM due. */
static uint64_t network_revisions(struct node *n)
{
	struct node_evidence *e = n->evidence;
	struct store_resource network;

	if (e->networks_stamp == n->networks_stamp)
		return e->network_revisions;
	e->networks_stamp = n->networks_stamp;
	e->network_revisions = 0;
	for (size_t i = 0; i < n->n_networks; i++)
		if (store_resource(n->config.store, "network", n->networks[i], &network))
			e->network_revisions += network.revision;
	return e->network_revisions;
}

uint64_t node_rehearsal_inputs(struct node *n, const struct store_vm *row)
{
	struct store_resource vm;
	uint64_t numbers[3];
	size_t n_disks;

	(void)store_resource(n->config.store, "vm", row->spec.name, &vm);
	(void)node_guest_disks(n, row, &n_disks);
	numbers[0] = vm.revision;
	numbers[1] = network_revisions(n);
	numbers[2] = n_disks;
	return fnv64(FNV64_START, numbers, sizeof numbers);
}

/* What the pass over each node's records needs of a row. The rows themselves are a page apart. */
struct vm_key {
	char name[NAME_BYTES_MAX];
	node_id_t owner;
};

/* Records and VMs are both sorted by name, so one pass pairs them. */
static void view_node(struct node *n, node_id_t node, const struct vm_key *keys, const uint64_t *inputs,
		      struct scheduler_vm *vms)
{
	size_t count, vm = 0;
	const struct rehearsal *records = node_rehearsals(n, node, &count);

	for (size_t i = 0; i < count; i++) {
		const struct rehearsal *r = &records[i];

		if (strcmp(r->kind, REHEARSAL_VM) != 0)
			continue;
		while (vm < n->n_vms && strcmp(keys[vm].name, r->name) < 0)
			vm++;
		if (vm == n->n_vms || strcmp(keys[vm].name, r->name) != 0 || keys[vm].owner == node)
			continue;
		if (r->result == REHEARSAL_FAILED)
			vms[vm].cannot_start |= node_set_of(node);
		else if (r->result == REHEARSAL_PASSED && (!inputs || inputs[vm] == r->inputs))
			vms[vm].unverified &= ~node_set_of(node);
	}
}

/* Returns the inputs of each VM, from a cache. */
static const uint64_t *all_inputs(struct node *n)
{
	struct node_evidence *e = n->evidence;
	uint64_t stamp = store_any_vm_stamp(n->config.store) + store_list_stamp(n->config.store, STORE_VOLUMES);

	if (e->inputs && e->inputs_stamp == stamp)
		return e->inputs;
	e->inputs_stamp = stamp;
	e->inputs = xrealloc(e->inputs, (n->n_vms + 1) * sizeof *e->inputs);
	for (size_t i = 0; i < n->n_vms; i++)
		e->inputs[i] = node_rehearsal_inputs(n, &n->vms[i]);
	return e->inputs;
}

void node_standbys_view(struct node *n, bool is_exact, struct scheduler_vm *vms)
{
	const uint64_t *inputs;
	struct vm_key *keys;

	inputs = is_exact ? all_inputs(n) : NULL;
	keys = xcalloc(n->n_vms + 1, sizeof *keys);
	for (size_t i = 0; i < n->n_vms; i++) {
		memcpy(keys[i].name, n->vms[i].spec.name, sizeof keys[i].name);
		keys[i].owner = n->vms[i].owner;
		vms[i].unverified = n->vms[i].is_export ? 0 : ~node_set_of(n->vms[i].owner);
		vms[i].cannot_start = 0;
	}
	for (size_t i = 0; i < n->n_nodes; i++)
		view_node(n, n->nodes[i].node, keys, inputs, vms);
	free(keys);
}
