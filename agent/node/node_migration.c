/* SPDX-License-Identifier: Apache-2.0
 * The leader's part of a live migration: it admits, switches and aborts (L24, L28). */
#include "agent/node/links.h"
#include "agent/node/node_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SILENT_EIGHTHS 7 /* of a lease: the incoming QEMU is gone before a failover needs its node */

static const char *name_of(const struct node *n, node_id_t node)
{
	for (size_t i = 0; i < n->n_nodes; i++)
		if (n->nodes[i].node == node)
			return n->nodes[i].name;
	return "its target";
}

/* ---- reports ---- */

void node_migration_report(struct node *n, const struct peer_migration_report *report)
{
	struct consensus_view raft;

	consensus_view(n->config.consensus, &raft);
	if (raft.leader)
		node_send(n, raft.leader, &peer_migration_report_type, report);
}

static struct leader_migration *memory_of(struct node *n, const struct store_vm *row)
{
	struct leader_migration *m = &node_leader_vm(n, row)->migration;

	if (m->id != row->migration.id)
		*m = (struct leader_migration){.id = row->migration.id};
	return m;
}

void node_migration_receive(struct node *n, node_id_t from, const struct peer_migration_report *report)
{
	const struct store_vm *row = node_find_vm(n, report->vm);
	struct leader_migration *m;

	if (!n->leader.leading || !row || row->migration.id != report->id ||
	    (from != row->migration.source && from != row->migration.target))
		return;
	m = memory_of(n, row);
	*(from == row->migration.source ? &m->source : &m->target) =
		(struct migration_side){report->phase, report->percent, report->pause};
	if (report->phase == PEER_MIGRATION_FAILED && !m->failure[0])
		text_fit(m->failure, sizeof m->failure, report->reason);
	if (report->phase != PEER_MIGRATION_COPYING)
		n->next_plan = 0;
}

/* ---- decisions ---- */

static void propose(struct node *n, const struct store_vm *row, uint32_t state, usec_t pause, const char *reason)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "leader"};
	struct command_migration_update c = {.id = row->migration.id, .state = state, .pause = pause};
	struct buf entry = {0}, bodies = {0};

	memcpy(c.vm, row->spec.name, sizeof c.vm);
	text_fit(c.reason, sizeof c.reason, reason);
	if (state == MIGRATION_SWITCHED)
		head.bodies = node_takeovers(n, row, row->migration.target, true, "live migration", &bodies);
	head.bodies++;
	command_begin(&head, &entry);
	buf_append(&entry, bodies.data, bodies.len);
	message_encode(&command_migration_update_type, &c, &entry);
	buf_free(&bodies);
	node_leader_propose(n, row, &entry);
}

static bool is_silent(const struct node *n, node_id_t node, unsigned eighths)
{
	return n->env.now(n->env.ctx) - n->leader.holders[node].wait_from > n->config.timing->lease / 8 * eighths;
}

/* Why the pending migration of VM @i cannot succeed; "": it can. */
static void find_failure(struct node *n, const struct scheduler_view *view, size_t i, char ret[REASON_BYTES_MAX])
{
	const struct store_vm *row = &n->vms[i];
	const struct leader_migration *heard = memory_of(n, row);
	const struct scheduler_migration request = {
		.vm = i, .has_begun = true, .needs_replicas = heard->source.phase == PEER_MIGRATION_HANDED};
	bool is_copying = row->migration.state == MIGRATION_COPYING;
	node_id_t target = row->migration.target;
	const char *refusal = NULL;

	if (is_silent(n, target, is_copying ? SILENT_EIGHTHS : 4 * SILENT_EIGHTHS))
		refusal = "is unreachable";
	else if (n->leader_nodes[target].info_at && node_lease_is_fresh(n, target))
		refusal = scheduler_migration_refusal(view, &request, target);
	if (!row->spec.run || row->end_gen >= row->gen)
		(void)snprintf(ret, REASON_BYTES_MAX, "the VM is stopping");
	else if (heard->failure[0])
		memcpy(ret, heard->failure, REASON_BYTES_MAX);
	else if (is_copying && is_silent(n, row->owner, SILENT_EIGHTHS))
		(void)snprintf(ret, REASON_BYTES_MAX, "%s is unreachable", name_of(n, row->owner));
	else if (refusal)
		(void)snprintf(ret, REASON_BYTES_MAX, "%s %s", name_of(n, target), refusal);
	else
		ret[0] = '\0';
}

static void announced_cb(void *, int, const struct store_result *)
{
	/* The entry has served its purpose when it is sent. */
}

/* The two nodes would otherwise wait for a heartbeat to carry the commit of the current state. */
static void announce(struct node *n, struct leader_migration *heard)
{
	if (!heard->is_announced)
		heard->is_announced = consensus_barrier(n->config.consensus, announced_cb, NULL) == 0;
}

static void switched_step(struct node *n, const struct store_vm *row)
{
	struct leader_migration *heard = memory_of(n, row);

	if (heard->target.phase == PEER_MIGRATION_RESUMED)
		propose(n, row, MIGRATION_DONE, heard->target.pause, "");
	else
		announce(n, heard);
}

static bool is_target_ready(const struct node *n, const struct scheduler_view *view, size_t i)
{
	node_id_t target = n->vms[i].migration.target;

	return node_lease_is_fresh(n, target) && scheduler_has_disks(&view->vms[i], target);
}

/* Returns whether it is queued and has all that it needs. */
static bool pending_step(struct node *n, const struct scheduler_view *view, size_t i)
{
	const struct store_vm *row = &n->vms[i];
	struct leader_migration *heard = memory_of(n, row);
	char failure[REASON_BYTES_MAX];

	find_failure(n, view, i, failure);
	if (failure[0]) {
		propose(n, row, MIGRATION_FAILED, 0, failure);
		return false;
	}
	if (!is_target_ready(n, view, i))
		return false;
	if ((heard->source.phase == PEER_MIGRATION_HANDED || PLANTED(migrate_unhanded)) &&
	    heard->target.phase == PEER_MIGRATION_READY) {
		heard->is_announced = false;
		propose(n, row, MIGRATION_SWITCHED, heard->source.pause, "");
	} else if (row->migration.state == MIGRATION_COPYING) {
		announce(n, heard);
	}
	return row->migration.state == MIGRATION_QUEUED;
}

static uint64_t node_bit(node_id_t node)
{
	return 1ULL << (node - 1);
}

static bool goes_first(const struct store_vm *a, const struct store_vm *b)
{
	return a->spec.priority != b->spec.priority ? a->spec.priority > b->spec.priority
						    : a->migration.id < b->migration.id;
}

/* One bit for each node. Each sends one guest and receives one guest at a time. */
struct occupied {
	uint64_t sending, receiving;
};

/* A queued migration with an entry in flight may be copying already. */
static struct occupied find_occupied(const struct node *n)
{
	struct occupied ret = {0};

	for (size_t i = 0; i < n->n_vms; i++) {
		const struct store_migration *m = &n->vms[i].migration;

		if (!migration_is_active(m) || (m->state == MIGRATION_QUEUED && !n->leader_vms[i].busy))
			continue;
		ret.sending |= m->state == MIGRATION_SWITCHED ? 0 : node_bit(m->source);
		ret.receiving |= node_bit(m->target);
	}
	return ret;
}

void node_migrations_step(struct node *n, const struct scheduler_view *view)
{
	const struct occupied occupied = find_occupied(n);
	const struct store_vm *next = NULL;

	for (size_t i = 0; i < n->n_vms; i++) {
		const struct store_vm *row = &n->vms[i];

		if (!migration_is_active(&row->migration) || n->leader_vms[i].busy)
			continue;
		if (row->migration.state == MIGRATION_SWITCHED)
			switched_step(n, row);
		else if (pending_step(n, view, i) && !(occupied.sending & node_bit(row->migration.source)) &&
			 !(occupied.receiving & node_bit(row->migration.target)) && (!next || goes_first(row, next)))
			next = row;
	}
	if (next)
		propose(n, next, MIGRATION_COPYING, 0, "");
}

/* ---- queries ---- */

static void explain_all(const struct node *n, const struct scheduler_view *view, const struct scheduler_migration *m,
			char ret[ANSWER_BYTES_MAX])
{
	struct buf text = {0};

	for (size_t i = 0; i < view->n_nodes; i++)
		if (view->nodes[i].node != view->vms[m->vm].owner)
			buf_printf(&text, "%s%s %s", text.len ? "; " : "", name_of(n, view->nodes[i].node),
				   scheduler_migration_refusal(view, m, view->nodes[i].node));
	buf_append(&text, "", 1);
	text_fit(ret, ANSWER_BYTES_MAX, text.len > 1 ? (char *)text.data : "the cluster has no other node");
	buf_free(&text);
}

node_id_t node_migration_target(struct node *n, const struct store_vm *row, const struct node_migration_wish *wish,
				char ret_refusal[ANSWER_BYTES_MAX])
{
	const struct scheduler_migration m = {
		.vm = (size_t)(row - n->vms),
		.is_baseline = wish->is_baseline,
		.needs_replicas = wish->needs_replicas,
		.failed_on = row->migration.state == MIGRATION_FAILED ? row->migration.target : 0};
	const struct scheduler_view *view = node_view_to_explain(n);
	const char *refusal = wish->to ? scheduler_migration_refusal(view, &m, wish->to) : NULL;
	node_id_t to = wish->to ? wish->to : scheduler_migration_target(view, &m);

	if (to && (node_aside_nodes(n) & node_set_of(to)) && !scheduler_has_disks(&view->vms[m.vm], to))
		refusal = "is set aside, so its replicas are not resynced; see kedge node take-back";
	if (refusal)
		(void)snprintf(ret_refusal, ANSWER_BYTES_MAX, "%s %s", name_of(n, to), refusal);
	else if (to == 0)
		explain_all(n, view, &m, ret_refusal);
	return refusal ? 0 : to;
}

/* How much of the VM's disks the target has, in percent; 100 only when all are in sync. */
static uint32_t synced_percent(const struct node *n, const struct store_vm *row)
{
	uint64_t total = 0, missing = 0;
	bool is_in_sync = true;
	size_t count;
	const struct store_volume *disks = node_guest_disks(n, row, &count);

	for (size_t i = 0; i < count; i++) {
		const struct store_replica *r = store_volume_on(&disks[i], row->migration.target);
		struct engine_status source = {0}, target = {0};

		if (r && r->in_sync)
			continue;
		is_in_sync = false;
		(void)node_replica_status(n, &disks[i], disks[i].primary, &source);
		(void)node_replica_status(n, &disks[i], row->migration.target, &target);
		total += source.has;
		missing += r && target.incarnation && source.need < source.has ? source.need : source.has;
	}
	if (is_in_sync)
		return 100;
	return total ? (uint32_t)((total - missing) * 99 / total) : 0;
}

const char *node_migration_status(struct node *n, const struct store_vm *vm, uint32_t *ret_percent)
{
	static const char *const names[] = {[MIGRATION_COPYING] = "copying",
					    [MIGRATION_SWITCHED] = "switching",
					    [MIGRATION_DONE] = "done",
					    [MIGRATION_FAILED] = "failed"};
	const struct store_vm *row = node_find_vm(n, vm->spec.name); /* the caller's may be a copy */
	uint32_t state = vm->migration.state;

	*ret_percent = state == MIGRATION_SWITCHED || state == MIGRATION_DONE ? 100 : 0;
	if (state == MIGRATION_QUEUED) {
		uint32_t synced = synced_percent(n, vm);

		*ret_percent = synced % 100;
		return synced == 100 ? "queued" : "syncing";
	}
	if (state == MIGRATION_COPYING && row && row->migration.id == vm->migration.id)
		*ret_percent = memory_of(n, row)->source.percent;
	return state < ARRAY_LEN(names) ? names[state] : NULL;
}
