/* SPDX-License-Identifier: Apache-2.0
 * Nodes that hold their leases but cannot run VMs, and a VM that no node can run (L64 to L68). */
#include "tests/sim/world.h"

#include <stdio.h>
#include <string.h>

#define BAD_VM      "vm1"
#define LOOK_EVERY  USEC_PER_SEC
#define KILL_WITHIN (20 * USEC_PER_SEC) /* longer than an agent hangs */
#define SETTLE_STEP (20 * USEC_PER_SEC)
#define SETTLE_MAX  150

static bool has_defects(const struct world *w)
{
	return w->seed >= SIM_BROKEN_SEEDS && !w->departs && !w->outages && !w->is_sick && !w->claims && !w->sequences;
}

static bool has_bad_vm(const struct world *w)
{
	return has_defects(w) && w->seed % 7 == 6;
}

bool sim_has_bad_workload(const struct world *w)
{
	return has_defects(w) && w->seed % 6 == 5; /* half of the seeds with SIM_GUEST_CRASHES */
}

/* One node or two are broken, or else one VM is. */
enum sim_defect sim_defect(const struct world *w, unsigned node, const char *vm)
{
	bool is_broken = has_bad_vm(w) ? strcmp(vm, BAD_VM) == 0 : (w->seed % 7 + 1) >> (node - 1) & 1;

	return has_defects(w) && is_broken ? (enum sim_defect)(SIM_START_FAILS + w->seed % 3) : SIM_WORKS;
}

/* P6 needs a replica in sync. A stale one must get there by itself, but a kept one waits for an administrator (V36). */
static bool can_use(const struct store_replica *r)
{
	return r && !store_replica_is_kept(r);
}

bool sim_broken_allows(const struct world *w, struct store *s, const struct store_vm *vm)
{
	char name[NAME_BYTES_MAX + 2];
	struct store_volume v;

	(void)snprintf(name, sizeof name, "%s.d", vm->spec.name);
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (sim_defect(w, n, vm->spec.name) == SIM_WORKS &&
		    (!store_volume(s, name, &v) || can_use(store_volume_on(&v, n))))
			return true;
	return !has_defects(w);
}

static void look_at(struct world *w, struct host *h, struct process *p)
{
	const struct store_vm *row = h->agent_up && !h->hung ? node_find_vm(h->node, p->vm) : NULL;

	if (sim_executes(h, p) && sim_defect(w, h->id, p->vm) == SIM_GUEST_CRASHES)
		sim_process_end(w, h->id, p, "crashed");
	if (!p->hangs || p->orphan || !row || row->gen <= p->gen)
		return;
	if (!p->outdated_at)
		p->outdated_at = w->now;
	if (w->now > p->outdated_at + KILL_WITHIN)
		sim_violate(w, "L64", "node %u still creates a QEMU for a past generation of %s", h->id, p->vm);
}

static void look_event(struct world *w, struct event *)
{
	for (struct host *h = w->hosts + 1; h <= w->hosts + SIM_NODES; h++)
		for (struct process *p = h->processes; p < h->processes + SIM_PROCESSES; p++)
			if (p->exists)
				look_at(w, h, p);
	sim_after(w, LOOK_EVERY, look_event, OWNER_WORLD, 0);
}

void sim_broken_start(struct world *w)
{
	if (!has_defects(w))
		return;
	w->faults.guest_end = w->faults.start_fails = 0; /* so that a healthy node never deserves blame */
	look_event(w, NULL);
}

static bool is_settled(struct world *w)
{
	const struct host *h = sim_alive(w);
	size_t n;
	const struct store_vm *vms = node_vms(h->node, &n);

	for (const struct store_vm *vm = vms; vm < vms + n; vm++)
		if (vm->spec.run && sim_broken_allows(w, h->store, vm) &&
		    (!vm->owner || sim_defect(w, vm->owner, vm->spec.name) != SIM_WORKS))
			return false;
	return true;
}

static void check_blame(struct world *w, const struct host *h, unsigned node)
{
	struct store_node row = {0};
	size_t n;
	const struct store_vm *vms = node_vms(h->node, &n);

	(void)store_node(h->store, node, &row);
	if (row.failing_gen && (sim_defect(w, node, "") == SIM_WORKS || sim_has_bad_workload(w)))
		sim_violate(w, "L67", "the healthy node %u counts as failing", node);
	for (const struct store_vm *vm = vms; vm < vms + n && !row.failing_gen; vm++)
		if (vm->spec.run && vm->failures.repeatedly & node_set_of(node) && sim_broken_allows(w, h->store, vm))
			sim_violate(w, "L67", "%s has left node %u, which does not count as failing", vm->spec.name,
				    node);
}

void sim_broken_run(struct world *w)
{
	if (!has_defects(w))
		return;
	for (unsigned i = 0; i < SETTLE_MAX && !w->violation && !is_settled(w); i++)
		sim_run(w, w->now + SETTLE_STEP);
	if (!w->violation && !is_settled(w))
		sim_violate(w, "P6", "a VM stays on a broken node, although another could run it");
	sim_run(w, w->now + SETTLE_STEP);
	for (unsigned node = 1; node <= SIM_NODES && !w->violation; node++)
		check_blame(w, sim_alive(w), node);
}
