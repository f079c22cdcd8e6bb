/* SPDX-License-Identifier: Apache-2.0
 * What is placed on each node, and whether a node can run one more VM. */
#include "agent/scheduler/internal.h"

void use_add(struct use *u, const struct scheduler_vm *vm)
{
	u->memory_bytes += vm->memory_bytes + vm->excess_memory_bytes;
	u->vcpus += vm->vcpus + vm->excess_vcpus;
	u->guests += !vm->is_export;
}

void use_remove(struct use *u, const struct scheduler_vm *vm)
{
	u->memory_bytes -= vm->memory_bytes + vm->excess_memory_bytes;
	u->vcpus -= vm->vcpus + vm->excess_vcpus;
	u->guests -= !vm->is_export;
}

bool use_is_within_budget(const struct scheduler_node *node, const struct use *u, const struct scheduler_vm *vm)
{
	bool adds = vm->owner != node->node;

	return !scheduler_node_excess(node, u->memory_bytes + (adds ? vm->memory_bytes : 0), u->guests + adds);
}

bool use_fits(const struct scheduler_view *view, const struct scheduler_node *node, const struct use *u,
	      const struct scheduler_vm *vm)
{
	if (vm->owner == node->node) /* it is counted there already */
		return true;
	return u->guests < view->guests_max &&
	       (!vm->is_new ||
		!scheduler_memory_excess(node->memory_bytes, u->memory_bytes + vm->memory_bytes, u->guests + 1)) &&
	       u->memory_bytes + vm->memory_bytes <= node->memory_bytes / 100 * SCHEDULER_MEMORY_PERCENT &&
	       u->vcpus + vm->vcpus <= (uint64_t)node->cpus * SCHEDULER_VCPUS_PER_CPU;
}

void layout_init(const struct scheduler_view *view, struct layout *ret)
{
	CHECK(view->n_nodes <= NODES_MAX && view->n_vms <= VMS_MAX);
	*ret = (struct layout){.view = view};
	for (size_t i = 0; i < view->n_nodes; i++)
		ret->nodes[view->nodes[i].node] = &view->nodes[i];
	for (size_t i = 0; i < view->n_vms; i++) {
		const struct scheduler_vm *vm = &view->vms[i];

		use_add(&ret->uses[vm->owner], vm);
		if (vm->bound_for)
			layout_move(ret, vm, vm->bound_for);
	}
}

void layout_move(struct layout *l, const struct scheduler_vm *vm, node_id_t to)
{
	use_remove(&l->uses[vm->owner], vm);
	use_add(&l->uses[to], vm);
	l->bound_for[vm - l->view->vms] = (uint8_t)to;
}

node_set_t layout_domain(const struct layout *l, node_id_t node, bool by_zone)
{
	return node_set_of(node) | (by_zone && l->nodes[node] ? l->nodes[node]->zone : 0);
}

/* L31. A node waits for each volume whose primary it is, so it cannot do without such a claim. */
bool can_lead_disks(const struct scheduler_view *view, const struct scheduler_vm *vm, node_id_t node)
{
	for (size_t i = 0; i < vm->n_disks; i++) {
		const struct scheduler_disk *d = &vm->disks[i];

		if ((d->filling && !view->is_forecast) ||
		    ((!d->is_claim || d->primary == node) && scheduler_lead(d, node) == MEMBER_NEVER))
			return false;
	}
	return true;
}

node_set_t nodes_with_most_claims(const struct scheduler_vm *vm, node_set_t among)
{
	node_set_t best = 0;
	size_t most = 0;

	for (; among; among &= among - 1) {
		node_id_t node = (node_id_t)__builtin_ctzll(among) + 1;
		size_t n = 0;

		for (size_t i = 0; i < vm->n_disks; i++)
			n += vm->disks[i].is_claim && scheduler_lead(&vm->disks[i], node) != MEMBER_NEVER;
		if (n > most)
			best = 0;
		if (n >= most) {
			best |= node_set_of(node);
			most = n;
		}
	}
	return best;
}

enum scheduler_obstacle layout_obstacle(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm,
					const struct scheduler_node *node)
{
	enum scheduler_obstacle rule = rules_obstacle(c, vm, node->node);

	if (!node->can_run && !node->is_up)
		return OBSTACLE_DOWN;
	if (!node->can_run)
		return node->is_draining ? OBSTACLE_DRAINED : OBSTACLE_HYPERVISOR;
	if (rule != OBSTACLE_NONE)
		return rule;
	if (vm->networks & node->lacks)
		return OBSTACLE_NETWORK;
	if (!scheduler_is_equipped(node, &vm->devices))
		return OBSTACLE_DEVICE;
	if (!(c->awaitable & node_set_of(node->node)) && !can_lead_disks(l->view, vm, node->node))
		return OBSTACLE_DISKS;
	if (c->barred & node_set_of(node->node) || !use_fits(l->view, node, &l->uses[node->node], vm))
		return OBSTACLE_CAPACITY;
	return OBSTACLE_NONE;
}

static const struct {
	const char *code, *text;
} obstacles[] = {
	[OBSTACLE_DOWN] = {"down", "is down"},
	[OBSTACLE_DRAINED] = {"drained", "is drained"},
	[OBSTACLE_HYPERVISOR] = {"hypervisor", "cannot run VMs"},
	[OBSTACLE_SELECTOR] = {"selector", "does not match the VM's placement nodes, zones or labels"},
	[OBSTACLE_CPU] = {"cpu", "lacks features of the VM's CPU model"},
	[OBSTACLE_ANTI_AFFINITY] = {"anti-affinity", "is excluded by another VM of the anti-affinity group"},
	[OBSTACLE_AFFINITY] = {"affinity", "is not where the rest of the affinity group runs"},
	[OBSTACLE_NETWORK] = {"network", "lacks one of the VM's networks"},
	[OBSTACLE_DEVICE] = {"device", "lacks one of the VM's passthrough devices"},
	[OBSTACLE_DISKS] = {"disks", "has no in-sync replica of one of the VM's disks"},
	[OBSTACLE_CAPACITY] = {"capacity", "has too little free memory, or too few vCPUs or VM slots"},
};

const char *scheduler_obstacle_code(enum scheduler_obstacle obstacle)
{
	return obstacles[obstacle].code;
}

const char *scheduler_obstacle_text(enum scheduler_obstacle obstacle)
{
	return obstacles[obstacle].text;
}
