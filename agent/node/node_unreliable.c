/* SPDX-License-Identifier: Apache-2.0
 * As leader: records that a node is unreliable, and migrates its VMs away (L73, L74). No VM is restarted for this. */
#include "agent/node/node_internal.h"

#include <stdlib.h>
#include <string.h>

#define JUDGE_EVERY    USEC_PER_SEC
#define EVACUATE_EVERY USEC_PER_SEC
#define RETRY_AFTER    (60 * USEC_PER_SEC) /* a failed migration, plus four times its duration */
#define LINK_COOLDOWN  (1800 * USEC_PER_SEC)
#define COPY_TIME_MAX  (3600 * USEC_PER_SEC)

const struct store_unreliable *node_verdict(const struct node *n, node_id_t node, enum unreliable_cause cause)
{
	const struct store_unreliable *verdict = &n->standings[node].verdicts[cause];

	CHECK(node <= NODES_MAX && cause < UNRELIABLE_CAUSES);
	return verdict->term.until && store_term_holds(&verdict->term, n->env.wall(n->env.ctx)) ? verdict : NULL;
}

const struct store_unreliable *node_unreliable(const struct node *n, node_id_t node)
{
	const struct store_unreliable *verdict = NULL;

	for (enum unreliable_cause cause = 0; cause < UNRELIABLE_CAUSES && !verdict; cause++)
		verdict = node_verdict(n, node, cause);
	return verdict;
}

/* An entry is lost only with the leadership, and its cause is reported again. */
static void recorded_cb(void *, int, const struct store_result *)
{
}

static void begin_entry(const struct node *n, const char *actor, struct buf *ret)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .bodies = 1};

	text_fit(head.actor, sizeof head.actor, actor);
	command_begin(&head, ret);
}

void node_record_standing(struct node *n, const struct message_type *type, const void *command)
{
	struct buf entry = {0};

	if (!node_leads(n))
		return;
	begin_entry(n, "leader", &entry);
	message_encode(type, command, &entry);
	(void)consensus_propose(n->config.consensus, entry.data, entry.len, recorded_cb, NULL);
	buf_free(&entry);
}

void node_judge_unreliable(struct node *n, node_id_t node, enum unreliable_cause cause, usec_t duration,
			   const char *detail)
{
	const struct store_unreliable *held = node_verdict(n, node, cause);
	struct command_node_unreliable c = {.node = node, .cause = cause, .duration = duration};
	usec_t now = n->env.now(n->env.ctx), *next = &n->leader_nodes[node].next_verdict[cause];

	CHECK(!n->mirror.reads);
	if (now < *next || (duration ? held && held->term.until > n->env.wall(n->env.ctx) + duration / 2 : !held))
		return;
	*next = now + JUDGE_EVERY;
	text_fit(c.detail, sizeof c.detail, detail);
	node_record_standing(n, &command_node_unreliable_type, &c);
}

/* ---- evacuation ---- */

/* An administrator who moves a VM to such a node, perhaps to test a repair, is not overruled. */
static bool was_sent_there(const struct node *n, const struct store_vm *row)
{
	for (enum unreliable_cause cause = 0; cause < UNRELIABLE_CAUSES; cause++) {
		const struct store_unreliable *verdict = node_verdict(n, row->owner, cause);

		if (verdict && row->migration.started <= verdict->term.since)
			return false;
	}
	return row->migration.id == row->gen;
}

/* Losses that a guest's own traffic causes would follow it from node to node. */
static bool may_carry_the_fault(const struct node *n, const struct store_vm *row)
{
	return row->migration.id == row->gen && n->env.wall(n->env.ctx) - row->migration.ended < LINK_COOLDOWN &&
	       !node_verdict(n, row->owner, UNRELIABLE_OUTAGES) && !node_verdict(n, row->owner, UNRELIABLE_SET_ASIDE) &&
	       n->standings[row->migration.source].verdicts[UNRELIABLE_LINK].term.until > row->migration.started;
}

static bool has_just_failed(const struct store_migration *m, usec_t wall)
{
	return m->state == MIGRATION_FAILED && m->started <= m->ended && m->ended <= wall + RETRY_AFTER &&
	       wall < m->ended + RETRY_AFTER + 4 * (m->ended - m->started);
}

static bool is_candidate(struct node *n, const struct store_vm *row)
{
	const struct store_unreliable *verdict = node_unreliable(n, row->owner);
	const struct leader_vm *v = node_leader_vm(n, row);
	size_t n_detaching = 0;

	if (!verdict || was_sent_there(n, row) || may_carry_the_fault(n, row) || migration_is_active(&row->migration) ||
	    has_just_failed(&row->migration, n->env.wall(n->env.ctx)))
		return false;
	(void)node_detaching(n, row, &n_detaching);
	return n_detaching == 0 && v->told_by == row->owner && v->told_gen == row->gen &&
	       strcmp(v->told, "running") == 0;
}

static void begin_migration(struct node *n, const struct store_vm *row, node_id_t to)
{
	struct command_migration_begin c = {.gen = row->gen, .target = to, .time_limit = COPY_TIME_MAX};
	struct buf entry = {0};

	memcpy(c.vm, row->spec.name, sizeof c.vm);
	begin_entry(n, "unreliable-node", &entry);
	message_encode(&command_migration_begin_type, &c, &entry);
	node_leader_propose(n, row, &entry);
}

void node_evacuation_step(struct node *n, const struct scheduler_view *view)
{
	struct scheduler_migration *candidates;
	struct scheduler_move move;
	bool is_needed = false;
	size_t count = 0;

	for (size_t i = 0; i < view->n_nodes; i++)
		is_needed |= view->nodes[i].is_unreliable;
	if (!is_needed || view->now < n->next_evacuation || node_failover_is_near(n))
		return;
	n->next_evacuation = view->now + EVACUATE_EVERY;
	candidates = xcalloc(n->n_vms + 1, sizeof *candidates);
	for (size_t i = 0; i < n->n_vms; i++) {
		const struct store_migration *last = &n->vms[i].migration;

		if (is_candidate(n, &n->vms[i]) && !n->leader_vms[i].busy)
			candidates[count++] = (struct scheduler_migration){
				.vm = i,
				.is_baseline = n->rules.vms[i].cpu_level > 0,
				.needs_replicas = true,
				.failed_on = last->state == MIGRATION_FAILED ? last->target : 0};
	}
	if (scheduler_evacuate(view, candidates, count, &move))
		begin_migration(n, &n->vms[move.vm], move.to);
	free(candidates);
}
