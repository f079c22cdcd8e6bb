/* SPDX-License-Identifier: Apache-2.0
 * The node as leader: rounds and grants, what other nodes tell, and the moves of VMs. */
#include "agent/node/evidence_internal.h"
#include "agent/node/links_internal.h"
#include "agent/node/pools.h"
#include "agent/node/votes/votes_internal.h"

#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MEMBERS_EVERY (200 * USEC_PER_MS)

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

/* ---- becoming leader ---- */

struct term_ctx {
	struct node *node;
	uint64_t term;
};

static void barrier_done(void *ctx, int status, const struct store_result *result)
{
	struct term_ctx *t = ctx;
	struct consensus_view raft;

	(void)result;
	consensus_view(t->node->config.consensus, &raft);
	if (status == 0)
		lease_leader_barrier(&t->node->leader, &raft, t->term);
	free(t);
}

static void send_to_voters(struct node *n, const struct consensus_view *raft, const struct message_type *type,
			   const void *msg)
{
	for (size_t i = 0; i < raft->n_members; i++) {
		const struct consensus_member *m = &raft->members[i];

		if (type == &peer_lease_ping_type && consensus_spares_ping(n->config.consensus, &n->leader, m->node))
			continue;
		if (m->node != n->config.self && (m->role == CONSENSUS_VOTER || m->was_voter))
			node_send(n, m->node, type, msg);
	}
}

static void gained(struct node *n, const struct consensus_view *raft)
{
	struct peer_lease_age ages = {.term = raft->term};
	struct term_ctx *t = xcalloc(1, sizeof *t);

	for (size_t i = 0; i < n->n_vms; i++)
		n->leader_vms[i] = (struct leader_vm){0};
	for (size_t i = 0; i < n->n_vms; i++)
		memcpy(n->leader_vms[i].name, n->vms[i].spec.name, NAME_BYTES_MAX);
	node_volumes_gained(n);
	for (size_t i = 0; i <= NODES_MAX; i++) {
		n->leader_nodes[i].silent_since = 0;
		n->leader_nodes[i].reach = (struct node_reach){0};
		n->leader_nodes[i].info.wall = 0; /* clocks are compared afresh */
		n->leader_nodes[i].was_sound = n->leader_nodes[i].was_unsound = false;
	}
	*t = (struct term_ctx){n, raft->term};
	/* L5: libraft adds an entry of its own only over a tail, so one is asked for. */
	if (PLANTED(nobarrier) || PLANTED(libraft)) {
		lease_leader_barrier(&n->leader, raft, raft->term);
		free(t);
	} else if (consensus_barrier(n->config.consensus, barrier_done, t) != 0) {
		free(t);
		n->leader.leading = false; /* tried again in the next turn, as a new leader */
	}
	send_to_voters(n, raft, &peer_lease_ages_type, &ages); /* L9 */
}

/* ---- what other nodes tell ---- */

struct leader_vm *node_leader_vm(struct node *n, const struct store_vm *row)
{
	CHECK(row >= n->vms && row < n->vms + n->n_vms);
	return &n->leader_vms[row - n->vms];
}

/* The VMs were read anew: what is remembered about each goes to its new place. Both lists are in the order of names. */
void node_leader_refresh(struct node *n, struct leader_vm *old, size_t n_old)
{
	size_t o = 0;

	n->leader_vms = xcalloc(n->n_vms + 1, sizeof *n->leader_vms);
	for (size_t i = 0; i < n->n_vms; i++) {
		const char *name = n->vms[i].spec.name;

		while (o < n_old && strcmp(old[o].name, name) < 0)
			o++;
		if (o < n_old && strcmp(old[o].name, name) == 0)
			n->leader_vms[i] = old[o];
		memcpy(n->leader_vms[i].name, name, NAME_BYTES_MAX);
	}
	free(old);
}

/* Sender is the owner and the generation current; nothing in flight (section 2). L10: this alone permits a move without
 * waiting. */
static void receive_stopped(struct node *n, node_id_t from, const struct peer_stopped *m)
{
	const struct store_vm *row = node_find_vm(n, m->vm);
	struct leader_vm *v;

	if (!n->leader.leading || !row)
		return;
	if ((row->owner != from || row->gen != m->gen) && !PLANTED(nocas))
		return;
	/* A copy of the node's folder on another machine knows no process either: what the session before was granted
	 * must be over. */
	if (n->leader_nodes[from].before_at && now_of(n) < n->leader_nodes[from].before_at + n->config.timing->takeover)
		return;
	v = node_leader_vm(n, row);
	if (v->busy || node_leave_off(n, row, m))
		return;
	n->next_plan = 0;
	v->stopped_gen = PLANTED(nocas) ? row->gen : m->gen;
	v->failed = m->failed;
	v->was_forced = m->was_forced;
	memcpy(v->why, m->reason, sizeof v->why);
	v->failure = m->failure;
	v->elsewhere = m->elsewhere;
	v->is_outage = m->is_outage;
	v->end = node_read_end(n, from, m);
	if (v->not_before_gen != row->gen) {
		v->not_before_gen = row->gen;
		v->not_before = 0;
		if (m->failed && !m->is_outage)
			v->not_before = now_of(n) + scheduler_backoff(store_fails_next(row, n->env.wall(n->env.ctx)));
	}
}

/* Each report tells of all instances there. */
static void hear_states(struct node *n, node_id_t from, const struct message_bin *told)
{
	struct peer_vm_state s;
	size_t at = 0, used;

	for (size_t i = 0; i < n->n_vms; i++)
		if (n->leader_vms[i].told_by == from)
			n->leader_vms[i].told_by = 0;
	while (at < told->n && message_decode(&peer_vm_state_type, told->p + at, told->n - at, &s, &used) == 0) {
		const struct store_vm *row = node_find_vm(n, s.vm);

		at += used;
		if (!row || s.gen != row->gen) /* a former owner or the target of a migration has an instance too */
			continue;
		node_leader_vm(n, row)->told_by = from;
		node_leader_vm(n, row)->told_gen = s.gen;
		memcpy(node_leader_vm(n, row)->told, s.state, sizeof s.state);
		if (strcmp(s.state, "running") == 0)
			node_heard_running(n, row);
	}
}

static void receive_info(struct node *n, node_id_t from, struct peer_node_info *info)
{
	struct leader_node *l = &n->leader_nodes[from];

	node_links_receive(n, from, info->links);
	node_witness_limit(n, from, info);
	l->info = *info;
	l->info_at = now_of(n);
	l->ahead = (int64_t)(info->wall - n->env.wall(n->env.ctx));
	hear_states(n, from, &info->vms);
	node_evidence_heard(n, from, info->rehearsals);
	l->info.vms = l->info.links = l->info.rehearsals = (struct message_bin){0};
	buf_consume(&l->volumes, l->volumes.len);
	buf_append(&l->volumes, info->volumes.p, info->volumes.n);
	l->info.volumes = (struct message_bin){l->volumes.data, l->volumes.len};
	buf_consume(&l->waits, l->waits.len);
	buf_append(&l->waits, info->waits.p, info->waits.n);
	l->info.waits = (struct message_bin){l->waits.data, l->waits.len};
	buf_consume(&l->networks, l->networks.len);
	buf_append(&l->networks, info->networks.p, info->networks.n);
	l->info.networks = (struct message_bin){l->networks.data, l->networks.len};
	node_judge_doubts(n, from, info->doubts);
	l->info.doubts = (struct message_bin){l->doubts.data, l->doubts.len};
	buf_consume(&l->devices, l->devices.len);
	buf_append(&l->devices, info->devices.p, info->devices.n);
	l->info.devices = (struct message_bin){l->devices.data, l->devices.len};
	node_volumes_heard(n, from);
	node_rules_follow_cpu(n, from);
}

static void receive_req(struct node *n, node_id_t from, const struct peer_lease_req *req)
{
	struct leader_node *l = &n->leader_nodes[from];

	lease_leader_req(&n->leader, from, req);
	if (PLANTED(rebootfast) && l->session && l->session != req->session)
		for (size_t i = 0; i < n->n_vms; i++)
			if (n->vms[i].owner == from)
				node_leader_vm(n, &n->vms[i])->stopped_gen = n->vms[i].gen;
	if (l->session && l->session != req->session)
		l->before_at = l->asked_at;
	if (l->session != req->session) { /* what its agent said before is no word of this one */
		buf_consume(&l->volumes, l->volumes.len);
		l->info.volumes = (struct message_bin){0};
		node_volumes_heard(n, from);
	}
	l->session = req->session;
	l->asked_at = now_of(n);
}

bool node_leader_receive(struct node *n, node_id_t from, uint32_t id, const uint8_t *p, size_t len)
{
	struct consensus_view raft;
	union {
		struct peer_lease_req req;
		struct peer_lease_round pong;
		struct peer_lease_age age;
		struct peer_stopped stopped;
		struct peer_ask ask;
		struct peer_node_info info;
		struct peer_migration_report migration;
	} m;

	consensus_view(n->config.consensus, &raft);
	switch (id) {
	case PEER_LEASE_REQ:
		if (message_decode(&peer_lease_req_type, p, len, &m.req, NULL) == 0)
			receive_req(n, from, &m.req);
		return true;
	case PEER_LEASE_PONG:
		if (message_decode(&peer_lease_pong_type, p, len, &m.pong, NULL) == 0)
			lease_leader_pong(&n->leader, &raft, from, &m.pong);
		return true;
	case PEER_LEASE_AGE:
		if (message_decode(&peer_lease_age_type, p, len, &m.age, NULL) == 0)
			lease_leader_age(&n->leader, &raft, from, &m.age, n->config.self, now_of(n));
		return true;
	case PEER_STOPPED:
		n->next_plan = 0;
		if (message_decode(&peer_stopped_type, p, len, &m.stopped, NULL) == 0)
			receive_stopped(n, from, &m.stopped);
		return true;
	case PEER_ASK:
		n->next_plan = 0;
		if (message_decode(&peer_ask_type, p, len, &m.ask, NULL) == 0)
			node_movable_receive(n, from, &m.ask);
		return true;
	case PEER_MIGRATION_REPORT:
		if (message_decode(&peer_migration_report_type, p, len, &m.migration, NULL) == 0)
			node_migration_receive(n, from, &m.migration);
		return true;
	case PEER_NODE_INFO:
		n->next_plan = 0;
		if (message_decode(&peer_node_info_type, p, len, &m.info, NULL) == 0 &&
		    !votes_receive_notice(n, from, &m.info))
			receive_info(n, from, &m.info);
		return true;
	default:
		return false;
	}
}

/* ---- moves ---- */

struct move_ctx {
	struct node *node;
	uint64_t number;
	char vm[NAME_BYTES_MAX];
};

static void move_done(void *ctx, int status, const struct store_result *result)
{
	struct move_ctx *m = ctx;

	(void)status; /* whatever came of it: the next turn decides afresh from the applied state (L8) */
	(void)result;
	m->node->next_plan = 0;
	for (size_t i = 0; i < m->node->n_vms; i++)
		if (m->node->leader_vms[i].busy == m->number)
			m->node->leader_vms[i].busy = 0;
	free(m);
}

void node_leader_propose(struct node *n, const struct store_vm *row, struct buf *entry)
{
	struct leader_vm *v = node_leader_vm(n, row);
	struct move_ctx *m = xcalloc(1, sizeof *m);

	m->node = n;
	m->number = ++n->busy_count;
	v->busy = m->number;
	v->bound_for = 0;
	if (consensus_propose(n->config.consensus, entry->data, entry->len, move_done, m) != 0) {
		v->busy = 0; /* never queued, forwarded or repeated (L8) */
		free(m);
	}
	buf_free(entry);
}

static void submit(struct node *n, const struct store_vm *row, const struct scheduler_move *move)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "leader"};
	struct leader_vm *v = node_leader_vm(n, row);
	struct command_move c = {.to = move->to, .gen = row->gen, .failed = move->failed && !v->is_outage};
	struct buf entry = {0}, bodies = {0};

	memcpy(c.vm, row->spec.name, sizeof c.vm);
	memcpy(c.reason, move->failed && v->why[0] ? v->why : move->reason, sizeof c.reason);
	if (row->spec.run && node_holds_vms(n))
		text_fit(c.reason, sizeof c.reason, "site shutdown");
	c.confirmed = row->owner ? v->stopped_gen == row->gen : row->confirmed;
	if (move->to && PLANTED(splitmove))
		node_takeovers_alone(n, row, move->to, c.confirmed);
	else if (move->to)
		head.bodies = node_takeovers(n, row, move->to, c.confirmed, c.reason, &bodies);
	node_add_move(n, row, &c, &head, &bodies);
	command_begin(&head, &entry);
	buf_append(&entry, bodies.data, bodies.len);
	buf_free(&bodies);
	node_leader_propose(n, row, &entry);
	v->bound_for = move->to;
}

bool node_lease_is_fresh(const struct node *n, node_id_t node)
{
	const struct lease_holder *h = &n->leader.holders[node];
	usec_t now = now_of(n);

	return h->granted && now - h->wait_from < n->config.timing->fresh;
}

/* Is a lease about to end, so that each moment counts? All else that is to be decided on comes with a message or a
 * change of the state, which both make the plan due, or bears a short wait. */
static bool is_urgent(const struct node *n, const struct consensus_view *raft, const struct scheduler_view *view)
{
	for (size_t i = 0; i < view->n_nodes; i++)
		if (!view->nodes[i].is_up && !lease_leader_may_take(&n->leader, raft, view->nodes[i].node, now_of(n)))
			return true;
	return false;
}

static void moves_step(struct node *n, const struct consensus_view *raft)
{
	struct scheduler_move moves[MOVES_PER_STEP];
	struct scheduler_node *nodes;
	struct scheduler_vm *vms;
	struct scheduler_view view;
	size_t count;

	node_view(n, raft, &view, &nodes, &vms);
	count = scheduler_plan(&view, moves, MOVES_PER_STEP);
	if (count == 0)
		count = scheduler_plan_last_resort(&view, moves, MOVES_PER_STEP);
	for (size_t i = 0; i < count; i++) { /* L8: in the very turn of the decision */
		if (moves[i].is_preemption)
			node_shut_down(n, &n->vms[moves[i].vm], moves[i].reason, PREEMPT_WAIT);
		else
			submit(n, &n->vms[moves[i].vm], &moves[i]);
		if (n->rules.is_used) /* a migration must not switch over against this move */
			vms[moves[i].vm].bound_for = moves[i].to;
	}
	node_migrations_step(n, &view);
	node_unsound_step(n, &view, count > 0);
	node_carrier_step(n, &view, count > 0);
	node_hearing_step(n, &view, count > 0);
	if (count == 0) {
		node_hurry_step(n, &view);
		node_interruptions_step(n, raft, &view);
		node_evacuation_step(n, &view);
	}
	if (!node_holds_volumes(n))
		node_volumes_step(n, raft, &view);
	node_movable_plan(n, &view);
	node_suspects_step(n, &view);
	node_note_lapses(n, raft);
	node_failures_step(n);
	n->next_plan = now_of(n) + (count > 0 || is_urgent(n, raft, &view) ? PLAN_EVERY : PLAN_CALM);
	/* A plan visits every VM and volume, so a stream of changes shares one. A failover does not rest. */
	if (count == 0 && !is_urgent(n, raft, &view))
		n->plan_rests_until = now_of(n) + (n->n_vms + n->n_volumes) / PLAN_REST_ROWS * USEC_PER_MS;
	free(nodes);
	free(vms);
}

/* Returns the time for a grant to @node. A witness has no guests, and its line may be metered. */
static usec_t time_for(const struct node *n, node_id_t node)
{
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes && n->clock.is_agreed; row++)
		if (row->node == node && !store_node_is_witness(row))
			return n->env.wall(n->env.ctx);
	return 0;
}

static void grants_step(struct node *n, const struct consensus_view *raft)
{
	struct peer_lease_round ping;
	struct peer_lease_grant grant;
	node_id_t to;

	if (lease_leader_round(&n->leader, raft, n->config.self, now_of(n), &ping))
		send_to_voters(n, raft, &peer_lease_ping_type, &ping);
	while (lease_leader_grant(&n->leader, raft, n->config.self, &to, &grant)) {
		grant.wall = time_for(n, to);
		node_send(n, to, &peer_lease_grant_type, &grant);
		lease_leader_granted(&n->leader, to, &n->voter, now_of(n)); /* L7 */
	}
}

void node_leader_step(struct node *n, const struct consensus_view *raft)
{
	if (lease_leader_poll(&n->leader, raft, &n->voter, n->config.self, now_of(n)) == LEASE_GAINED)
		gained(n, raft);
	if (!n->leader.leading)
		return;
	grants_step(n, raft);
	if (!n->leader.barrier_done || store_awaits_level(n->config.store)) /* L5 */
		return;
	node_timing_settle(n, raft);
	if (now_of(n) >= n->next_plan && now_of(n) >= n->plan_rests_until &&
	    !(n->env.defers_plan && n->env.defers_plan(n->env.ctx)))
		moves_step(n, raft);
	node_links_step(n);
	node_drain_leader_step(n, raft);
	if (now_of(n) < n->next_members)
		return;
	n->next_members = now_of(n) + MEMBERS_EVERY;
	node_members_step(n, raft);
}
