/* SPDX-License-Identifier: Apache-2.0
 * Where VMs run. */
#include "scheduler/scheduler.h"

#include <stdio.h>
#include <string.h>

usec_t scheduler_backoff(uint32_t fails)
{
	if (fails <= 1)
		return 0;
	return fails >= 8 ? 60 * USEC_PER_SEC : USEC_PER_SEC << (fails - 2);
}

enum scheduler_host scheduler_host_of(const struct peer_node_info *info)
{
	if (info->memory_bytes == 0) /* uri = none */
		return SCHEDULER_VOTE_ONLY;
	return strcmp(info->accel, "tcg") == 0 ? SCHEDULER_EMULATED : SCHEDULER_KVM;
}

static const struct scheduler_node *node_of(const struct scheduler_view *v, node_id_t node)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].node == node)
			return &v->nodes[i];
	return NULL;
}

struct use {
	uint64_t memory_bytes;
	uint64_t vcpus;
	size_t guests;
};

/* What is placed on each node of the view, by its place there. Counted once, then moved with each decision. */
struct uses {
	struct use v[NODES_MAX];
};

static void count(const struct scheduler_view *v, struct uses *u, const struct scheduler_vm *vm, node_id_t node,
		  bool comes)
{
	uint64_t memory_bytes = vm->memory_bytes + vm->excess_memory_bytes, vcpus = vm->vcpus + vm->excess_vcpus;

	for (size_t i = 0; node && i < v->n_nodes; i++) {
		if (v->nodes[i].node != node)
			continue;
		u->v[i].memory_bytes += comes ? memory_bytes : -memory_bytes;
		u->v[i].vcpus += comes ? vcpus : -vcpus;
		u->v[i].guests += comes ? !vm->is_export : -(size_t)!vm->is_export;
		return;
	}
}

static struct uses uses_of(const struct scheduler_view *v)
{
	struct uses u = {0};

	CHECK(v->n_nodes <= NODES_MAX);
	for (size_t i = 0; i < v->n_vms; i++)
		count(v, &u, &v->vms[i], v->vms[i].owner, true);
	return u;
}

static bool is_within_budget(const struct scheduler_node *node, const struct use *u, const struct scheduler_vm *vm)
{
	bool adds = vm->owner != node->node;

	return scheduler_memory_needed(u->memory_bytes + (adds ? vm->memory_bytes : 0), u->guests + adds) <=
	       scheduler_memory_budget(node->memory_bytes);
}

static bool fits(const struct scheduler_view *v, const struct scheduler_node *node, const struct use *u,
		 const struct scheduler_vm *vm)
{
	if (vm->owner == node->node) /* it is counted there already */
		return true;
	return u->guests < v->guests_max && (!vm->is_new || is_within_budget(node, u, vm)) &&
	       u->memory_bytes + vm->memory_bytes <= node->memory_bytes / 100 * SCHEDULER_MEMORY_PERCENT &&
	       u->vcpus + vm->vcpus <= (uint64_t)node->cpus * SCHEDULER_VCPUS_PER_CPU;
}

static bool can_hold(const struct scheduler_view *v, const struct scheduler_node *node, const struct use *u,
		     const struct scheduler_vm *vm)
{
	if (vm->is_export)
		return node->is_up && node->node == vm->node;
	return node->can_run && !(vm->networks & node->lacks) && scheduler_is_equipped(node, &vm->devices) &&
	       fits(v, node, u, vm);
}

static bool can_lead_disks(const struct scheduler_vm *vm, node_id_t node)
{
	for (size_t i = 0; i < vm->n_disks; i++)
		if (vm->disks[i].filling || scheduler_lead(&vm->disks[i], node) == MEMBER_NEVER)
			return false;
	return true;
}

/* Where its first disk is led already it need not be moved for memory, unless that is wanted elsewhere. */
static bool may_stay(const struct scheduler_vm *vm, node_id_t node)
{
	const struct scheduler_disk *d = vm->disks;

	return vm->n_disks && d->primary == node && (d->nodes[0] == 0 || scheduler_is_named(d, node));
}

enum wish {
	WISH_BUDGET = 1,     /* only within the memory budget */
	WISH_KVM = 2,        /* not under emulation */
	WISH_SOUND = 4,      /* only where the engine can be relied on */
	WISH_HEARD = 8,      /* only where others hear it */
	WISH_CARRIER = 16,   /* only where its uplinks have a carrier */
	WISH_ELSEWHERE = 32, /* not where it could not be started */
	WISHES = 64,
};

static bool is_wished(const struct scheduler_node *node, const struct use *u, const struct scheduler_vm *vm,
		      unsigned wishes)
{
	if (wishes & WISH_BUDGET && !is_within_budget(node, u, vm))
		return false;
	if (wishes & WISH_KVM && node->host != SCHEDULER_KVM)
		return false;
	if (wishes & WISH_SOUND && node->unsound)
		return false;
	if (wishes & WISH_CARRIER && vm->networks & node->unplugged)
		return false;
	if (wishes & WISH_HEARD && vm->networks & node->doubts)
		return false;
	return node->node != vm->owner || !(vm->out == SCHEDULER_LAPSED || wishes & WISH_ELSEWHERE);
}

/* The node with the most free memory after taking @vm; the lower number on a tie; one that its first disk is wanted on
 * before others. A lapsed owner is left out. */
static node_id_t best_of(const struct scheduler_view *v, const struct scheduler_vm *vm, const struct uses *uses,
			 unsigned wishes)
{
	node_id_t found = 0;
	uint64_t most_free = 0;
	bool found_named = false;

	for (size_t i = 0; i < v->n_nodes; i++) {
		const struct scheduler_node *node = &v->nodes[i];
		bool named = vm->n_disks && scheduler_is_named(vm->disks, node->node);
		const struct use *u = &uses->v[i];
		uint64_t free_bytes;

		if (!can_hold(v, node, u, vm) || !can_lead_disks(vm, node->node) || !is_wished(node, u, vm, wishes))
			continue;
		if (may_stay(vm, node->node))
			return node->node;
		free_bytes = node->memory_bytes > u->memory_bytes ? node->memory_bytes - u->memory_bytes : 0;
		if (found == 0 || named > found_named || (named == found_named && free_bytes > most_free)) {
			found = node->node;
			found_named = named;
			most_free = free_bytes;
		}
	}
	return found;
}

/* A wish that cannot be met is given up, the least first: an engine that dies now and then is better than none (P6). */
static node_id_t best(const struct scheduler_view *v, const struct scheduler_vm *vm, const struct uses *uses)
{
	unsigned all = WISH_BUDGET | WISH_KVM | (vm->n_disks ? WISH_SOUND : 0) | WISH_HEARD | WISH_CARRIER |
		       (vm->elsewhere ? WISH_ELSEWHERE : 0);
	node_id_t found = 0;

	if (best_of(v, vm, uses, 0) == 0) /* a waiting VM is looked at in every turn */
		return 0;
	for (unsigned wishes = WISHES; wishes-- && found == 0;)
		if ((wishes & ~all) == 0)
			found = best_of(v, vm, uses, wishes);
	return found;
}

/* Is there something to decide about @vm at all? */
static bool is_due(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	if (vm->busy)
		return false;
	if (vm->owner == 0)
		return vm->run && v->now >= vm->not_before;
	if (vm->out == SCHEDULER_IN)
		return false;
	return !vm->run || v->now >= vm->not_before;
}

static const char *why(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	const struct scheduler_node *owner = node_of(v, vm->owner);

	if (!vm->run)
		return "stop requested";
	if (vm->owner == 0)
		return "start requested";
	if (vm->out == SCHEDULER_LAPSED)
		return "failover: the previous node's lease has expired";
	if (owner && owner->is_draining && !vm->failed)
		return "the previous node was drained or shut down";
	if (vm->elsewhere)
		return "its node could not run it";
	return vm->failed ? "QEMU exited" : "restart";
}

/* An export can be nowhere else, and is waited for in place. Its volume is not, once its node counts as away. */
static bool is_given_up(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	const struct scheduler_node *owner = vm->is_export && vm->owner ? node_of(v, vm->owner) : NULL;

	return owner && owner->is_away && vm->out == SCHEDULER_LAPSED;
}

static bool decide(const struct scheduler_view *v, size_t i, const struct uses *uses, struct scheduler_move *ret)
{
	const struct scheduler_vm *vm = &v->vms[i];

	if (!is_due(v, vm))
		return false;
	*ret = (struct scheduler_move){.vm = i, .failed = vm->run && vm->out == SCHEDULER_STOPPED && vm->failed};
	(void)snprintf(ret->reason, sizeof ret->reason, "%s", why(v, vm));
	if (!vm->run)
		return true;
	ret->to = best(v, vm, uses);
	/* Without an owner its disks can be led by who has them, and get in sync where it may run. */
	return ret->to != 0 || (vm->out == SCHEDULER_STOPPED && vm->n_disks > 0) || is_given_up(v, vm);
}

size_t scheduler_plan(const struct scheduler_view *v, struct scheduler_move *ret, size_t max)
{
	size_t n = 0;
	uint64_t below = (uint64_t)UINT32_MAX + 1;
	struct uses uses = uses_of(v);

	while (n < max) { /* one round per priority, highest first */
		uint64_t level = 0;
		bool any = false;

		for (size_t i = 0; i < v->n_vms; i++)
			if (v->vms[i].priority < below && (!any || v->vms[i].priority > level)) {
				level = v->vms[i].priority;
				any = true;
			}
		if (!any)
			break;
		for (size_t i = 0; i < v->n_vms && n < max; i++)
			if (v->vms[i].priority == level && decide(v, i, &uses, &ret[n])) {
				count(v, &uses, &v->vms[i], v->vms[i].owner, false);
				count(v, &uses, &v->vms[i], ret[n++].to, true);
			}
		below = level;
	}
	return n;
}

/* ---- an engine that cannot be relied on ---- */

static bool may_leave(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	const struct scheduler_node *owner = vm->owner ? node_of(v, vm->owner) : NULL;

	return owner && owner->is_up && owner->unsound && vm->n_disks > 0 && vm->run && !vm->is_export && !vm->busy &&
	       !vm->ending && vm->out == SCHEDULER_IN;
}

/* What nobody but the owner has in sync goes on there, however badly. */
static bool all_in_sync_on(const struct scheduler_vm *vm, node_id_t node)
{
	for (size_t i = 0; i < vm->n_disks; i++)
		if (scheduler_lead(&vm->disks[i], node) != MEMBER_TAKEOVER)
			return false;
	return true;
}

/* It is on its way from such a node, and does not show yet where it will take room. */
static bool is_leaving(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	const struct scheduler_node *owner = vm->owner ? node_of(v, vm->owner) : NULL;

	return owner && owner->is_up && owner->unsound && vm->run &&
	       (vm->busy || vm->ending || vm->out != SCHEDULER_IN);
}

bool scheduler_leave(const struct scheduler_view *v, struct scheduler_move *ret)
{
	struct uses uses = uses_of(v);

	for (size_t i = 0; i < v->n_vms; i++)
		if (is_leaving(v, &v->vms[i]))
			return false;
	for (size_t i = 0; i < v->n_vms; i++) {
		node_id_t to = may_leave(v, &v->vms[i]) ? best(v, &v->vms[i], &uses) : 0;

		if (to == 0 || node_of(v, to)->unsound || !all_in_sync_on(&v->vms[i], to))
			continue;
		*ret = (struct scheduler_move){.vm = i, .to = to};
		(void)snprintf(ret->reason, sizeof ret->reason, "the volume engine on its node is unhealthy");
		return true;
	}
	return false;
}

/* ---- an uplink without carrier ---- */

static bool is_unplugged(const struct scheduler_view *v, const struct scheduler_vm *vm, node_id_t node)
{
	const struct scheduler_node *found = node_of(v, node);

	return found && found->is_up && vm->networks & found->unplugged;
}

/* Where @vm would be placed once it has stopped, if that reconnects it; otherwise 0. */
static node_id_t connected_node(const struct scheduler_view *v, const struct scheduler_vm *vm, const struct uses *uses)
{
	node_id_t to = best(v, vm, uses);

	return to && !is_unplugged(v, vm, to) && all_in_sync_on(vm, to) ? to : 0;
}

enum scheduler_carrier scheduler_carrier(const struct scheduler_view *v, struct scheduler_move *ret)
{
	const struct scheduler_vm *first = NULL;
	struct uses uses = uses_of(v);
	bool any_moving = false;

	for (size_t i = 0; i < v->n_vms; i++) {
		const struct scheduler_vm *vm = &v->vms[i];
		node_id_t to = vm->run && is_unplugged(v, vm, vm->owner) ? connected_node(v, vm, &uses) : 0;

		if (to == 0)
			continue;
		if (vm->busy || vm->ending || vm->out != SCHEDULER_IN) {
			any_moving = true;
		} else if (!first || vm->priority > first->priority) {
			first = vm;
			*ret = (struct scheduler_move){.vm = i, .to = to, .reason = "its uplink has no carrier"};
		}
	}
	if (!first)
		return SCHEDULER_CARRIER_NONE;
	return any_moving ? SCHEDULER_CARRIER_WAIT : SCHEDULER_CARRIER_MOVE;
}

/* ---- why it waits ---- */

static bool any_can_run(const struct scheduler_view *v)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].can_run)
			return true;
	return false;
}

static bool is_up(const struct scheduler_view *v, node_id_t node)
{
	const struct scheduler_node *found = node_of(v, node);

	return found && found->is_up;
}

/* NULL: some node that is up may lead it. */
static const char *why_no_disk(const struct scheduler_view *v, const struct scheduler_disk *d)
{
	bool any_lost = false, any_silent = false, any_broken = false;

	if (d->filling)
		return "is initializing from its image";
	for (size_t i = 0; i < d->n_replicas; i++) {
		const struct scheduler_replica *r = &d->replicas[i];

		if (is_up(v, r->node) && scheduler_lead(d, r->node) != MEMBER_NEVER)
			return NULL;
		any_lost |= r->lost_power && is_up(v, r->node);
		any_silent |= (r->good || r->lost_power) && !is_up(v, r->node);
		any_broken |= r->in_sync && r->broken;
	}
	if (any_broken)
		return any_silent ? "is unusable on the nodes that are up, and the others are unreachable"
				  : "cannot be used on any node (kedge volume ls)";
	if (any_lost && any_silent)
		return "lost power on the nodes that are up; waiting for another replica to report";
	return any_silent ? "is in sync only on unreachable nodes" : "has no in-sync replica";
}

static bool explain_disks(const struct scheduler_view *v, const struct scheduler_vm *vm, char ret[REASON_BYTES_MAX])
{
	for (size_t i = 0; i < vm->n_disks; i++) {
		const char *why = why_no_disk(v, &vm->disks[i]);

		if (!why)
			continue;
		(void)snprintf(ret, REASON_BYTES_MAX, "disk '%s' %s", vm->disks[i].name, why);
		return true;
	}
	return false;
}

static bool explain_devices(const struct scheduler_view *v, const struct scheduler_vm *vm, char ret[REASON_BYTES_MAX])
{
	bool any = false;

	for (size_t i = 0; i < v->n_nodes; i++) {
		if (!v->nodes[i].can_run || !scheduler_is_equipped(&v->nodes[i], &vm->devices))
			continue;
		if (can_lead_disks(vm, v->nodes[i].node))
			return false;
		any = true;
	}
	(void)snprintf(ret, REASON_BYTES_MAX, "no available node has %sits passthrough devices (see kedge device show)",
		       any ? "both its disks and " : "");
	return true;
}

static bool explain_needs(const struct scheduler_view *v, const struct scheduler_vm *vm, char ret[REASON_BYTES_MAX])
{
	return explain_disks(v, vm, ret) || (vm->devices.all && explain_devices(v, vm, ret));
}

static void explain_pause(const struct scheduler_view *v, const struct scheduler_vm *vm, char ret[REASON_BYTES_MAX])
{
	char text[2 * REASON_BYTES_MAX];

	(void)snprintf(text, sizeof text, "retrying in %llu s: %s",
		       (unsigned long long)((vm->not_before - v->now) / USEC_PER_SEC + 1),
		       vm->why && vm->why[0] ? vm->why : "the VM exited unexpectedly");
	text_fit(ret, REASON_BYTES_MAX, text);
}

static bool any_has_networks(const struct scheduler_view *v, network_set_t networks)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].can_run && !(v->nodes[i].lacks & networks))
			return true;
	return false;
}

static bool any_has_disks(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].can_run && !(v->nodes[i].lacks & vm->networks) && can_lead_disks(vm, v->nodes[i].node))
			return true;
	return vm->is_export;
}

static bool are_full(const struct scheduler_view *v, const struct scheduler_vm *vm, const struct uses *uses)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].can_run && can_lead_disks(vm, v->nodes[i].node) && uses->v[i].guests < v->guests_max)
			return false;
	return !vm->is_export;
}

void scheduler_explain(const struct scheduler_view *v, size_t i, char ret[REASON_BYTES_MAX])
{
	const struct scheduler_vm *vm = &v->vms[i];
	struct uses uses;

	ret[0] = '\0';
	if (!vm->run || vm->busy || (vm->owner && vm->out == SCHEDULER_IN))
		return;
	uses = uses_of(v);
	if (v->now < vm->not_before)
		explain_pause(v, vm, ret);
	else if (!any_can_run(v) && !vm->is_export)
		(void)snprintf(ret, REASON_BYTES_MAX, "no node is able to run VMs");
	else if (best(v, vm, &uses) != 0 || explain_needs(v, vm, ret))
		return;
	else if (!any_has_networks(v, vm->networks))
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "its networks are not available on any reachable node (see kedge status)");
	else if (!any_has_disks(v, vm))
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"no available node has all of its disks (replica nodes are down, drained or out of sync)");
	else if (are_full(v, vm, &uses))
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "every eligible node has reached the limit of %zu VMs; add a node", v->guests_max);
	else if (vm->is_export)
		(void)snprintf(ret, REASON_BYTES_MAX, "its node is unreachable or has no in-sync replica");
	else if (vm->n_disks)
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "no node with its disks has %llu MiB of memory (plus overhead) and %u vCPUs available",
			       (unsigned long long)(vm->memory_bytes >> 20), vm->vcpus);
	else
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "no reachable node has %llu MiB of memory (plus overhead) and %u vCPUs available",
			       (unsigned long long)(vm->memory_bytes >> 20), vm->vcpus);
}
