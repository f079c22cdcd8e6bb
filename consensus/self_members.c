/* SPDX-License-Identifier: Apache-2.0
 * Which nodes this one takes for members, and recovery from a lost majority (docs/internals/members.md, M13 and M17 to
 * M21). */
#include "consensus/self.h"

#include <endian.h>

/* ---- the roster ---- */

enum net_refusal self_admits(const struct self *s, uint32_t number)
{
	node_id_t node = number_node(number);
	uint32_t latest = s->peers[node].number;

	if (s->removed)
		return NET_REFUSED_HELD;
	if (number < latest || (number <= s->number_max && number != latest))
		return NET_REFUSED_REMOVED;
	/* M20: the removal is not committed yet, and may never be. */
	if (s->recovery.survivors && !(s->recovery.survivors & node_set_of(node)))
		return NET_REFUSED_HELD;
	return NET_WELCOME;
}

/* The first node with an ID has no predecessor, and may have been heard before numbers were recorded. */
static void set_number(struct self *s, node_id_t node, uint32_t number)
{
	struct self_peer *p = &s->peers[node];

	if (p->number == number)
		return;
	if (number != node) {
		p->server = p->start = p->machine = 0;
		p->said[0] = '\0';
	}
	p->number = number;
	s->changes++;
}

void self_meet(struct self *s, uint32_t number)
{
	if (number > NODES_MAX)
		set_number(s, number_node(number), number);
}

void self_set_roster(struct self *s, const uint32_t numbers[NODES_MAX + 1], uint32_t number_max)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (node != s->node && s->peers[node].number <= number_max)
			set_number(s, node, numbers[node]);
	s->changes += s->number_max != number_max;
	s->number_max = number_max;
}

/* Raft stops with the restart. Until then the log can grow, so greetings must not understate it. */
static void retire(struct self *s, uint64_t remaining)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (!(remaining & node_set_of(node)))
			self_member(s, node, NULL);
	s->state = SELF_BACK;
	s->founds = false;
	s->log_term = s->log_index = SELF_LOG_END_UNKNOWN;
	s->restarts = true;
	s->changes++;
}

void self_removed(struct self *s)
{
	if (s->removed || s->level < CLUSTER_LEVEL_LOWEST)
		return;
	s->removed = true;
	s->recovery = (struct self_recovery){0};
	retire(s, 0);
}

/* ---- recovery ---- */

static bool was_just_heard(const struct self *s, const struct self_peer *p)
{
	return p->heard_at && s->now < p->heard_at + SELF_HEARD;
}

uint64_t self_reachable(const struct self *s)
{
	uint64_t nodes = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		const struct self_peer *p = &s->peers[node];

		if (p->address[0] && (p->is_linked || was_just_heard(s, p)))
			nodes |= node_set_of(node);
	}
	return nodes;
}

bool self_has_lost_quorum(const struct self *s)
{
	return s->now >= s->led_at + SELF_QUORUM_LOST;
}

void self_recover(struct self *s, uint64_t survivors, const char *requester)
{
	CHECK(survivors & node_set_of(s->node));
	if (s->state == SELF_COPIED) /* nobody can confirm the copy any more */
		s->history = le64toh(s->starts[s->n_starts - 1]);
	s->damaged |= !self_is_held(s); /* its replicas are current */
	s->recovery = (struct self_recovery){.survivors = survivors};
	text_fit(s->recovery.requester, sizeof s->recovery.requester, requester);
	retire(s, survivors);
}

void self_invite(struct self *s)
{
	s->invites_until = s->now + SELF_INVITES;
}

/* A set can only shrink: a node that was excluded may have been told that it is lost. */
void self_follow_invitation(struct self *s, const struct peer_hello *h)
{
	uint64_t own = s->recovery.survivors;

	if (!h->invites || !(h->survivors & node_set_of(s->node)) || s->removed || !self_has_lost_quorum(s))
		return;
	if (own == 0 || (h->survivors != own && (h->survivors & ~own) == 0))
		self_recover(s, h->survivors, h->requester);
}

bool self_survivors_agree(const struct self *s)
{
	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		const struct self_peer *p = &s->peers[node];

		if (node == s->node || !(s->recovery.survivors & node_set_of(node)))
			continue;
		if (!p->address[0] || !p->is_over || !was_just_heard(s, p) || p->survivors != s->recovery.survivors)
			return false;
	}
	return true;
}

uint64_t self_rolled_back_survivors(const struct self *s)
{
	uint64_t nodes = 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (!(node == s->node ? s->damaged : s->peers[node].damaged))
			nodes |= node_set_of(node);
	return nodes & s->recovery.survivors;
}

void self_end_recovery(struct self *s)
{
	s->recovery = (struct self_recovery){0};
	s->changes++;
}
