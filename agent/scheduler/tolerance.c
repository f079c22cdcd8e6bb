/* SPDX-License-Identifier: Apache-2.0
 * What would become of the VMs of a node that dies. */
#include "agent/scheduler/scheduler.h"

struct room {
	uint64_t memory_bytes;
	uint64_t vcpus;
};

static bool take(struct room *r, uint64_t memory_bytes, uint64_t vcpus)
{
	if (r->memory_bytes < memory_bytes || r->vcpus < vcpus)
		return false;
	r->memory_bytes -= memory_bytes;
	r->vcpus -= vcpus;
	return true;
}

/* What is free on each node, as it is now. */
static void measure(const struct scheduler_view *v, struct room *ret)
{
	for (size_t n = 0; n < v->n_nodes; n++) {
		const struct scheduler_node *node = &v->nodes[n];

		ret[n] = (struct room){node->memory_bytes / 100 * SCHEDULER_MEMORY_PERCENT,
				       (uint64_t)node->cpus * SCHEDULER_VCPUS_PER_CPU};
		for (const struct scheduler_vm *vm = v->vms; vm < v->vms + v->n_vms; vm++)
			if (vm->owner == node->node && !vm->is_export &&
			    !take(&ret[n], vm->memory_bytes + vm->excess_memory_bytes, vm->vcpus + vm->excess_vcpus))
				ret[n] = (struct room){0};
	}
}

static bool has_all(const struct scheduler_vm *vm, const struct scheduler_node *node)
{
	if (vm->networks & node->lacks)
		return false;
	for (size_t i = 0; i < vm->n_disks; i++)
		if (scheduler_lead(&vm->disks[i], node->node) != MEMBER_TAKEOVER)
			return false;
	return true;
}

static enum scheduler_fate place(const struct scheduler_view *v, const struct scheduler_vm *vm, struct room *room)
{
	bool has_place = false, has_devices = false;

	if (vm->devices.ties)
		return SCHEDULER_TIED;
	for (size_t n = 0; n < v->n_nodes; n++) {
		if (v->nodes[n].node == vm->owner || !v->nodes[n].can_run || !has_all(vm, &v->nodes[n]))
			continue;
		has_place = true;
		if (!scheduler_is_equipped(&v->nodes[n], &vm->devices))
			continue;
		has_devices = true;
		if (take(&room[n], vm->memory_bytes, vm->vcpus))
			return SCHEDULER_ALL_GO_ON;
	}
	if (has_devices)
		return SCHEDULER_NO_ROOM;
	return has_place ? SCHEDULER_NO_DEVICE : SCHEDULER_NO_PLACE;
}

enum scheduler_fate scheduler_fate(const struct scheduler_view *v, node_id_t dead, size_t *ret_vm)
{
	enum scheduler_fate fate = SCHEDULER_ALL_GO_ON;
	struct room room[NODES_MAX];

	CHECK(v->n_nodes <= NODES_MAX);
	measure(v, room);
	for (size_t i = 0; i < v->n_vms && fate == SCHEDULER_ALL_GO_ON; i++) {
		const struct scheduler_vm *vm = &v->vms[i];

		if (vm->owner != dead || !vm->run || vm->is_export)
			continue;
		*ret_vm = i;
		fate = place(v, vm, room);
	}
	return fate;
}
