/* SPDX-License-Identifier: Apache-2.0
 * The leader's decisions during a rolling reboot: what stands against it, and when the next step may begin. */
#include "agent/node/departure.h"
#include "agent/node/risk.h"
#include "agent/power/internal.h"
#include "store/vms/patching.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define PATIENCE    (60 * USEC_PER_SEC) /* a problem that lasts so long ends the reboot */
#define PERMIT_TIME (5 * USEC_PER_SEC)

/* ---- problems ---- */

static void add_problem(struct power_problems *l, const char *fmt, ...) KEDGE_PRINTF(2, 3);

static void add_problem(struct power_problems *l, const char *fmt, ...)
{
	char all[3 * REASON_BYTES_MAX], text[REASON_BYTES_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(all, sizeof all, fmt, ap);
	va_end(ap);
	text_fit(text, sizeof text, all);
	for (size_t i = 0; i < l->n && i < POWER_PROBLEMS_MAX; i++)
		if (strcmp(l->texts[i], text) == 0)
			return;
	if (l->n < POWER_PROBLEMS_MAX)
		memcpy(l->texts[l->n], text, sizeof text);
	l->n++;
}

static const char *absence(const struct power_problems *l)
{
	return l->stays_off ? "is off" : "reboots";
}

static void check_node(const struct power_node *n, struct power_problems *l)
{
	if (n->is_witness)
		add_problem(l, "%s is a witness; %s", n->name,
			    l->stays_off ? "use systemctl poweroff on it" : "reboot it with systemctl reboot");
	else if (n->is_off)
		add_problem(l, "node %s is asleep (kedge node wake)", n->name);
	else if (!n->is_up)
		add_problem(l, "node %s is not up", n->name);
	else if (!n->can_power)
		add_problem(l, "node %s cannot %s: kedge-power.socket of the kedge package is not running there",
			    n->name, l->stays_off ? "power itself off" : "reboot itself");
}

static void check_quorum(struct power *p, const struct power_view *view, node_id_t node, struct power_problems *l)
{
	struct consensus_view raft;
	struct promise links = {0};
	size_t voters = 0, left = 0;

	consensus_view(p->config.consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++) {
		node_id_t member = raft.members[i].node;

		if (raft.members[i].role != CONSENSUS_VOTER)
			continue;
		voters++;
		left += member != node && view->nodes[member].is_up;
	}
	node_judge_quorum(p->config.node, node_set_of(node), NULL, &links);
	if (left <= voters / 2)
		add_problem(l, "the cluster has no quorum while %s %s", view->nodes[node].name, absence(l));
	else if (links.answer == PROMISE_NO && links.cause[0])
		add_problem(l, "while %s %s, %s", view->nodes[node].name, absence(l), links.cause);
}

static void check_others(struct power *p, const struct power_view *view, node_id_t node, struct power_problems *l)
{
	for (node_id_t i = 1; i <= NODES_MAX; i++)
		if (i != node && view->nodes[i].exists && !view->nodes[i].is_up && !view->nodes[i].is_off)
			add_problem(l, "node %s is not up", view->nodes[i].name);
	if (p->config.would_stay_locked(p->config.ctx, node))
		add_problem(l, "node %s would stay locked (kedge encryption status)", view->nodes[node].name);
}

struct blockers {
	struct power *power;
	struct power_problems *problems;
	const char *node;
	bool is_named[VMS_MAX]; /* in the order of node_vms() */
};

static void blocker_cb(void *ctx, const char *vm, const char *reason)
{
	struct blockers *b = ctx;
	size_t n;

	b->is_named[node_find_vm(b->power->config.node, vm) - node_vms(b->power->config.node, &n)] = true;
	add_problem(b->problems, "vm %s would be down while %s %s: %s", vm, b->node, absence(b->problems), reason);
}

static void check_guests(struct power *p, const struct power_view *view, node_id_t node, struct power_problems *l)
{
	struct blockers b = {.power = p, .problems = l, .node = view->nodes[node].name};

	node_drain_blockers(p->config.node, node, blocker_cb, &b);
	for (size_t i = 0; i < view->n_vms; i++) {
		const struct store_vm *vm = &view->vms[i];
		char reason[ANSWER_BYTES_MAX];

		if (vm->owner != node || !vm->spec.run || b.is_named[i])
			continue;
		if (vm->is_export)
			add_problem(l, "the export of volume %s would be down while %s %s",
				    vm->spec.name + strlen(STORE_EXPORT), b.node, absence(l));
		else if (!p->config.can_migrate(p->config.ctx, vm, reason))
			add_problem(l, "vm %s would be restarted: %s", vm->spec.name, reason);
	}
}

/* After a quick reboot, the row calls a replica good until its node has reported the new incarnation. */
static bool is_in_sync(struct power *p, const struct store_volume *v, const struct store_replica *r)
{
	struct engine_status s;

	return store_replica_is_good(r) && node_replica_status(p->config.node, v, r->node, &s) &&
	       s.incarnation == r->incarnation;
}

/* Replicas on nodes that are not up are left to check_others(). */
static void check_volumes(struct power *p, const struct power_view *view, struct power_problems *l)
{
	size_t n;
	const struct store_volume *v = node_volumes(p->config.node, &n);

	for (const struct store_volume *end = v + n; v < end && l->n < POWER_PROBLEMS_MAX; v++) {
		if (v->deleting || !view->nodes[v->primary].is_up)
			continue;
		if (v->filling)
			add_problem(l, "volume %s is %s", v->name,
				    store_volume_is_restoring(v) ? "being restored" : "initializing from its image");
		for (const struct store_replica *r = v->members; r < v->members + v->n_members && !v->filling; r++)
			if (!r->leaving && !store_replica_is_kept(r) && view->nodes[r->node].is_up &&
			    !is_in_sync(p, v, r))
				add_problem(l, "volume %s is not in sync on %s", v->name, view->nodes[r->node].name);
	}
}

/* A person's reboot does not wait for a patch plan, so it names what it would cut short. */
static void check_patches(struct power *p, const struct power_view *view, uint64_t nodes, struct power_problems *l)
{
	char reason[ANSWER_BYTES_MAX];

	for (const struct store_vm *vm = view->vms; vm < view->vms + view->n_vms; vm++)
		if (vm->owner && (nodes & power_node_bit(vm->owner)) &&
		    store_is_being_patched(p->config.store, vm->spec.name) &&
		    !p->config.can_migrate(p->config.ctx, vm, reason))
			add_problem(l, "vm %s is being patched (kedge patch-plan ls)", vm->spec.name);
}

void power_reboot_check(struct power *p, uint64_t nodes, struct power_problems *ret)
{
	struct power_view view;

	power_view(p, &view);
	for (node_id_t i = 1; i <= NODES_MAX; i++)
		if (nodes & power_node_bit(i))
			check_node(&view.nodes[i], ret);
	ret->is_fatal = ret->n > 0;
	if (ret->is_fatal)
		return;
	for (node_id_t i = 1; i <= NODES_MAX; i++)
		if (nodes & power_node_bit(i)) {
			check_quorum(p, &view, i, ret);
			check_others(p, &view, i, ret);
			check_guests(p, &view, i, ret);
		}
	check_patches(p, &view, nodes, ret);
	check_volumes(p, &view, ret);
}

/* ---- steps ---- */

/* The leader goes last, so that leadership changes once. False: no node is left. */
static bool take_next(const struct power *p, const struct power_view *view, struct store_power *r)
{
	node_id_t next = 0;

	for (node_id_t i = 1; i <= NODES_MAX; i++) {
		if (!view->nodes[i].exists)
			r->pending &= ~power_node_bit(i);
		if ((r->pending & power_node_bit(i)) && (next == 0 || next == p->config.self))
			next = i;
	}
	if (next == 0)
		return false;
	r->state = POWER_CHECKING;
	r->node = next;
	r->pending &= ~power_node_bit(next);
	r->due = view->wall + r->duration;
	memset(r->boots, 0, sizeof r->boots);
	return true;
}

void power_reboot_begin(struct power *p, uint64_t nodes, usec_t duration, bool force, struct power_change *c)
{
	struct power_view view;

	power_view(p, &view);
	c->record = (struct store_power){.revision = c->record.revision,
					 .is_reboot = true,
					 .force = force,
					 .pending = nodes,
					 .began = view.wall,
					 .duration = duration};
	CHECK(take_next(p, &view, &c->record));
}

/* A guest that has ended and found no other node keeps its owner. */
static void check_drained(struct power *p, const struct power_view *view, const struct store_power *r,
			  struct power_problems *problems, struct power_problems *waits)
{
	char state[16], reason[ANSWER_BYTES_MAX];

	if (!view->nodes[r->node].is_draining)
		add_problem(waits, "the drain has not begun");
	else if (node_departure(p->config.node, r->node).state == DEPARTURE_PENDING)
		add_problem(waits, "the quorum still depends on it");
	for (size_t i = 0; i < view->n_vms; i++) {
		const struct store_vm *vm = &view->vms[i];
		const struct store_migration *m = &vm->migration;

		if (migration_is_active(m) && m->source == r->node) {
			add_problem(waits, "vm %s is migrating", vm->spec.name);
			continue;
		}
		if (vm->owner != r->node || vm->is_export)
			continue;
		node_vm_status(p->config.node, vm, state, reason);
		if (strcmp(state, "waiting") == 0)
			continue;
		if (r->force || strcmp(state, "running") != 0)
			add_problem(waits, "vm %s is still there", vm->spec.name);
		else if (!p->config.can_migrate(p->config.ctx, vm, reason))
			add_problem(problems, "vm %s cannot migrate: %s", vm->spec.name, reason);
		else
			add_problem(problems, "vm %s has not migrated%s%s", vm->spec.name,
				    m->state == MIGRATION_FAILED ? ": " : " yet",
				    m->state == MIGRATION_FAILED ? m->reason : "");
	}
}

void power_update_proceed(struct power *p, uint64_t revision, bool needs_reboot)
{
	p->finished = revision;
	p->needs_reboot = needs_reboot;
}

void power_update_permit(struct power *p, uint64_t revision, const char *wait)
{
	p->permit.revision = revision;
	p->permit.until = clock_boottime() + PERMIT_TIME;
	text_fit(p->permit.wait, sizeof p->permit.wait, wait ? wait : "");
}

/* O6. Neither the deadline nor the patience runs meanwhile. */
static bool awaits_permit(struct power *p, const struct store_power *r, usec_t now)
{
	bool is_recent = p->permit.revision == r->revision && now < p->permit.until;

	if (!r->is_update || r->state != POWER_CHECKING || (is_recent && !p->permit.wait[0]))
		return false;
	text_fit(p->waiting, sizeof p->waiting, is_recent ? p->permit.wait : "");
	p->timed_from = now;
	p->progress = (struct power_progress){0};
	p->problem_since = 0;
	return true;
}

/* O2: an update runs unattended, so even a forced one takes no node down while another is missing. */
static void check_departure(struct power *p, const struct power_view *view, const struct store_power *r,
			    struct power_problems *l)
{
	if (!r->force)
		check_quorum(p, view, r->node, l);
	if (!r->force || r->is_update)
		check_others(p, view, r->node, l);
	if (!r->force && r->state == POWER_CHECKING)
		check_guests(p, view, r->node, l);
}

static void check_absence(const struct power_node *n, const struct store_power *r, struct power_problems *waits)
{
	if (n->is_up ? n->boot == r->boots[r->node] : r->stays_off && !n->is_down)
		add_problem(waits, "it has not gone down");
	else if (!n->is_up && !r->stays_off)
		add_problem(waits, "it is not back");
}

/* @problems end the reboot if they last; @waits only at the deadline. */
static void examine(struct power *p, const struct power_view *view, const struct store_power *r,
		    struct power_problems *problems, struct power_problems *waits)
{
	const struct power_node *n = &view->nodes[r->node];
	bool is_back = r->state == POWER_SYNCING || r->state == POWER_CONFIRMING;

	if ((r->state == POWER_INSTALLING || r->state == POWER_CONFIRMING) && p->finished != r->revision) {
		add_problem(waits, n->is_up ? "kedge-update has not finished" : "it is not up");
		return;
	}
	if (r->state == POWER_REBOOTING) {
		check_absence(n, r, waits);
		return;
	}
	check_node(n, problems);
	if (!is_back)
		check_departure(p, view, r, problems);
	if (r->state == POWER_DRAINING)
		check_drained(p, view, r, problems, waits);
	if (is_back && !n->is_ready)
		add_problem(waits, "its hypervisor or volume engine is not ready");
	check_volumes(p, view, waits);
}

static bool lacks_a_node(const struct power_view *view)
{
	for (node_id_t i = 1; i <= NODES_MAX; i++)
		if (view->nodes[i].exists && !view->nodes[i].is_up && view->nodes[i].is_down && !view->nodes[i].is_off)
			return true;
	return false;
}

static const char *name_of(const struct store_power *r)
{
	return r->is_update ? "update" : r->stays_off ? "shutdown" : "reboot";
}

static const char *purpose_of(const struct store_power *r)
{
	return r->is_update ? "an update" : r->stays_off ? "a shutdown" : "a reboot";
}

static void begin_drain(const struct power_view *view, struct power_change *c)
{
	struct store_power *r = &c->record;

	r->state = POWER_DRAINING;
	r->boots[r->node] = view->nodes[r->node].boot;
	if (r->is_update) /* the other nodes have counted the wait for the permit */
		r->due = view->wall + r->duration;
	power_event(c, view->nodes[r->node].name, "draining for %s", purpose_of(r));
}

static void advance_shutdown(const struct power_node *n, struct power_change *c)
{
	if (c->record.state == POWER_DRAINING) {
		c->record.state = POWER_REBOOTING;
		power_event(c, n->name, "powering off");
	} else {
		power_end(c, POWER_DONE, "node %s was shut down", n->name);
	}
}

static void advance(const struct power *p, const struct power_view *view, struct power_change *c)
{
	struct store_power *r = &c->record;
	const struct power_node *n = &view->nodes[r->node];

	if (r->state == POWER_CHECKING) {
		begin_drain(view, c);
	} else if (r->stays_off) {
		advance_shutdown(n, c);
	} else if (r->state == POWER_DRAINING && r->is_update) {
		r->state = POWER_INSTALLING;
		power_event(c, n->name, "installing updates");
	} else if (r->state == POWER_INSTALLING && !p->needs_reboot) {
		r->state = POWER_SYNCING;
	} else if (r->state == POWER_DRAINING || r->state == POWER_INSTALLING) {
		r->state = POWER_REBOOTING;
		power_event(c, n->name, "rebooting");
	} else if (r->state == POWER_REBOOTING) {
		r->state = POWER_SYNCING;
		power_event(c, n->name, "has rebooted");
	} else if (r->state == POWER_SYNCING && r->is_update) {
		r->state = POWER_CONFIRMING;
	} else if (r->state == POWER_CONFIRMING) {
		power_end(c, POWER_DONE, "the update of node %s is complete", n->name);
	} else if (!take_next(p, view, r)) {
		power_end(c, POWER_DONE, "reboot complete: %s",
			  lacks_a_node(view) ? "another node is down; see `kedge status`"
					     : "every node is back and its replicas are in sync");
	}
}

static bool has_guest(struct power *p, const struct power_view *view, node_id_t node)
{
	char state[16], reason[ANSWER_BYTES_MAX];

	for (const struct store_vm *vm = view->vms; vm < view->vms + view->n_vms; vm++) {
		if (vm->owner != node || vm->is_export)
			continue;
		node_vm_status(p->config.node, vm, state, reason);
		if (strcmp(state, "waiting") != 0)
			return true;
	}
	return false;
}

/* Not the opposite of lacks_a_node(): while an entry is in flight, no node is known to be down. */
static bool are_all_up(const struct power_view *view)
{
	for (node_id_t i = 1; i <= NODES_MAX; i++)
		if (view->nodes[i].exists && !view->nodes[i].is_up && !view->nodes[i].is_off)
			return false;
	return true;
}

/* O5. A drain that has lost its target does not try again, so the update restarts it. */
static bool is_interrupted(struct power *p, const struct power_view *view, const struct store_power *r)
{
	if (r->state != POWER_INSTALLING)
		return r->state == POWER_DRAINING && lacks_a_node(view);
	if (lacks_a_node(view))
		return p->finished == r->revision;
	return !r->force && are_all_up(view) && has_guest(p, view, r->node);
}

static bool is_waiting(const struct scheduler_view *view, size_t vm)
{
	char reason[REASON_BYTES_MAX];

	scheduler_explain(view, vm, reason);
	return reason[0] != '\0';
}

/* A VM of another node that stays down only because @node is drained; NULL: none. */
static const char *find_blocked_failover(struct power *p, node_id_t node)
{
	const struct scheduler_view *view = node_view_to_explain(p->config.node);
	struct scheduler_view undrained = *view;
	struct scheduler_node nodes[NODES_MAX];

	for (size_t i = 0; i < view->n_nodes; i++) {
		nodes[i] = view->nodes[i];
		nodes[i].can_run |= nodes[i].node == node && nodes[i].is_up && nodes[i].is_draining;
	}
	undrained.nodes = nodes;
	for (size_t i = 0; i < view->n_vms; i++)
		if (view->vms[i].out != SCHEDULER_IN && view->vms[i].owner != node && is_waiting(view, i) &&
		    !is_waiting(&undrained, i))
			return view->vms[i].name;
	return NULL;
}

/* P6. A forced drain would shut such a VM down again, and --force has not accepted that. */
static bool yield_to_failover(struct power *p, const struct power_view *view, struct power_change *c)
{
	const struct store_power *r = &c->record;
	const char *vm =
		r->force && !r->is_update && r->state == POWER_DRAINING ? find_blocked_failover(p, r->node) : NULL;

	if (vm)
		power_end(c, POWER_FAILED, "%s stopped at %s: vm %s must fail over to it", name_of(r),
			  view->nodes[r->node].name, vm);
	return vm != NULL;
}

/* True: the node was removed, or a node has gone down unasked. */
static bool handle_upset(struct power *p, const struct power_view *view, const char *what, struct power_change *c)
{
	struct store_power *r = &c->record;
	const struct power_node *n = &view->nodes[r->node];
	bool has_restarted = (r->state == POWER_DRAINING || r->state == POWER_INSTALLING) && n->is_up &&
			     n->boot != r->boots[r->node];

	if (!n->exists) {
		power_end(c, POWER_FAILED, "%s stopped at a node: it was removed from the cluster", what);
	} else if (r->is_update && (has_restarted || is_interrupted(p, view, r))) {
		r->state = POWER_CHECKING;
		power_event(c, n->name, "%s has interrupted its update, which begins again",
			    has_restarted || lacks_a_node(view) ? "an outage" : "a VM");
	} else if (has_restarted) {
		power_end(c, POWER_FAILED, "%s stopped at %s: it restarted while it was being drained", what, n->name);
	} else {
		return false;
	}
	return true;
}

/* A volume that resyncs also keeps its VM from moving. An update waits for the power to return. */
static bool may_pass(const struct power_view *view, const struct store_power *r, const struct power_problems *waits)
{
	if (r->is_update && lacks_a_node(view))
		return true;
	return waits->n > 0 && r->state == POWER_CHECKING && view->nodes[r->node].is_up;
}

static uint64_t unsynced_bytes(const struct power *p)
{
	uint64_t bytes = 0;
	size_t n;
	const struct store_volume *v = node_volumes(p->config.node, &n);

	for (size_t i = 0; i < n; i++) {
		struct engine_status s;
		bool lags = false;

		for (size_t k = 0; k < v[i].n_members; k++)
			lags |= !store_replica_is_good(&v[i].members[k]);
		if (lags && node_volume_status(p->config.node, &v[i], &s))
			bytes += s.need;
	}
	return bytes;
}

static void note_progress(struct power *p, const struct power_view *view, const struct store_power *r)
{
	bool is_migrating = false;

	if (r->state == POWER_INSTALLING || r->state == POWER_REBOOTING) /* these wait for no data */
		return;
	for (size_t i = 0; i < view->n_vms; i++) {
		const struct store_migration *m = &view->vms[i].migration;

		is_migrating |= m->state == MIGRATION_COPYING && m->source == r->node;
	}
	power_progress_note(&p->progress, unsynced_bytes(p), is_migrating, view->elapsed);
}

bool power_reboot_decide(struct power *p, const struct power_view *view, struct power_change *c)
{
	const struct power_node *n = &view->nodes[c->record.node];
	const char *what = name_of(&c->record);
	struct power_problems problems = {.stays_off = c->record.stays_off}, waits = {0};
	usec_t now = clock_boottime();

	if (handle_upset(p, view, what, c) || yield_to_failover(p, view, c))
		return true;
	if (awaits_permit(p, &c->record, now))
		return false;
	examine(p, view, &c->record, &problems, &waits);
	if (problems.n == 0 && waits.n == 0) {
		advance(p, view, c);
		return true;
	}
	note_progress(p, view, &c->record);
	memcpy(p->waiting, problems.n ? problems.texts[0] : waits.texts[0], sizeof p->waiting);
	if (problems.n == 0 || may_pass(view, &c->record, &waits))
		p->problem_since = 0;
	else if (p->problem_since == 0)
		p->problem_since = now;
	if (p->problem_since && now - p->problem_since >= PATIENCE)
		power_end(c, POWER_FAILED, "%s stopped at %s: %s", what, n->name, p->waiting);
	else if (power_is_overdue(&p->progress, c->record.is_update, c->record.duration, view->elapsed))
		power_end(c, POWER_FAILED, "%s timed out at %s: %s; to wait longer, raise --deadline", what, n->name,
			  p->waiting);
	return c->record.state == POWER_FAILED;
}
