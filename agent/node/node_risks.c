/* SPDX-License-Identifier: Apache-2.0
 * Words what the failure of some nodes would do to the VMs and exports. */
#include "agent/node/evidence_internal.h"

#include <string.h>

bool node_disk_is_full(const struct node_peer_status *s)
{
	return s->info.disk_room && s->promised > s->info.disk_room && s->info.disk_free < NODE_ROOM_NONE;
}

/* ---- the forecast ---- */

void node_judge_fate(struct node *n, size_t vm, enum scheduler_fate fate, node_id_t target, struct promise *p)
{
	const char *name = n->vms[vm].spec.name, *kind = REHEARSAL_VM;
	const struct rehearsal *last = node_find_rehearsal(n, target, kind, name);
	char problem[REASON_BYTES_MAX];
	struct store_node node = {0};
	const char *network, *untried;

	CHECK(vm < n->n_vms);
	if (fate == SCHEDULER_ALL_GO_ON)
		return;
	(void)store_node(n->config.store, target, &node);
	network = fate == SCHEDULER_UNHEARD ? node_doubted_network(n, target, n->vm_networks[vm], problem) : NULL;
	untried = node_network_name(n, n->vm_networks[vm] & node_untried(n, target));
	if (fate == SCHEDULER_UNVERIFIED && untried)
		promise_limit(p, PROMISE_UNVERIFIED, kind, name, target,
			      "node %s could not try network %s of vm %s, because no other node has answered there",
			      node.name, untried, name);
	else if (fate == SCHEDULER_UNVERIFIED)
		promise_limit(p, PROMISE_UNVERIFIED, kind, name, target, "node %s has not rehearsed vm %s yet",
			      node.name, name);
	else if (fate == SCHEDULER_CANNOT_START && last)
		promise_limit(p, PROMISE_NO, kind, name, target, "node %s cannot start it: %s", node.name, last->cause);
	else if (network && problem[0])
		promise_limit(p, PROMISE_NO, kind, name, target, "on node %s, it would be cut off from network %s: %s",
			      node.name, network, problem);
	else
		promise_limit(p, PROMISE_NO, kind, name, target, "%s", scheduler_fate_text(fate));
}

/* The loss may be cached, and then be about VMs that have since been deleted. */
void node_judge_loss(struct node *n, const struct scheduler_loss *loss, struct promise *p)
{
	struct store_node target = {0};

	if (loss->vms > 0 && loss->first < n->n_vms)
		node_judge_fate(n, loss->first, loss->fate, loss->target, p);
	if (loss->overcommitted && store_node(n->config.store, loss->overcommitted, &target))
		promise_limit(p, PROMISE_NO, NULL, NULL, target.node, "its VMs overcommit the memory of node %s",
			      target.name);
	if (loss->unverified_on && loss->unverified < n->n_vms)
		node_judge_fate(n, loss->unverified, SCHEDULER_UNVERIFIED, loss->unverified_on, p);
}

/* ---- replicas ---- */

/* The nodes where the pool of @v is full or unusable. In @full_default, that is so for the default one. */
static node_set_t lacking_room(const struct node *n, const struct store_volume *v, node_set_t full_default)
{
	node_set_t nodes = 0;
	struct node_pool pool;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		if (!r->pool[0])
			nodes |= full_default & node_set_of(r->node);
		else if (!node_pool(n, r->node, r->pool, &pool) || !pool_is_usable(pool.report.state) ||
			 node_pool_is_full(&pool))
			nodes |= node_set_of(r->node);
	return nodes;
}

/* @hosts can run VMs. */
static struct vm_copies copies_of(const struct node *n, const struct store_vm *vm, node_set_t hosts, node_set_t full)
{
	size_t count;
	const struct store_volume *disks = node_guest_disks(n, vm, &count);
	struct vm_copies c = {.in_sync = vm->is_export ? NODE_SET_ALL : hosts | node_set_of(vm->owner),
			      .usable = NODE_SET_ALL};

	for (size_t i = 0; i < count; i++) {
		if (disks[i].is_claim)
			continue;
		c.in_sync &= node_confirmed_replicas(n, &disks[i]);
		c.usable &= ~lacking_room(n, &disks[i], full);
	}
	c.usable &= count > 0 ? c.in_sync : NODE_SET_ALL;
	return c;
}

/* Returns the copies of each VM, which stay valid as long as the view that explains. */
static const struct vm_copies *all_copies(struct node *n)
{
	node_set_t hosts = 0, full = 0;

	(void)node_view_to_explain(n);
	if (n->explaining.copies)
		return n->explaining.copies;
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++) {
		struct node_peer_status s;

		node_peer_status(n, row->node, &s);
		hosts |= s.info.runs_vms && !row->failing_gen ? node_set_of(row->node) : 0;
		full |= node_disk_is_full(&s) ? node_set_of(row->node) : 0;
	}
	n->explaining.copies = xcalloc(n->n_vms + 1, sizeof *n->explaining.copies);
	for (size_t i = 0; i < n->n_vms; i++)
		n->explaining.copies[i] = copies_of(n, &n->vms[i], hosts, full);
	return n->explaining.copies;
}

/* Returns why @vm stops if the nodes @failed fail, or NULL. */
static const char *risk_of(const struct store_vm *vm, const struct vm_copies *c, node_set_t failed)
{
	if (!(c->usable & ~failed) && failed & (c->usable ? c->usable : node_set_of(vm->owner)))
		return c->in_sync & ~failed ? "its other replicas are on full disks"
					    : "no other replica is known to be in sync";
	if (failed & node_set_of(vm->owner) && !vm->movable && !vm->is_export) /* L21 */
		return scheduler_fate_text(SCHEDULER_UNARMED);
	return NULL;
}

void node_judge_replicas(struct node *n, node_set_t failed, const struct store_vm *only, struct promise *p)
{
	const struct vm_copies *copies = all_copies(n);
	const struct store_vm *end = only ? only + 1 : n->vms + n->n_vms;

	for (const struct store_vm *vm = only ? only : n->vms; vm < end && p->answer != PROMISE_NO; vm++) {
		bool counts = vm->owner && vm->spec.run && !n->rules.vms[vm - n->vms].own.is_preemptible;
		const char *reason = counts ? risk_of(vm, &copies[vm - n->vms], failed) : NULL;

		if (reason)
			promise_limit(p, PROMISE_NO, vm->is_export ? "volume" : REHEARSAL_VM,
				      vm->spec.name + (vm->is_export ? strlen(STORE_EXPORT) : 0), 0, "%s", reason);
	}
}
