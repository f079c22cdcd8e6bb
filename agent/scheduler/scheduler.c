/* SPDX-License-Identifier: Apache-2.0
 * Where VMs run. */
#include "agent/scheduler/internal.h"
#include "agent/scheduler/stranded.h"

#include "base/backoff.h"
#include "proto/proto.h"

#include <stdio.h>
#include <string.h>

usec_t scheduler_backoff(uint32_t fails)
{
	if (fails <= 1)
		return 0;
	return backoff_delay(USEC_PER_SEC, 60 * USEC_PER_SEC, fails - 2);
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

static bool can_hold(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm,
		     const struct scheduler_node *node)
{
	if (vm->is_export)
		return node->is_up && node->node == vm->node && can_lead_disks(l->view, vm, node->node);
	return layout_obstacle(l, c, vm, node) == OBSTACLE_NONE;
}

/* Where its first disk is led already it need not be moved for memory, unless that is wanted elsewhere. */
static bool may_stay(const struct scheduler_vm *vm, node_id_t node)
{
	const struct scheduler_disk *d = vm->disks;

	return vm->n_disks && d->primary == node && (d->nodes[0] == 0 || scheduler_is_named(d, node));
}

enum wish {
	WISH_BUDGET = 1,   /* only within the memory budget */
	WISH_KVM = 2,      /* not under emulation */
	WISH_SOUND = 4,    /* only where the engine can be relied on */
	WISH_HEARD = 8,    /* only where others hear it */
	WISH_CARRIER = 16, /* only where its uplinks have a carrier */
	WISHES = 32,
};

static bool is_wished(const struct scheduler_node *node, const struct use *u, const struct scheduler_vm *vm,
		      unsigned wishes)
{
	if (wishes & WISH_BUDGET && !use_is_within_budget(node, u, vm))
		return false;
	if (wishes & WISH_KVM && node->host != SCHEDULER_KVM)
		return false;
	if (wishes & WISH_SOUND && (node->unsound || node->disk_fails))
		return false;
	if (wishes & WISH_CARRIER && vm->networks & node->unplugged)
		return false;
	if (wishes & WISH_HEARD && vm->networks & node->doubts)
		return false;
	return node->node != vm->owner || vm->out != SCHEDULER_LAPSED;
}

/* 0: @node has the disks; 1: they are being copied there; 2: they would have to be. */
static uint32_t disk_distance(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm,
			      const struct scheduler_node *node)
{
	if (!c->awaitable || can_lead_disks(l->view, vm, node->node))
		return 0;
	return rules_can_store(node, vm, false) ? 1 : 2;
}

/* Only a failover prefers a node that has rehearsed it. Other starts would depend on the timing of the rehearsals. */
static bool is_unproven(const struct scheduler_vm *vm, node_id_t node)
{
	return vm->out == SCHEDULER_LAPSED && vm->unverified & node_set_of(node);
}

/* Of the nodes in @among, the one that the soft rules favour; then for a failover one that has rehearsed it, one with
 * its disks, one where it may stay, one that its first disk is wanted on, the one with the most free memory, and the
 * lower number. A lapsed owner is left out. */
static node_id_t best_of(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm,
			 node_set_t among, unsigned wishes)
{
	node_id_t found = 0;
	uint64_t most_free = 0;
	uint32_t least_cost = 0;

	for (size_t i = 0; i < l->view->n_nodes; i++) {
		const struct scheduler_node *node = &l->view->nodes[i];
		const struct use *u = &l->uses[node->node];
		uint64_t free_bytes;
		uint32_t cost;

		if (!(among & node_set_of(node->node)) || !is_wished(node, u, vm, wishes))
			continue;
		cost = 32 * rules_penalty(c, vm, node) + 16U * is_unproven(vm, node->node) +
		       4 * disk_distance(l, c, vm, node) + 2U * !may_stay(vm, node->node) +
		       !(vm->n_disks && scheduler_is_named(vm->disks, node->node));
		free_bytes = node->memory_bytes > u->memory_bytes ? node->memory_bytes - u->memory_bytes : 0;
		if (found == 0 || cost < least_cost || (cost == least_cost && free_bytes > most_free)) {
			found = node->node;
			least_cost = cost;
			most_free = free_bytes;
		}
	}
	return found;
}

/* L66: of @able, the nodes on which @vm has not failed repeatedly; if there are none, each in turn. A VM that an
 * administrator starts may try a failing node, which could otherwise never recover (L68). */
static node_set_t avoid_failures(const struct scheduler_view *v, const struct scheduler_vm *vm, node_set_t able)
{
	node_set_t owner = node_set_of(vm->owner), failing = vm->cannot_start;
	node_set_t untried = able & ~vm->failed_on & ~(vm->elsewhere ? owner : 0);

	if (!untried && vm->elsewhere) {
		node_set_t later = able & ~(owner | (owner - 1)), next = later ? later : able;

		return next & -next;
	}
	if (untried)
		able = untried;
	for (size_t i = 0; i < v->n_nodes && vm->owner; i++)
		if (v->nodes[i].is_failing)
			failing |= node_set_of(v->nodes[i].node);
	return able & ~failing ? able & ~failing : able;
}

static node_set_t candidates(const struct layout *l, const struct choice *c, const struct scheduler_vm *vm)
{
	node_set_t able = 0, for_group;

	for (size_t i = 0; i < l->view->n_nodes; i++)
		if (can_hold(l, c, vm, &l->view->nodes[i]))
			able |= node_set_of(l->view->nodes[i].node);
	if (vm->out == SCHEDULER_LAPSED)
		able &= ~node_set_of(vm->owner);
	able = nodes_with_most_claims(vm, avoid_failures(l->view, vm, able));
	for_group = able ? able & rules_group_nodes(l, c, vm) : 0;
	if (for_group)
		able = for_group;
	if (vm->rules.anti_affinity.is_hard && able & ~c->reserved)
		able &= ~c->reserved;
	return able;
}

/* A wish that cannot be met is given up, the least first: an engine that dies now and then is better than none (P6). */
node_id_t best_node(const struct layout *l, const struct scheduler_vm *vm, node_set_t barred)
{
	unsigned all = WISH_BUDGET | WISH_KVM | (vm->n_disks ? WISH_SOUND : 0) | WISH_HEARD | WISH_CARRIER;
	node_id_t found = 0;
	node_set_t among;
	struct choice c;

	rules_choice(l, vm, FOR_START, &c);
	c.barred = barred;
	c.awaitable = first_start_nodes(l->view, vm);
	if (vm->out != SCHEDULER_LAPSED)
		c.reserved = rules_reserved(l, &c, vm);
	among = candidates(l, &c, vm);
	for (unsigned wishes = WISHES; among && wishes-- && found == 0;)
		if ((wishes & ~all) == 0)
			found = best_of(l, &c, vm, among, wishes);
	return found;
}

/* Is there something to decide about @vm at all? */
static bool is_due(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	if (vm->busy || (vm->rules.n_after && vm->run && scheduler_awaited(v, vm)))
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
		return REASON_FAILOVER "the previous node's lease has expired";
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

/* A victim is shut down, and then loses its node, so that the next plan sees the free capacity. */
static bool preempt(const struct scheduler_vm *vm, size_t i, const struct scheduler_vm *claimant,
		    struct scheduler_move *ret)
{
	*ret = (struct scheduler_move){.vm = i, .is_preemption = vm->out == SCHEDULER_IN};
	(void)snprintf(ret->reason, sizeof ret->reason, "preempted by VM '%s'", claimant->name);
	return vm->run && !vm->busy && (vm->out != SCHEDULER_IN || !vm->ending);
}

static bool decide(const struct layout *l, struct claims *claims, size_t i, struct scheduler_move *ret)
{
	const struct scheduler_view *v = l->view;
	const struct scheduler_vm *vm = &v->vms[i];

	*ret = (struct scheduler_move){.vm = i, .failed = vm->run && vm->out == SCHEDULER_STOPPED && vm->failed};
	if (claims->claimants[i] && vm->run)
		return false;
	(void)snprintf(ret->reason, sizeof ret->reason, "%s", why(v, vm));
	if (!vm->run)
		return true;
	ret->to = best_node(l, vm, claims->barred[i]);
	if (ret->to && !can_lead_disks(v, vm, ret->to)) /* a first start */
		return false;
	if (ret->to == 0 && !(claims_are_due(v, vm) && claims_add(claims, l, vm)) && vm->may_release) { /* L32 */
		text_fit(ret->reason, sizeof ret->reason, "forced off while its node is unreachable");
		return true;
	}
	/* Without an owner its disks can be led by who has them, and get in sync where it may run. */
	return ret->to != 0 || (vm->out == SCHEDULER_STOPPED && vm->n_disks > 0) || is_given_up(v, vm);
}

size_t scheduler_plan(const struct scheduler_view *v, struct scheduler_move *ret, size_t max)
{
	struct vm_order order;
	struct claims claims;
	struct layout l;
	size_t n = 0;

	order.n = 0;
	CHECK(v->n_vms <= VMS_MAX);
	for (size_t i = 0; i < v->n_vms; i++)
		if (is_due(v, &v->vms[i]))
			order_add(&order, i, UINT32_MAX - v->vms[i].priority);
	if (order.n == 0)
		return 0;
	order_sort(&order);
	layout_init(v, &l);
	claims_init(v, &claims);
	for (size_t i = 0; i < order.n && n < max; i++)
		if (decide(&l, &claims, order_at(&order, i), &ret[n]))
			layout_move(&l, &v->vms[order_at(&order, i)], ret[n++].to);
	for (size_t i = 0; i < v->n_vms && n < max; i++)
		n += claims.claimants[i] && preempt(&v->vms[i], i, claims.claimants[i], &ret[n]);
	return n;
}

/* Its victims are shutting down already. */
static bool can_preempt(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	struct claims claims;
	struct layout l;

	layout_init(v, &l);
	claims_init(v, &claims);
	return claims_are_due(v, vm) && claims_add(&claims, &l, vm);
}

bool scheduler_is_stranded(const struct scheduler_view *v, const struct scheduler_vm *vm)
{
	struct layout l;

	if (vm->out != SCHEDULER_LAPSED || !vm->run || vm->busy)
		return false;
	layout_init(v, &l);
	return best_node(&l, vm, 0) == 0 && !can_preempt(v, vm);
}

size_t scheduler_plan_last_resort(const struct scheduler_view *v, struct scheduler_move *ret, size_t max)
{
	struct scheduler_node nodes[NODES_MAX];
	struct scheduler_view widened = *v;
	bool any = false;
	size_t kept = 0;

	for (size_t i = 0; i < v->n_nodes; i++) {
		nodes[i] = v->nodes[i];
		nodes[i].can_run |= nodes[i].is_last_resort;
		any |= nodes[i].is_last_resort;
	}
	widened.nodes = nodes;
	for (size_t i = 0, n = any ? scheduler_plan(&widened, ret, max) : 0; i < n; i++)
		if (!ret[i].to || !can_preempt(v, &v->vms[ret[i].vm]))
			ret[kept++] = ret[i];
	return kept;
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
	struct layout l;

	layout_init(v, &l);
	for (size_t i = 0; i < v->n_vms; i++)
		if (is_leaving(v, &v->vms[i]))
			return false;
	for (size_t i = 0; i < v->n_vms; i++) {
		node_id_t to = may_leave(v, &v->vms[i]) ? best_node(&l, &v->vms[i], 0) : 0;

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
static node_id_t connected_node(const struct scheduler_view *v, const struct scheduler_vm *vm, const struct layout *l)
{
	node_id_t to = best_node(l, vm, 0);

	return to && !is_unplugged(v, vm, to) && all_in_sync_on(vm, to) ? to : 0;
}

static node_id_t carrier_target(const struct scheduler_view *v, const struct scheduler_vm *vm, const struct layout *l)
{
	return vm->run && is_unplugged(v, vm, vm->owner) ? connected_node(v, vm, l) : 0;
}

static bool is_moving(const struct scheduler_vm *vm)
{
	return vm->busy || vm->ending || vm->out != SCHEDULER_IN;
}

enum scheduler_carrier scheduler_carrier(const struct scheduler_view *v, struct scheduler_move *ret)
{
	const struct scheduler_vm *first = NULL;
	bool any_moving = false;
	struct layout l;

	layout_init(v, &l);
	for (size_t i = 0; i < v->n_vms; i++) {
		const struct scheduler_vm *vm = &v->vms[i];
		node_id_t to = is_moving(vm) ? carrier_target(v, vm, &l) : 0;

		any_moving |= to != 0;
		if (to != 0 && !vm->bound_for)
			layout_move(&l, vm, to);
	}
	for (size_t i = 0; i < v->n_vms; i++) {
		const struct scheduler_vm *vm = &v->vms[i];
		node_id_t to = is_moving(vm) ? 0 : carrier_target(v, vm, &l);

		if (to != 0 && (!first || vm->priority > first->priority)) {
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

		if (!why || (vm->disks[i].is_claim && !is_up(v, vm->disks[i].primary)))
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
		if (can_lead_disks(v, vm, v->nodes[i].node))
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

static bool explain_rules(const struct layout *l, const struct scheduler_vm *vm, char ret[REASON_BYTES_MAX])
{
	enum scheduler_obstacle rule = rules_blame(l, vm);
	const struct scheduler_vm *blocker = rules_blocker(l, vm, rule);
	struct claims claims;

	claims_init(l->view, &claims);
	if (claims_add(&claims, l, vm))
		(void)snprintf(ret, REASON_BYTES_MAX, "preemptible VMs must shut down first");
	else if (blocker)
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "its %s with VM '%s' leaves no usable node; move or stop that VM, or relax the rule",
			       scheduler_obstacle_code(rule), blocker->name);
	else if (rule == OBSTACLE_CPU)
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "no usable node has the features of its CPU model; set a lower cpu");
	else if (rule != OBSTACLE_NONE)
		(void)snprintf(ret, REASON_BYTES_MAX, "no node that its %s rule allows can run it; check its placement",
			       scheduler_obstacle_code(rule));
	return ret[0] != '\0';
}

/* True also if nothing keeps it waiting. */
static bool explain_choice(const struct layout *l, const struct scheduler_vm *vm, char ret[REASON_BYTES_MAX])
{
	const struct scheduler_vm *awaited = scheduler_awaited(l->view, vm);

	if (awaited)
		(void)snprintf(ret, REASON_BYTES_MAX, "it starts after VM '%s'%s", awaited->name,
			       order_condition_text(l->view, vm));
	else if (scheduler_awaits_replica(l->view, vm) && !explain_disks(l->view, vm, ret))
		(void)snprintf(ret, REASON_BYTES_MAX, "a replica is being prepared on a more suitable node");
	return ret[0] || best_node(l, vm, 0) != 0 || explain_needs(l->view, vm, ret) || explain_rules(l, vm, ret);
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
		if (v->nodes[i].can_run && !(v->nodes[i].lacks & vm->networks) &&
		    can_lead_disks(v, vm, v->nodes[i].node))
			return true;
	return vm->is_export;
}

static bool are_full(const struct scheduler_view *v, const struct scheduler_vm *vm, const struct layout *l)
{
	for (size_t i = 0; i < v->n_nodes; i++)
		if (v->nodes[i].can_run && can_lead_disks(v, vm, v->nodes[i].node) &&
		    l->uses[v->nodes[i].node].guests < v->guests_max)
			return false;
	return !vm->is_export;
}

void scheduler_explain(const struct scheduler_view *v, size_t i, char ret[REASON_BYTES_MAX])
{
	const struct scheduler_vm *vm = &v->vms[i];
	struct layout l;

	ret[0] = '\0';
	if (!vm->run || vm->busy || (vm->owner && vm->out == SCHEDULER_IN))
		return;
	layout_init(v, &l);
	if (v->now < vm->not_before)
		explain_pause(v, vm, ret);
	else if (!any_can_run(v) && !vm->is_export)
		(void)snprintf(ret, REASON_BYTES_MAX, "no node is able to run VMs");
	else if (explain_choice(&l, vm, ret))
		return;
	else if (vm->networks && !any_has_networks(v, vm->networks))
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "its networks are not available on any reachable node (see kedge status)");
	else if (!any_has_disks(v, vm))
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"no available node has all of its disks (replica nodes are down, drained or out of sync)");
	else if (are_full(v, vm, &l))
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
