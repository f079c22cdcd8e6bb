/* SPDX-License-Identifier: Apache-2.0
 * Outages from which a node returns without a reboot, and the wait before a failover (L70 to L72).
 *
 * Only the node knows that it ran all the time, and what its ports did. Only the leader knows whether the others had a
 * majority meanwhile. So the node reports each lapse of its lease until it is recorded, and the leader records those
 * that are the node's own. Everything here can only make the wait of L8 longer. */
#include "agent/node/node_internal.h"

#include "proto/resource/resource.h"

#include <string.h>

#define REPORT_EVERY (500 * USEC_PER_MS)
#define REPORT_FOR   (20 * USEC_PER_SEC)
#define SAME_MOMENT  (5 * USEC_PER_SEC) /* within which the ports of one switch fail, and return */

#define F(kind, field) MESSAGE_FIELD(struct command_node_outage, kind, field)
static const struct message_field fields[] = {F(U64, id), F(U64, duration), F(U64, age), F(STR, ports)};
static const struct message_type peer_outage_type = {PEER_OUTAGE, "peer_outage", sizeof(struct command_node_outage),
						     ARRAY_LEN(fields), fields};

static usec_t now_of(const struct node *n)
{
	return n->env.now(n->env.ctx);
}

/* ---- on every node ---- */

void node_set_ports(struct node *n, const char *names, uint32_t mbit)
{
	text_fit(n->outage.port_names, sizeof n->outage.port_names, names);
	n->outage.port_mbit = mbit;
}

void node_set_port_losses(struct node *n, const char *text)
{
	text_fit(n->outage.ports, sizeof n->outage.ports, text);
}

bool node_runs_guest(const struct node *n)
{
	for (size_t i = 0; i < SLOTS_MAX; i++) {
		const struct guard_slot *s = guard_slot(n->config.page, i);

		if (s->vm[0] && atomic_load(&s->pid) && atomic_load(&s->state) == GUARD_RUNNING)
			return true;
	}
	return false;
}

/* The deadline is raised only when all guests are held (L11), so several grants in a row can find it expired. */
void node_outage_granted(struct node *n)
{
	struct own_outage *o = &n->outage;
	usec_t now = now_of(n), gap = now - o->granted_at;

	if (!o->granted_at)
		o->leased_since = now;
	if (o->granted_at && !node_lease_valid(n) && gap >= n->config.timing->lease / 2) {
		o->report = (struct command_node_outage){.id = (n->config.session + now) >> 1 | 1, .duration = gap};
		memcpy(o->report.ports, o->ports, sizeof o->ports);
		o->ended_at = o->next_report = o->leased_since = now;
	}
	o->ports[0] = '\0';
	o->granted_at = now;
}

void node_outage_step(struct node *n, const struct consensus_view *raft)
{
	struct own_outage *o = &n->outage;

	if (o->report.id == 0 || !raft->leader || now_of(n) < o->next_report)
		return;
	o->next_report = now_of(n) + REPORT_EVERY;
	o->report.age = now_of(n) - o->ended_at;
	if (o->report.age >= REPORT_FOR || n->standings[n->config.self].outages.id == o->report.id)
		o->report.id = 0;
	else
		node_send(n, raft->leader, &peer_outage_type, &o->report);
}

/* ---- as leader ---- */

void node_note_lapses(struct node *n, const struct consensus_view *raft)
{
	for (size_t i = 0; i < n->n_nodes; i++)
		if (lease_leader_may_take(&n->leader, raft, n->nodes[i].node, now_of(n)))
			n->leader_nodes[n->nodes[i].node].lapsed_at = now_of(n);
}

static bool is_same_moment(usec_t a, usec_t b)
{
	return a <= b + SAME_MOMENT && b <= a + SAME_MOMENT;
}

/* L71: did another node lose its carrier at the same moment? The leader's own outage is recorded last. */
static bool is_shared(const struct node *n, const struct command_node_outage *c)
{
	const struct own_outage *own = &n->outage;
	usec_t ago = c->age + c->duration;

	if (c->node != n->config.self && own->report.ports[0] &&
	    is_same_moment(now_of(n) - own->ended_at + own->report.duration, ago))
		return true;
	for (node_id_t other = 1; other <= NODES_MAX; other++) {
		const struct store_outages *o = &n->standings[other].outages;

		if (other != c->node && o->ports[0] && is_same_moment(o->began + ago, n->env.wall(n->env.ctx)))
			return true;
	}
	return false;
}

/* L71: a node also loses its lease when the others fail. */
void node_outage_receive(struct node *n, node_id_t from, const uint8_t *p, size_t len)
{
	usec_t lapsed_at = n->leader_nodes[from].lapsed_at;
	struct command_node_outage c = {0};

	if (message_decode(&peer_outage_type, p, len, &c, NULL) < 0 || n->standings[from].outages.id == c.id)
		return;
	if (!c.ports[0] && (lapsed_at == 0 || now_of(n) - lapsed_at > c.age + c.duration))
		return;
	if (c.ports[0] && (!node_lease_valid(n) || (from == n->config.self && c.age < SAME_MOMENT)))
		return; /* it is repeated */
	c.node = from;
	c.period = c.ports[0] && is_shared(n, &c) ? 0 : n->rules.policy->flap_period;
	node_record_standing(n, &command_node_outage_type, &c);
}

const struct store_outages *node_short_outages(const struct node *n, node_id_t node)
{
	const struct store_outages *o = &n->standings[node].outages;

	return o->count && store_term_holds(&o->term, n->env.wall(n->env.ctx)) ? o : NULL;
}

static usec_t wait_of(const struct node *n, node_id_t node, const struct store_vm *row)
{
	const struct store_outages *outages = node_short_outages(n, node);
	usec_t own = row ? n->rules.vms[row - n->vms].takeover_wait : 0;
	usec_t set = own ? own : n->rules.policy->takeover_wait;
	usec_t learned = outages && !PLANTED(impatient) ? store_outages_wait(outages, n->env.wall(n->env.ctx)) : 0;
	usec_t wait = set > learned ? set : learned;

	return wait > n->config.timing->takeover ? wait : n->config.timing->takeover;
}

usec_t node_takeover_wait(const struct node *n, node_id_t node, const char *vm)
{
	return wait_of(n, node, vm ? node_find_vm(n, vm) : NULL);
}

/* The wait saves a guest from a reboot, so nothing that ends anyway has it. */
usec_t node_failover_at(const struct node *n, const struct store_vm *row)
{
	bool is_kept = row->spec.run && row->end_gen < row->gen && !row->is_export && !node_holds_vms(n);

	return n->leader.holders[row->owner].wait_from +
	       (is_kept ? wait_of(n, row->owner, row) : n->config.timing->takeover);
}
