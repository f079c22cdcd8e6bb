/* SPDX-License-Identifier: Apache-2.0
 * When and why an instance has ended. Its node adds that to STOPPED, and the leader records it, or that a node is
 * silent (docs/internals/interruptions.md). Nothing is decided here. */
#include "agent/node/interruptions.h"

#include "agent/node/node_internal.h"

#include <string.h>

#define MOVE_WAIT      USEC_PER_SEC /* for a MOVE, whose entry records the interruption too */
#define PLACEMENT_WAIT (30 * USEC_PER_SEC)
#define BODIES_MAX     32

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

static usec_t wall_of(const struct node *n, usec_t time)
{
	return time_between(time_between(time, now_of(n)), n->env.wall(n->env.ctx));
}

/* ---- on every node ---- */

void node_set_last_run(struct node *n, usec_t earliest, usec_t latest, bool has_lost_guard)
{
	usec_t wall = n->env.wall(n->env.ctx);

	if (earliest <= wall && wall < latest)
		latest = wall;
	n->past.was_reset = n->is_new_boot || has_lost_guard;
	n->past.last_run = (struct instance_end){CAUSE_NODE_POWER, earliest, time_between(earliest, latest)};
	n->past.started = now_of(n);
}

/* A leader goes by its grants: a node that is back from an outage has a link before it has a lease. */
void node_note_contacts(struct node *n)
{
	for (size_t i = 0; i < n->n_nodes; i++) {
		node_id_t node = n->nodes[i].node;

		if (n->leader.leading && n->leader.holders[node].granted)
			n->past.contacts[node] = n->leader.holders[node].wait_from;
		else if (!n->leader.leading && (node == n->config.self || n->env.is_up(n->env.ctx, node)))
			n->past.contacts[node] = now_of(n);
	}
}

void node_vm_explain_end(struct node *n, const char *vm, uint64_t gen, enum interruption_cause cause, usec_t ago,
			 usec_t uncertainty)
{
	struct instance *i = node_instance(n, vm);

	if (i && i->gen == gen && i->state != INSTANCE_ENDED)
		i->end = (struct instance_end){cause, time_between(ago, now_of(n)), uncertainty};
}

usec_t node_vm_start_time(struct node *n, const char *vm)
{
	const struct instance *i = node_instance(n, vm);

	return i && i->starting_at ? now_of(n) - i->starting_at + 1 : 0;
}

void node_note_state(const struct node *n, struct instance *i)
{
	usec_t now = now_of(n);

	if (i->state == INSTANCE_STARTING)
		i->starting_at = now;
	if (i->state != INSTANCE_ENDED || i->end.cause)
		return;
	i->end.cause = i->resumed ? CAUSE_EXIT : CAUSE_START_FAILED;
	i->end.at = i->shutdown ? i->first_press : now;
	i->end.uncertainty = now - i->end.at;
}

void node_describe_end(const struct node *n, const struct instance *i, struct peer_stopped *m)
{
	struct instance_end end = {i->end.cause, wall_of(n, i->end.at), i->end.uncertainty};

	if (i->is_outage)
		end = n->past.last_run;
	if (i->is_outage && !n->past.was_reset)
		end = (struct instance_end){CAUSE_EXIT, end.at, time_between(end.at, wall_of(n, n->past.started))};
	m->wall = n->env.wall(n->env.ctx);
	m->cause = end.cause;
	m->ended_wall = end.at ? end.at : m->wall;
	m->uncertainty = end.uncertainty;
}

/* ---- as leader ---- */

/* A time after the sender's present is from before its clock was reset by a power loss, and is likelier to be right. */
struct instance_end node_read_end(const struct node *n, node_id_t from, const struct peer_stopped *m)
{
	struct instance_end end = {m->cause ? m->cause : CAUSE_EXIT, m->ended_wall, m->uncertainty};
	usec_t last_request = n->leader_nodes[from].before_at;

	if (m->ended_wall <= m->wall)
		end.at = time_between(m->wall - m->ended_wall, n->env.wall(n->env.ctx));
	if (end.cause != CAUSE_NODE_POWER)
		return end;
	if (last_request < n->leader.since) /* later requests went to another leader */
		last_request = 0;
	if (last_request && wall_of(n, last_request) + n->config.timing->lease >= end.at)
		return (struct instance_end){end.cause, wall_of(n, last_request), n->config.timing->lease};
	if (n->past.was_reset && end.at < wall_of(n, n->past.started))
		end.cause = CAUSE_SITE_POWER;
	return end;
}

/* A guest dies with its node, or is frozen one lease later. A new leader's wait begins long after a lost quorum. */
static struct instance_end end_of_node(const struct node *n, node_id_t node)
{
	const struct lease_holder *h = &n->leader.holders[node];
	usec_t contact = h->granted ? h->wait_from : n->past.contacts[node];
	struct instance_end end = n->past.last_run;

	end.cause = n->past.was_reset ? CAUSE_SITE_POWER : CAUSE_NODE_LOST;
	if (!contact && end.at)
		return end;
	return (struct instance_end){CAUSE_NODE_LOST,
				     wall_of(n, contact && contact < h->wait_from ? contact : h->wait_from),
				     n->config.timing->lease};
}

static struct instance_end end_of(struct node *n, const struct store_vm *row)
{
	const struct leader_vm *v = node_leader_vm(n, row);
	struct instance_end end = v->end;

	if (!row->owner)
		return (struct instance_end){CAUSE_NO_NODE, n->env.wall(n->env.ctx), 0};
	if (v->stopped_gen != row->gen)
		end = end_of_node(n, row->owner);
	else if (!v->failed && end.cause < CAUSE_EVICTED)
		end.cause = n->leader_nodes[row->owner].info.draining ? CAUSE_DRAIN : CAUSE_RESTART;
	if (node_holds_vms(n))
		end.cause = CAUSE_SITE_SHUTDOWN;
	return end;
}

static void follow_power_failure(const struct node *n, struct command_vm_observed *c)
{
	struct store_power site;

	store_power(n->config.store, &site);
	if (!site.lacks_mains)
		return;
	c->cause = CAUSE_SITE_POWER;
	text_fit(c->detail, sizeof c->detail, "shut down on battery");
}

void node_add_interruption(struct node *n, const struct store_vm *row, struct command_head *head, struct buf *bodies)
{
	struct leader_vm *v = node_leader_vm(n, row);
	struct instance_end end = end_of(n, row);
	struct command_vm_observed c = {.gen = row->gen,
					.type = OBSERVED_DOWN,
					.cause = end.cause,
					.at = end.at,
					.uncertainty = end.uncertainty};

	if (row->is_export || (!row->spec.run && cause_is_planned(end.cause)) ||
	    (v->down.gen == row->gen && v->down.recorded_cause == end.cause))
		return;
	memcpy(c.vm, row->spec.name, sizeof c.vm);
	if (end.cause >= CAUSE_START_FAILED && end.cause < CAUSE_EVICTED)
		memcpy(c.detail, v->why, sizeof c.detail);
	if (end.cause == CAUSE_SITE_SHUTDOWN)
		follow_power_failure(n, &c);
	message_encode(&command_vm_observed_type, &c, bodies);
	head->bodies++;
}

static bool is_down(const struct node *n, const struct consensus_view *raft, const struct scheduler_view *view,
		    const struct scheduler_vm *vm)
{
	if (vm->owner)
		return vm->out != SCHEDULER_IN || lease_leader_may_take(&n->leader, raft, vm->owner, view->now);
	for (size_t i = 0; i < vm->n_disks; i++)
		if (vm->disks[i].filling)
			return false;
	return !vm->is_new && !scheduler_awaited(view, vm);
}

/* An entry is lost only with the leadership, and the next leader records the same. */
static void recorded_cb(void *, int, const struct store_result *)
{
}

void node_interruptions_step(struct node *n, const struct consensus_view *raft, const struct scheduler_view *view)
{
	struct command_head head = {.wall = n->env.wall(n->env.ctx), .actor = "leader"};
	struct buf entry = {0}, bodies = {0};

	for (size_t i = 0; i < n->n_vms && head.bodies < BODIES_MAX; i++) {
		const struct scheduler_vm *vm = &view->vms[i];
		struct leader_down *down = &n->leader_vms[i].down;

		if (!vm->run || down->gen != vm->gen || view->now >= down->since + DRAIN_TIME_MAX ||
		    !is_down(n, raft, view, vm)) {
			*down = (struct leader_down){.gen = vm->gen, .since = view->now};
		} else if (!vm->busy && view->now >= down->since + (vm->owner ? MOVE_WAIT : PLACEMENT_WAIT)) {
			node_add_interruption(n, &n->vms[i], &head, &bodies);
			down->recorded_cause = end_of(n, &n->vms[i]).cause;
		}
	}
	if (head.bodies == 0)
		return;
	command_begin(&head, &entry);
	buf_append(&entry, bodies.data, bodies.len);
	if (consensus_propose(n->config.consensus, entry.data, entry.len, recorded_cb, NULL) != 0)
		for (size_t i = 0; i < n->n_vms; i++)
			n->leader_vms[i].down.recorded_cause = 0;
	buf_free(&bodies);
	buf_free(&entry);
}
