/* SPDX-License-Identifier: Apache-2.0
 * As leader: records where VMs fail and where they then run, which shows whether a node or the VM is at fault (L66 to
 * L68). */
#include "agent/node/failures.h"

#include "agent/node/node_internal.h"

#include <string.h>

#define RUN_MIN (3 * USEC_PER_SEC)

/* If the node has ended it for a reason of its own, that one is reported. */
void node_vm_classify_end(struct node *n, const char *vm, uint64_t gen, enum failure_code code)
{
	struct instance *i = node_instance(n, vm);

	if (i && i->gen == gen && i->state != INSTANCE_ENDED && !i->reason[0])
		i->failure = code;
}

static bool is_recorded(struct node *n, const struct store_vm *row)
{
	const struct leader_vm *v = node_leader_vm(n, row);

	return v->failed && !v->is_outage && !row->is_export && !PLANTED(same_node);
}

bool node_fails_repeatedly(struct node *n, const struct store_vm *row)
{
	return node_leader_vm(n, row)->elsewhere ||
	       (is_recorded(n, row) && row->failures.once & node_set_of(row->owner));
}

void node_heard_running(struct node *n, const struct store_vm *row)
{
	struct leader_run *run = &node_leader_vm(n, row)->run;

	run->last = n->env.now(n->env.ctx);
	if (run->gen != row->gen)
		run->first = run->last;
	run->gen = row->gen;
}

static usec_t ran_for(struct node *n, const struct store_vm *row)
{
	const struct leader_run *run = &node_leader_vm(n, row)->run;

	return run->gen == row->gen ? run->last - run->first : 0;
}

void node_add_failure(struct node *n, const struct store_vm *row, struct command_head *head, struct buf *bodies)
{
	struct command_vm_failed c = {.is_repeated = node_fails_repeatedly(n, row), .ran_for = ran_for(n, row)};

	if (!is_recorded(n, row))
		return;
	if (c.ran_for >= STORE_STABLE) /* it is the failures that follow which must be outlasted */
		c.ran_for = 0;
	memcpy(c.vm, row->spec.name, sizeof c.vm);
	memcpy(c.reason, node_leader_vm(n, row)->why, sizeof c.reason);
	c.code = node_leader_vm(n, row)->failure ? node_leader_vm(n, row)->failure : FAILURE_OTHER;
	message_encode(&command_vm_failed_type, &c, bodies);
	head->bodies++;
}

/* Would command_vm_runs change anything? */
static bool is_evidence(struct node *n, const struct store_vm *row, node_set_t failing)
{
	usec_t time = ran_for(n, row);
	struct store_node owner;

	if (time < STORE_STABLE && time < RUN_MIN + 2 * row->failures.longest_run)
		return false;
	if (row->failures.repeatedly & ~failing || (row->failures.once && time >= STORE_STABLE))
		return true;
	return failing & node_set_of(row->owner) && store_node(n->config.store, row->owner, &owner) &&
	       row->gen > owner.failing_gen;
}

static void propose_runs(struct node *n, const struct store_vm *row)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "leader", .bodies = 1};
	struct command_vm_runs c = {.gen = row->gen, .is_stable = ran_for(n, row) >= STORE_STABLE};
	struct buf entry = {0};

	memcpy(c.vm, row->spec.name, sizeof c.vm);
	command_begin(&head, &entry);
	message_encode(&command_vm_runs_type, &c, &entry);
	node_leader_propose(n, row, &entry);
}

void node_failures_step(struct node *n)
{
	node_set_t failing = 0;

	for (size_t i = 0; i < n->n_nodes; i++)
		if (n->nodes[i].failing_gen)
			failing |= node_set_of(n->nodes[i].node);
	for (const struct store_vm *row = n->vms; row < n->vms + n->n_vms; row++)
		if (row->spec.run && !row->is_export && !node_leader_vm(n, row)->busy && is_evidence(n, row, failing)) {
			propose_runs(n, row);
			return;
		}
}
