/* SPDX-License-Identifier: Apache-2.0
 * Predicts whether a quorum survives a failure (L93). A fresh lease shows only that a member reaches the present
 * leader. So each surviving host that votes is tried as the next leader: it needs links to a majority of the voters,
 * and to every other surviving host. A link counts if each host at its ends reports it, and if neither a failed node
 * nor a VM on one routes it. A witness reports too rarely to be asked. */
#include "agent/node/node_internal.h"

#define SETTLED_AFTER (5 * USEC_PER_SEC) /* a link that has been down for less may be reconnecting */
#define LOSES_QUORUM  "the cluster loses its quorum: "

struct survivors {
	node_set_t failed;
	node_set_t up, hosts, voters; /* these have a lease, and are not in @failed */
	size_t majority;
	const struct routed_links *routed;
};

static node_id_t first_of(node_set_t nodes)
{
	return (node_id_t)__builtin_ctzll(nodes) + 1;
}

static const char *name_of(const struct node *n, node_id_t node)
{
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++)
		if (row->node == node)
			return row->name;
	return "";
}

static struct survivors survey(struct node *n, node_set_t failed)
{
	struct survivors s = {.failed = failed};
	struct consensus_view raft;
	size_t voters = 0;

	consensus_view(n->config.consensus, &raft);
	for (const struct consensus_member *m = raft.members; m < raft.members + raft.n_members; m++) {
		node_set_t member = node_set_of(m->node);

		voters += m->role == CONSENSUS_VOTER;
		if (failed & member || (m->node != n->config.self && !node_lease_is_fresh(n, m->node)))
			continue;
		s.up |= member;
		s.voters |= m->role == CONSENSUS_VOTER ? member : 0;
	}
	for (const struct store_node *row = n->nodes; row < n->nodes + n->n_nodes; row++)
		s.hosts |= store_node_is_witness(row) ? 0 : s.up & node_set_of(row->node);
	s.majority = voters / 2 + 1;
	return s;
}

static bool is_majority(const struct survivors *s, node_set_t nodes)
{
	return (size_t)__builtin_popcountll(nodes & s->voters) >= s->majority;
}

bool node_keeps_quorum(struct node *n, node_set_t failed)
{
	const struct survivors s = survey(n, failed);

	return is_majority(&s, s.up);
}

const struct node_reach *node_reach(const struct node *n, node_id_t node)
{
	return &n->leader_nodes[node].reach;
}

/* Returns whether the host @a and the member @b are linked. */
static enum promise_answer judge_link(const struct node *n, const struct survivors *s, node_id_t a, node_id_t b)
{
	const struct node_reach *from = node_reach(n, a), *to = node_reach(n, b);
	usec_t changed_at = from->changed_at > to->changed_at ? from->changed_at : to->changed_at;

	if (from->reached & node_set_of(b) && (to->reached & node_set_of(a) || !(s->hosts & node_set_of(b))))
		return PROMISE_YES;
	if (!from->changed_at || (!to->changed_at && s->hosts & node_set_of(b)))
		return PROMISE_UNVERIFIED;
	return n->env.now(n->env.ctx) < changed_at + SETTLED_AFTER ? PROMISE_UNVERIFIED : PROMISE_NO;
}

node_set_t node_missing_links(struct node *n, node_id_t node)
{
	const struct survivors s = survey(n, 0);
	node_set_t missing = 0;

	for (node_set_t left = s.hosts & node_set_of(node) ? s.up & ~node_set_of(node) : 0; left; left &= left - 1)
		missing |= judge_link(n, &s, node, first_of(left)) == PROMISE_NO ? node_set_of(first_of(left)) : 0;
	return missing;
}

static const struct routed_link *failing_route(const struct survivors *s, node_id_t a, node_id_t b)
{
	for (size_t i = 0; s->routed && i < s->routed->n; i++) {
		const struct routed_link *link = &s->routed->v[i];

		if ((node_set_of(link->from) | node_set_of(link->to)) == (node_set_of(a) | node_set_of(b)) &&
		    s->failed & node_set_of(link->host))
			return link;
	}
	return NULL;
}

/* Returns what speaks against @member following @leader, which may be the same node. */
static struct promise judge_member(const struct node *n, const struct survivors *s, node_id_t leader, node_id_t member)
{
	enum promise_answer link = member == leader ? PROMISE_YES : judge_link(n, s, leader, member);
	const struct routed_link *route = failing_route(s, leader, member);
	const char *a = name_of(n, leader), *b = name_of(n, member);
	struct promise p = {0};

	if (link == PROMISE_NO)
		promise_limit(&p, link, NULL, NULL, leader, LOSES_QUORUM "%s cannot reach %s", a, b);
	if (route)
		promise_limit(&p, PROMISE_NO, NULL, NULL, leader, LOSES_QUORUM "%s reaches %s through %s %s", a, b,
			      route->router ? "vm" : "node",
			      route->router ? route->router->spec.name : name_of(n, route->host));
	if (s->voters & node_set_of(member) && n->leader_nodes[member].info.lacks_inodes & FILE_SYSTEM_HOME)
		promise_limit(&p, PROMISE_NO, NULL, NULL, member, LOSES_QUORUM "%s has no free inodes", b);
	promise_limit(&p, link, NULL, NULL, leader, "%s has not connected to %s yet", a, b);
	return p;
}

static void keep_worse(struct promise *kept, const struct promise *other)
{
	if (other->answer > kept->answer)
		*kept = *other;
}

/* Returns the answer if @leader had to lead. A witness is dispensable while the other voters are a majority. */
static struct promise judge_leader(const struct node *n, const struct survivors *s, node_id_t leader)
{
	struct promise hosts = {0}, witnesses = {0};
	node_set_t certain = 0;

	for (node_set_t left = s->hosts | s->voters; left; left &= left - 1) {
		const struct promise p = judge_member(n, s, leader, first_of(left));

		certain |= p.answer == PROMISE_YES ? node_set_of(first_of(left)) : 0;
		keep_worse(s->hosts & node_set_of(first_of(left)) ? &hosts : &witnesses, &p);
	}
	if (!is_majority(s, certain))
		keep_worse(&hosts, &witnesses);
	CHECK(hosts.answer != PROMISE_YES || is_majority(s, certain));
	return hosts;
}

void node_judge_quorum(struct node *n, node_set_t failed, const struct routed_links *routed, struct promise *p)
{
	struct survivors s = survey(n, failed);
	struct promise best = {.answer = PROMISE_NO};

	s.routed = routed;
	for (node_set_t left = is_majority(&s, s.up) ? s.hosts & s.voters : 0; left && best.answer; left &= left - 1) {
		const struct promise with = judge_leader(n, &s, first_of(left));

		if (with.answer < best.answer || !best.cause[0])
			best = with;
	}
	keep_worse(p, &best);
}
