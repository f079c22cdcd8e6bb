/* SPDX-License-Identifier: Apache-2.0
 * Determines whether the cluster can do without some nodes, by running the scheduler without them. */
#include "features/sleep/decide.h"

#include <stdlib.h>
#include <string.h>

/* The nodes that might run a VM that is down in @f. A node without data is no help to one that lacks its disks. */
static node_set_t find_helpers(const struct scheduler_forecast *f, node_set_t candidates, bool has_failure)
{
	node_set_t helpers = 0;

	for (size_t i = 0; i < f->view.n_vms; i++) {
		const struct scheduler_vm *vm = &f->vms[i];
		node_set_t allowed = candidates & ~helpers & ~vm->rules.excluded &
				     (vm->devices.all ? vm->devices.nodes : NODE_SET_ALL);
		enum scheduler_fate fate;

		if (!allowed || vm->is_export || (has_failure && vm->rules.is_preemptible))
			continue;
		fate = scheduler_forecast_fate(f, i);
		if (fate != SCHEDULER_ALL_GO_ON && fate != SCHEDULER_TIED &&
		    ((fate != SCHEDULER_NO_PLACE && fate != SCHEDULER_UNARMED) || vm->n_disks == 0))
			helpers |= allowed;
	}
	return helpers;
}

/* The nodes without which the failure of @failed would not be tolerated. */
static node_set_t find_reserve(const struct scheduler_forecast *f, node_set_t failed, node_set_t candidates,
			       struct scheduler_forecast *scratch)
{
	node_set_t helpers;
	node_id_t overcommitted;

	scheduler_forecast_failure(f, failed, scratch);
	helpers = find_helpers(scratch, candidates, true);
	overcommitted = scheduler_loss(f, scratch).overcommitted;
	for (size_t i = 0; overcommitted && i < f->view.n_vms; i++)
		if (scratch->vms[i].owner == overcommitted && f->vms[i].owner != overcommitted)
			helpers |= candidates & ~f->vms[i].rules.excluded;
	return helpers;
}

static bool has_replica_on(const struct scheduler_disk *d, node_set_t nodes)
{
	for (size_t i = 0; i < d->n_replicas; i++)
		if (nodes & node_set_of(d->replicas[i].node))
			return true;
	return false;
}

/* Gives the VMs of @f their own disks, without the nodes that rules have chosen. The caller frees the result. */
static struct scheduler_disk *copy_disks(struct scheduler_forecast *f)
{
	struct scheduler_disk *disks, *next;
	size_t n = 1;

	for (size_t i = 0; i < f->view.n_vms; i++)
		n += f->vms[i].n_disks;
	next = disks = xcalloc(n, sizeof *disks);
	for (struct scheduler_vm *vm = f->vms; vm < f->vms + f->view.n_vms; vm++) {
		for (size_t i = 0; i < vm->n_disks; i++) {
			next[i] = vm->disks[i];
			if (!vm->has_pinned_disks)
				memset(next[i].nodes, 0, sizeof next[i].nodes);
		}
		vm->disks = next;
		next += vm->n_disks;
	}
	return disks;
}

static void replace_replicas(const struct scheduler_view *view, node_set_t off, struct scheduler_vm *vm,
			     struct scheduler_disk *disks)
{
	node_set_t added = 0;
	node_id_t to;

	for (struct scheduler_disk *d = disks; d < disks + vm->n_disks; d++) {
		if (!has_replica_on(d, off))
			continue;
		vm->is_immovable = false;
		d->beside |= added;
		while (scheduler_replicas(view, d, &to) == SCHEDULER_ADD) {
			d->replicas[d->n_replicas++] = (struct scheduler_replica){.node = to};
			added |= node_set_of(to);
		}
		for (struct scheduler_replica *r = d->replicas; r < d->replicas + d->n_replicas; r++)
			r->good = r->in_sync = !r->leaving && !r->kept;
	}
	vm->is_immovable &= vm->n_disks > 0;
}

/* Replicas are placed without regard to memory, and do not move back, so their next places must be judged before they
 * move. The caller frees the result. */
static struct scheduler_disk *vacate(struct scheduler_forecast *f, node_set_t off)
{
	struct scheduler_disk *disks = copy_disks(f);

	for (struct scheduler_node *n = f->nodes; n < f->nodes + f->view.n_nodes; n++)
		n->is_away |= (off & node_set_of(n->node)) != 0;
	scheduler_follow_rules(&f->view, disks);
	for (struct scheduler_vm *vm = f->vms; vm < f->vms + f->view.n_vms; vm++)
		replace_replicas(&f->view, off, vm, &disks[vm->disks - disks]);
	return disks;
}

/* The nodes that have the disks and the networks of @vm, and run VMs. Those in @off may be drained for their sleep. */
static node_set_t homes_of(const struct scheduler_view *view, const struct scheduler_vm *vm, node_set_t off)
{
	node_set_t homes = 0;

	for (const struct scheduler_node *n = view->nodes; n < view->nodes + view->n_nodes; n++) {
		bool is_home = (off & node_set_of(n->node) ? n->host != SCHEDULER_VOTE_ONLY : n->can_run) &&
			       !(vm->networks & n->lacks);

		for (size_t i = 0; i < vm->n_disks && is_home; i++)
			is_home = has_replica_on(&vm->disks[i], node_set_of(n->node));
		homes |= is_home ? node_set_of(n->node) : 0;
	}
	return homes;
}

/* The @off nodes with a replica that a VM needs to start or to fail over, and that vacate() has moved, in @f, to a node
 * that cannot run the VM. */
static node_set_t find_last_homes(const struct scheduler_view *before, const struct scheduler_forecast *f,
				  node_set_t off)
{
	node_set_t found = 0;

	for (size_t i = 0; i < before->n_vms; i++) {
		const struct scheduler_vm *vm = &f->vms[i];
		node_set_t added = 0, homes;
		int wanted = 2;

		for (size_t d = 0; d < vm->n_disks; d++) {
			for (size_t k = before->vms[i].disks[d].n_replicas; k < vm->disks[d].n_replicas; k++)
				added |= node_set_of(vm->disks[d].replicas[k].node);
			wanted = vm->disks[d].wanted < 2 ? 1 : wanted;
		}
		homes = added && !vm->is_export ? homes_of(&f->view, vm, off) : 0;
		if (added & ~homes && __builtin_popcountll(homes & ~off) < wanted)
			found |= homes & off;
	}
	return found;
}

/* Only a zone whose failure leaves a quorum needs a reserve. */
static node_set_t find_zone_reserve(const struct scheduler_forecast *f, node_set_t voters, node_set_t candidates,
				    struct scheduler_forecast *scratch)
{
	node_set_t seen = 0, helpers = 0;

	for (const struct scheduler_node *n = f->nodes; n < f->nodes + f->view.n_nodes && !helpers; n++) {
		if (!(n->zone & ~seen) || 2 * __builtin_popcountll(voters & n->zone) >= __builtin_popcountll(voters))
			continue;
		seen |= n->zone;
		helpers = find_reserve(f, n->zone, candidates & ~n->zone, scratch);
	}
	return helpers;
}

static struct sleep_need need_of_vms(const struct balance_input *c, node_set_t off, node_set_t candidates)
{
	struct scheduler_forecast *without = xrealloc(NULL, 2 * sizeof *without), *scratch = without + 1;
	struct sleep_need need = {.why = "a VM has no other node to run on", .is_urgent = true};
	struct scheduler_disk *disks;

	scheduler_forecast(c->view, scratch);
	disks = vacate(scratch, off);
	scheduler_forecast_failure(scratch, off, without);
	scheduler_forecast_limit(without);
	need.nodes = find_helpers(without, candidates, false);
	for (size_t i = 0; i < c->view->n_nodes && !need.nodes; i++) {
		need = (struct sleep_need){
			find_reserve(without, node_set_of(c->view->nodes[i].node), candidates, scratch),
			.why = "its capacity is the reserve for a failover"};
	}
	if (!need.nodes)
		need = (struct sleep_need){find_zone_reserve(without, c->voters, candidates, scratch),
					   .why = "its capacity is the reserve for the failure of a zone"};
	if (!need.nodes)
		need = (struct sleep_need){find_last_homes(c->view, without, off) & candidates,
					   .why = "a replica would move to a node that cannot run its VM"};
	free(disks);
	free(without);
	return need.nodes ? need : (struct sleep_need){0};
}

struct sleep_need sleep_need_members(const struct sleep_input *in, node_set_t off, node_set_t candidates)
{
	const struct balance_input *c = &in->cluster;
	unsigned members = 0, stores = 0;

	for (const struct scheduler_node *n = c->view->nodes; n < c->view->nodes + c->view->n_nodes; n++) {
		bool is_on = in->nodes[n->node].boot && !(off & node_set_of(n->node));

		members += is_on;
		stores += is_on && n->has_engine && !n->is_away;
	}
	if (members < in->voters_wanted)
		return (struct sleep_need){candidates, .why = "too few other nodes can vote"};
	for (const struct balance_volume *v = c->volumes; v < c->volumes + c->n_volumes; v++) {
		if (v->pinned & candidates)
			return (struct sleep_need){v->pinned & candidates, .why = "a volume is pinned to it"};
		if (v->wanted > stores)
			return (struct sleep_need){candidates, .why = "too few other nodes can hold replicas"};
	}
	return (struct sleep_need){0};
}

struct sleep_need sleep_need(const struct sleep_input *in, node_set_t off, node_set_t candidates)
{
	struct sleep_need need = need_of_vms(&in->cluster, off, candidates);

	return need.why ? need : sleep_need_members(in, off, candidates);
}
