/* SPDX-License-Identifier: Apache-2.0
 * What must hold: P1 and P2 at every step, agreement at every index, P4 to P6 when all is healed. */
#include "agent/node/node_internal.h"
#include "agent/node/placement.h"
#include "proto/resource/kinds/placement_policy.h"
#include "tests/sim/world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COPY_EVERY 500 /* looking at all rows takes time */

/* P1: a VM never executes on two nodes at once. */
void sim_check_step(struct world *w)
{
	sim_disks_check(w);
	sim_migrations_check(w);
	for (unsigned a = 1; a <= SIM_NODES; a++)
		for (size_t i = 0; i < SIM_PROCESSES; i++) {
			const struct process *p = &w->hosts[a].processes[i];

			if (!sim_executes(&w->hosts[a], p))
				continue;
			if (p->gen == GEN_PREPARED)
				sim_violate(w, "P2", "the prepared QEMU of %s executes on %u", p->vm, a);
			for (unsigned b = a + 1; b <= SIM_NODES; b++)
				for (size_t j = 0; j < SIM_PROCESSES; j++) {
					const struct process *q = &w->hosts[b].processes[j];

					if (sim_executes(&w->hosts[b], q) && strcmp(p->vm, q->vm) == 0)
						sim_violate(w, "P1", "%s executes on %u (gen %llu) and %u (gen %llu)",
							    p->vm, a, (unsigned long long)p->gen, b,
							    (unsigned long long)q->gen);
				}
		}
}

uint64_t *sim_resumed(struct world *w, const char *vm)
{
	CHECK(vm[2] >= '0' && vm[2] < '0' + SIM_VMS);
	return &w->resumed[vm[2] - '0'];
}

/* L20: the guest of a movable VM is guarded. Only a node with the newest state can tell that it is movable. */
void sim_check_guarded(struct world *w, unsigned node)
{
	const struct host *h = &w->hosts[node];
	const struct node *n = h->node;

	if (store_applied(h->store) > w->applied)
		w->applied = store_applied(h->store);
	if (store_applied(h->store) < w->applied || n->changes != store_changes(h->store))
		return;
	for (const struct store_vm *vm = n->vms; vm < n->vms + n->n_vms; vm++) {
		const struct instance *i =
			vm->owner == node && vm->movable ? node_instance(h->node, vm->spec.name) : NULL;
		const struct process *p = i && i->gen == vm->gen ? sim_process(&w->hosts[node], i->vm, i->gen) : NULL;

		if (p && sim_executes(h, p) && !atomic_load(&guard_slot(n->config.page, i->slot)->guarded))
			sim_violate(w, "L20", "%s is movable, but executes on %u without its guard", i->vm, node);
	}
}

/* L21: only a VM that has started on its owner may have to wait for that node. */
void sim_check_movable(struct world *w, unsigned node)
{
	const struct node *n = w->hosts[node].node;

	for (const struct store_vm *vm = n->vms; vm < n->vms + n->n_vms; vm++)
		if (vm->owner && !vm->movable && *sim_resumed(w, vm->spec.name) < vm->gen)
			sim_violate(w, "P6", "%s is not movable, but generation %llu has never started", vm->spec.name,
				    (unsigned long long)vm->gen);
}

/* A node reads only rows that were changed, and decides by what it has: that must be what the store has. */
void sim_check_copy(struct world *w, unsigned node)
{
	static struct store_volume volumes[VOLUMES_MAX];
	static struct store_vm vms[VMS_MAX];
	static unsigned turns;
	struct host *h = &w->hosts[node];
	const struct node *n = h->node;

	if (turns++ % COPY_EVERY != 0 || n->changes != store_changes(h->store))
		return;
	if (store_vms(h->store, vms, VMS_MAX) != n->n_vms || memcmp(vms, n->vms, n->n_vms * sizeof *vms) != 0)
		sim_violate(w, "copy", "node %u has other VMs than its store", node);
	if (store_volumes(h->store, volumes, VOLUMES_MAX) != n->n_volumes ||
	    memcmp(volumes, n->volumes, n->n_volumes * sizeof *volumes) != 0)
		sim_violate(w, "copy", "node %u has other volumes than its store", node);
}

/* The same state at the same index, on every node, whenever it was there. */
void sim_check_agreement(struct world *w, unsigned node)
{
	struct host *h = &w->hosts[node];
	uint64_t index = store_applied(h->store), hash;
	size_t slot = index % ARRAY_LEN(w->hashes);

	if (index == 0 || index == h->hashed)
		return;
	h->hashed = index;
	hash = store_hash(h->store);
	if (w->hashes[slot].index == index && w->hashes[slot].hash != hash)
		sim_violate(w, "agreement", "node %u has another state at index %llu", node, (unsigned long long)index);
	w->hashes[slot].index = index;
	w->hashes[slot].hash = hash;
}

static unsigned count_running(struct world *w, const char *vm)
{
	unsigned n = 0;

	for (unsigned a = 1; a <= SIM_NODES; a++)
		for (size_t i = 0; i < SIM_PROCESSES; i++)
			n += sim_executes(&w->hosts[a], &w->hosts[a].processes[i]) &&
			     strcmp(w->hosts[a].processes[i].vm, vm) == 0;
	return n;
}

/* A node that does not know that it votes elects nobody, and the others may need it. */
static void check_votes(struct world *w, unsigned node)
{
	unsigned voters = 0, wanted = SIM_NODES > 3 ? node_policy(w->hosts[node].node)->voters : SIM_NODES;
	struct consensus_view raft;

	if (w->witness && w->dead && !w->hosts[w->dead].up && !w->is_wan) /* M29; a pending boot can revive it */
		wanted = 1;
	consensus_view(w->hosts[node].consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++)
		voters += raft.members[i].role == CONSENSUS_VOTER;
	if (voters != wanted)
		sim_violate(w, "P6", "node %u counts %u voters after healing, not %u", node, voters, wanted);
}

static void check_none_is_prepared(struct world *w, const struct host *h)
{
	for (const struct process *p = h->processes; p < h->processes + SIM_PROCESSES; p++)
		if (p->exists && p->gen == GEN_PREPARED)
			sim_violate(w, "L63", "node %u keeps a prepared QEMU of %s after healing", h->id, p->vm);
}

/* The leader's words. */
static const char *explain(struct world *w, const struct store_vm *vm)
{
	static char text[REASON_BYTES_MAX + 16];
	char state[16], reason[REASON_BYTES_MAX];

	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (w->hosts[n].agent_up && node_leads(w->hosts[n].node)) {
			node_vm_status(w->hosts[n].node, vm, state, reason);
			(void)snprintf(text, sizeof text, "%s %s", state, reason);
			return text;
		}
	return "there is no leader";
}

/* P6: everything that should run does, exactly once; what should not, does not. */
void sim_check_end(struct world *w)
{
	static struct store_vm vms[VMS_MAX];
	struct store *s = sim_alive(w)->store;
	size_t n;

	for (unsigned a = 1; a <= SIM_NODES; a++) {
		if (a == w->dead)
			continue;
		if (!w->hosts[a].agent_up) {
			sim_violate(w, "P6", "node %u takes no part after healing", a);
			return;
		}
		check_votes(w, a);
		check_none_is_prepared(w, &w->hosts[a]);
		if (a == w->witness)
			sim_witness_check_end(w);
		else if (store_applied(w->hosts[a].store) != store_applied(s) ||
			 store_hash(w->hosts[a].store) != store_hash(s))
			sim_violate(w, "agreement",
				    "two nodes, one of them %u, end at different states: applied %llu and %llu", a,
				    (unsigned long long)store_applied(s),
				    (unsigned long long)store_applied(w->hosts[a].store));
	}
	n = store_vms(s, vms, VMS_MAX);
	for (size_t i = 0; i < n; i++) {
		unsigned running = count_running(w, vms[i].spec.name);

		if (vms[i].spec.run && running == 0 && !sim_disks_allow(w, s, &vms[i]))
			continue;
		if (vms[i].spec.run && !sim_broken_allows(w, s, &vms[i]))
			continue;
		if (running != (vms[i].spec.run ? 1 : 0))
			sim_violate(w, "P6", "%s runs %u times after healing (owner %u, generation %llu): %s",
				    vms[i].spec.name, running, vms[i].owner, (unsigned long long)vms[i].gen,
				    explain(w, &vms[i]));
		sim_disks_check_end(w, &vms[i]);
	}
	sim_clients_check(w);
}
