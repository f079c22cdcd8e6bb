/* SPDX-License-Identifier: Apache-2.0
 * The target of a live migration. Other migrations reserve room here, but never against a failover. */
#include "agent/scheduler/internal.h"

#define OTHER_CPU(model) "has another CPU model; set cpu: " model " and restart the VM"

static const struct scheduler_node *find_node(const struct scheduler_view *v, node_id_t node)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].node == node)
			return &v->nodes[i];
	return NULL;
}

static const struct scheduler_replica *find_replica(const struct scheduler_disk *d, node_id_t node)
{
	for (size_t i = 0; i < d->n_replicas; i++)
		if (d->replicas[i].node == node)
			return &d->replicas[i];
	return NULL;
}

static bool has_disks(const struct scheduler_vm *vm, node_id_t node, bool needs_claims)
{
	for (size_t i = 0; i < vm->n_disks; i++) {
		const struct scheduler_disk *d = &vm->disks[i];

		if (d->filling || ((needs_claims || !d->is_claim) && scheduler_lead(d, node) != MEMBER_TAKEOVER))
			return false;
	}
	return true;
}

bool scheduler_has_disks(const struct scheduler_vm *vm, node_id_t node)
{
	return has_disks(vm, node, true);
}

/* A drain copies the claims first: they would have to follow a restarted guest too. One that the guest lacks may never
 * arrive. */
static const char *replica_refusal(const struct scheduler_view *v, const struct scheduler_migration *m, node_id_t to)
{
	const struct scheduler_vm *vm = &v->vms[m->vm];
	const struct scheduler_node *source = find_node(v, vm->owner);

	for (size_t i = 0; i < vm->n_disks; i++) {
		const struct scheduler_disk *d = &vm->disks[i];
		const struct scheduler_node *primary = d->is_claim ? find_node(v, d->primary) : NULL;

		if (d->is_claim && d->primary != vm->owner && !(primary && primary->is_up))
			return "cannot get a claim that is unavailable (see kedge volume ls)";
	}
	if (m->needs_replicas && !has_disks(vm, to, m->has_begun || !source || !source->is_draining))
		return "has no in-sync replica of its disks";
	return NULL;
}

/* The memory that would be left on @node with @vm; negative: it does not fit. */
static int64_t room_left(const struct scheduler_view *v, const struct scheduler_vm *vm,
			 const struct scheduler_node *node)
{
	uint64_t memory = 0, vcpus = 0;
	size_t guests = 0;

	for (const struct scheduler_vm *other = v->vms; other < v->vms + v->n_vms; other++) {
		if (other->is_export || (other != vm && other->owner != node->node && other->target != node->node))
			continue;
		memory += other->memory_bytes + other->excess_memory_bytes;
		vcpus += other->vcpus + other->excess_vcpus;
		guests++;
	}
	if (guests > v->guests_max || vcpus > (uint64_t)node->cpus * SCHEDULER_VCPUS_PER_CPU)
		return -1;
	return (int64_t)(node->memory_bytes / 100 * SCHEDULER_MEMORY_PERCENT) - (int64_t)memory;
}

static const char *disk_refusal(const struct scheduler_vm *vm, const struct scheduler_node *node)
{
	for (size_t i = 0; i < vm->n_disks; i++) {
		const struct scheduler_replica *r = find_replica(&vm->disks[i], node->node);

		if (r && r->kept)
			return "has a retained replica of one of its disks (see kedge volume ls)";
		if (!r && !scheduler_pool(node, vm->disks[i].pool).exists)
			return "lacks the pool of one of its disks (see kedge pool ls)";
	}
	if (vm->n_disks && (!node->has_engine || (node->lacks_default && vm->disks->needs_default)))
		return "has no working volume engine";
	return scheduler_pools_fit(node, vm, false, 0) ? NULL : "has too little disk space for the replicas";
}

/* The best model that takes no node away from the VM. */
static const char *advise_cpu(const struct scheduler_view *v, const struct scheduler_node *source,
			      const struct scheduler_node *target)
{
	uint32_t level = source->cpu_level < target->cpu_level ? source->cpu_level : target->cpu_level;

	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].cpu_level && v->nodes[i].cpu_level < level)
			level = v->nodes[i].cpu_level;
	if (level < 3)
		return OTHER_CPU("baseline");
	return level == 3 ? OTHER_CPU("x86-64-v3") : OTHER_CPU("x86-64-v4");
}

static const char *cpu_refusal(const struct scheduler_view *v, const struct scheduler_node *source,
			       const struct scheduler_node *target, bool is_baseline)
{
	if (source->host == SCHEDULER_VOTE_ONLY) /* no report yet; the target compares the real CPUs in any case */
		return NULL;
	if (source->host != target->host)
		return "uses another accelerator (KVM or emulation)";
	if (source->host == SCHEDULER_KVM && source->cpu_model >> 32 != target->cpu_model >> 32)
		return "has a CPU of another vendor";
	if (!is_baseline && source->host == SCHEDULER_KVM && source->cpu_model != target->cpu_model)
		return advise_cpu(v, source, target);
	return NULL;
}

static const char *start_refusal(const struct scheduler_view *v, const struct scheduler_node *source,
				 const struct scheduler_node *target, const struct scheduler_migration *m)
{
	if (m->needs_replicas && source->disk_fails && target->disk_fails && !source->is_draining)
		return "also has a failing disk";
	return cpu_refusal(v, source, target, m->is_baseline);
}

static const char *rule_refusal(const struct scheduler_view *v, const struct scheduler_vm *vm, node_id_t to)
{
	struct layout l;
	struct choice c;

	layout_init(v, &l);
	rules_choice(&l, vm, FOR_MIGRATION, &c);
	return scheduler_obstacle_text(rules_obstacle(&c, vm, to));
}

const char *scheduler_migration_refusal(const struct scheduler_view *v, const struct scheduler_migration *m,
					node_id_t to)
{
	const struct scheduler_vm *vm = &v->vms[m->vm];
	const struct scheduler_node *source = find_node(v, vm->owner), *target = find_node(v, to);
	const char *refusal;

	if (!target || !target->is_up)
		return "is down";
	if (to == vm->owner)
		return "already runs it";
	if (target->is_draining)
		return "is drained";
	if (!target->can_run)
		return "cannot run VMs";
	refusal = rule_refusal(v, vm, to);
	if (refusal)
		return refusal;
	if (vm->networks & target->lacks)
		return "lacks one of its networks (see kedge status)";
	if (room_left(v, vm, target) < 0)
		return "has too little free memory or too few vCPUs";
	refusal = replica_refusal(v, m, to);
	if (!refusal && source && !m->has_begun)
		refusal = start_refusal(v, source, target, m);
	return refusal ? refusal : disk_refusal(vm, target);
}

/* Higher is better. */
static uint64_t rank_of(const struct scheduler_vm *vm, const struct scheduler_migration *m, const struct choice *c,
			node_set_t for_group, const struct scheduler_node *node)
{
	uint64_t rank = 64U * !(vm->cannot_start & node_set_of(node->node)) +
			32U * !(vm->networks & (node->doubts | node->unplugged)) + 16U * !scheduler_avoids(node) +
			8U * !(vm->n_disks && (node->unsound || node->disk_fails)) +
			4U * ((for_group & node_set_of(node->node)) != 0) + 2U * scheduler_has_disks(vm, node->node) +
			(node->node != m->failed_on);

	return rank << 32 | (UINT32_MAX - rules_penalty(c, vm, node));
}

node_id_t scheduler_migration_target(const struct scheduler_view *v, const struct scheduler_migration *m)
{
	const struct scheduler_vm *vm = &v->vms[m->vm];
	const struct scheduler_node *best = NULL;
	uint64_t highest = 0;
	node_set_t for_group;
	struct layout l;
	struct choice c;

	layout_init(v, &l);
	rules_choice(&l, vm, FOR_MIGRATION, &c);
	for_group = rules_group_nodes(&l, &c, vm);
	for (const struct scheduler_node *node = v->nodes; node < v->nodes + v->n_nodes; node++) {
		uint64_t rank = rank_of(vm, m, &c, for_group, node);

		if (scheduler_migration_refusal(v, m, node->node))
			continue;
		if (!best || rank > highest || (rank == highest && room_left(v, vm, node) > room_left(v, vm, best))) {
			best = node;
			highest = rank;
		}
	}
	return best ? best->node : 0;
}

void scheduler_want_replicas(struct scheduler_disk *disks, size_t n, node_id_t node)
{
	static_assert(REPLICAS_MAX < SCHEDULER_REPLICAS_MAX, "one more node can always be named");
	for (struct scheduler_disk *d = disks; d < disks + n; d++) {
		size_t named = 0;

		while (named < REPLICAS_MAX && d->nodes[named])
			named++;
		if (!scheduler_is_named(d, node))
			d->nodes[named] = node;
	}
}
