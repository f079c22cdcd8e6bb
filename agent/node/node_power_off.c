/* SPDX-License-Identifier: Apache-2.0
 * on-shutdown: stop. The owner adds the cause to STOPPED (L16), and the leader stops the VM instead of restarting it.
 */
#include "agent/node/node_internal.h"

#include "store/vms/failures.h"
#include "store/history/interruptions.h"

#include <string.h>

#define CAUSE_WAIT (3 * USEC_PER_SEC) /* libvirt's event races with the exit of the process */

void node_vm_powered_off(struct node *n, const char *vm)
{
	struct instance *i = node_instance(n, vm);

	if (!i || !i->resumed)
		return;
	i->stays_off = true;
	i->next_stopped = 0;
}

void node_vm_await_cause(struct node *n, const char *vm)
{
	struct instance *i = node_instance(n, vm);

	if (i && i->state == INSTANCE_ENDED && i->resumed && !i->stays_off && !i->asked_to_end && !i->killed)
		i->next_stopped = n->env.now(n->env.ctx) + CAUSE_WAIT;
}

/* A program that fails is an incident even if it stays stopped. A record without a length would be dropped. */
static void add_failure(const struct peer_stopped *m, usec_t wall, struct buf *entry)
{
	struct command_vm_observed c = {.gen = m->gen,
					.type = OBSERVED_DOWN,
					.cause = CAUSE_EXIT,
					.at = time_between(time_between(m->ended_wall, m->wall) + USEC_PER_MS, wall)};

	memcpy(c.vm, m->vm, sizeof c.vm);
	memcpy(c.detail, m->reason, sizeof c.detail);
	message_encode(&command_vm_observed_type, &c, entry);
}

/* One entry: the MOVE (L10) applies only at the generation that powered off, and the stop only with it. */
bool node_leave_off(struct node *n, const struct store_vm *row, const struct peer_stopped *m)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "its guest", .bodies = 2};
	struct command_move move = {.gen = m->gen, .confirmed = true, .reason = "the guest powered off"};
	struct command_vm_want want = {0};
	bool is_program = m->failure == FAILURE_PROGRAM;
	bool has_failed = is_program && strcmp(m->reason, REASON_COMPLETED) != 0;
	struct buf entry = {0};

	if (!m->stays_off || !row->spec.run || row->end_gen >= row->gen)
		return false;
	if (!n->leader.barrier_done) /* L5; the owner repeats the message */
		return true;
	if (is_program)
		text_fit(move.reason, sizeof move.reason, m->reason);
	memcpy(move.vm, row->spec.name, sizeof move.vm);
	memcpy(want.name, row->spec.name, sizeof want.name);
	head.bodies += has_failed;
	command_begin(&head, &entry);
	if (has_failed)
		add_failure(m, head.wall, &entry);
	message_encode(&command_move_type, &move, &entry);
	message_encode(&command_vm_want_type, &want, &entry);
	node_leader_propose(n, row, &entry);
	return true;
}
