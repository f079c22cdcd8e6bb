/* SPDX-License-Identifier: Apache-2.0
 * The timeouts of shutdowns, and the record of those that had to be forced. Without a timeout of its own, a guest is
 * judged by its progress: a database that is flushing keeps writing, whereas a boot menu that ignores ACPI does not. */
#include "agent/node/node_internal.h"

#include "agent/scheduler/stranded.h"
#include "proto/resource/resource.h"
#include "store/vms/shutdown.h"
#include "store/database/unreadable.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define IDLE_MAX     (180 * USEC_PER_SEC)
#define SHUTDOWN_MAX (1200 * USEC_PER_SEC) /* a host that powers off allows 23 minutes */

/* 0: neither the stop nor the VM has one. */
static usec_t own_timeout(const struct node *n, const char *vm)
{
	usec_t timeout = store_vm_shutdown(n->config.store, vm).timeout;
	struct buf stored = {0};
	struct unpack u = {0};
	struct vm_spec *spec;

	if (timeout)
		return timeout;
	spec = xcalloc(1, sizeof *spec);
	if (store_spec(n->config.store, "vm", vm, &stored))
		(void)store_unpack(&u, &stored);
	note_read(&vm_kind, u.root, spec);
	timeout = spec->shutdown_timeout;
	unpack_free(&u);
	buf_free(&stored);
	free(spec);
	return timeout;
}

/* The leader enforces a site's deadline, but a node on battery may lose its leader. */
static usec_t effective_timeout(const struct node *n, usec_t own)
{
	usec_t timeout = own ? own : SHUTDOWN_MAX;
	struct store_power site;

	store_power(n->config.store, &site);
	return store_power_holds_vms(&site) && site.duration < timeout ? site.duration : timeout;
}

usec_t node_shutdown_timeout(const struct node *n, const char *vm)
{
	return effective_timeout(n, own_timeout(n, vm));
}

usec_t node_shutdown_deadline(const struct node *n, const struct instance *i)
{
	usec_t own = own_timeout(n, i->vm), latest = i->first_press + effective_timeout(n, own);

	return !own && i->busy_at + IDLE_MAX < latest ? i->busy_at + IDLE_MAX : latest;
}

void node_volume_is_busy(struct node *n, const char *id)
{
	for (struct instance *i = n->instances; i < n->instances + n->n_instances; i++) {
		const struct store_vm *row = i->shutdown ? node_find_vm(n, i->vm) : NULL;
		size_t count = 0;
		const struct store_volume *disks = row ? node_guest_disks(n, row, &count) : NULL;

		for (size_t k = 0; k < count; k++)
			if (strcmp(disks[k].id, id) == 0)
				i->busy_at = n->env.now(n->env.ctx);
	}
}

usec_t node_longest_shutdown(const struct node *n)
{
	usec_t longest = 0;

	for (size_t i = 0; i < n->n_instances; i++) {
		usec_t timeout = node_shutdown_timeout(n, n->instances[i].vm);

		longest = timeout > longest ? timeout : longest;
	}
	return longest;
}

void node_vm_forced_off(struct node *n, const char *vm)
{
	struct instance *i = node_instance(n, vm);

	if (i && i->asked_to_end)
		i->was_forced = true;
}

bool node_vm_is_stranded(struct node *n, const char *vm)
{
	const struct store_vm *row = node_find_vm(n, vm);
	const struct scheduler_view *view;

	if (!row || !row->owner || !n->leader.leading || node_lease_is_fresh(n, row->owner))
		return false;
	view = node_view_to_explain(n);
	return scheduler_is_stranded(view, &view->vms[row - n->vms]);
}

static void add_record(const struct store_vm *row, struct command_vm_shutdown record, struct command_head *head,
		       struct buf *bodies)
{
	memcpy(record.vm, row->spec.name, sizeof record.vm);
	message_encode(&command_vm_shutdown_type, &record, bodies);
	head->bodies++;
}

void node_add_move(struct node *n, const struct store_vm *row, const struct command_move *move,
		   struct command_head *head, struct buf *bodies)
{
	bool was_forced = row->owner && move->confirmed && node_leader_vm(n, row)->was_forced;
	struct command_move c = *move;

	if (was_forced)
		(void)snprintf(c.reason, sizeof c.reason, "%.100s; the guest did not shut down, and was forced off",
			       move->reason);
	if (row->owner)
		node_add_interruption(n, row, head, bodies);
	if (move->failed)
		node_add_failure(n, row, head, bodies);
	message_encode(&command_move_type, &c, bodies);
	head->bodies++;
	if (was_forced)
		add_record(row, (struct command_vm_shutdown){.was_forced = true}, head, bodies);
}

static void propose(struct node *n, const struct store_vm *row, const struct command_head *head, struct buf *bodies)
{
	struct buf entry = {0};

	command_begin(head, &entry);
	buf_append(&entry, bodies->data, bodies->len);
	buf_free(bodies);
	node_leader_propose(n, row, &entry);
}

/* The first command checks the generation and records the reason; the second makes the stop an ACPI shutdown. */
void node_shut_down(struct node *n, const struct store_vm *row, const char *reason, usec_t timeout_max)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "leader", .bodies = 2};
	struct command_vm_end end = {.gen = row->gen};
	struct command_vm_restart restart = {.hard = false};
	struct buf bodies = {0};

	memcpy(end.vm, row->spec.name, sizeof end.vm);
	memcpy(end.reason, reason, sizeof end.reason);
	memcpy(restart.name, row->spec.name, sizeof restart.name);
	message_encode(&command_vm_end_type, &end, &bodies);
	message_encode(&command_vm_restart_type, &restart, &bodies);
	if (node_shutdown_timeout(n, row->spec.name) > timeout_max)
		add_record(row, (struct command_vm_shutdown){.timeout = timeout_max}, &head, &bodies);
	propose(n, row, &head, &bodies);
}

/* VMs leave an unhealthy volume engine one at a time, and preemption prefers those that are stopping anyway. */
static bool delays_failover(const struct scheduler_view *view, const struct scheduler_vm *vm)
{
	for (size_t i = 0; vm->run && i < view->n_nodes; i++)
		if (view->nodes[i].node == vm->owner && view->nodes[i].unsound)
			return true;
	for (size_t i = 0; vm->rules.is_preemptible && i < view->n_vms; i++) {
		const struct scheduler_vm *other = &view->vms[i];

		if (other->run && other->out == SCHEDULER_LAPSED && !other->busy &&
		    other->rules.project == vm->rules.project && other->priority > vm->priority)
			return true;
	}
	return false;
}

void node_hurry_step(struct node *n, const struct scheduler_view *view)
{
	for (size_t i = 0; i < view->n_vms; i++) {
		const struct scheduler_vm *vm = &view->vms[i];

		if (vm->owner && (vm->ending || !vm->run) && vm->out == SCHEDULER_IN && !n->leader_vms[i].busy &&
		    !n->vms[i].end_hard && delays_failover(view, vm) &&
		    node_shutdown_timeout(n, vm->name) > PREEMPT_WAIT) {
			struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "leader"};
			struct buf bodies = {0};

			add_record(&n->vms[i], (struct command_vm_shutdown){.timeout = PREEMPT_WAIT}, &head, &bodies);
			propose(n, &n->vms[i], &head, &bodies);
		}
	}
}
