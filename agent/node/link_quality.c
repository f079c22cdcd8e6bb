/* SPDX-License-Identifier: Apache-2.0
 * Each member counts the TCP segments that it sends to each other one, and those that it has to repeat. A link has two
 * ports, so one lossy link proves nothing against either. A third member decides: a node is blamed if its links to two
 * members are lossy and theirs with each other is not, or if its peer has a clean link that is busy enough to have
 * shown such a loss. An outage repeats many segments at once, so it counts only if it recurs. */
#include "agent/node/link_quality.h"

#define MEMORY       (30.0 * USEC_PER_SEC)
#define RECENT       (5 * USEC_PER_SEC)
#define STALLS_RECUR 2.2
#define OUTAGE_STALL (700 * USEC_PER_MS)

#define LOSSY_SHARE   0.004
#define LOSSY_SECONDS 2.5
#define SICK_SHARE    0.025
#define SICK_SECONDS  10
#define EXPECTED_MIN  6 /* losses that a link would have had, for their absence to count */
#define CLEAN_FACTOR  4

/* ---- one link ---- */

static void count(struct link_meter *m, const struct net_segments *s, usec_t now)
{
	uint32_t sent = s->sent - m->counted.sent;
	int32_t lost = (int32_t)(s->lost - m->counted.lost); /* it falls when a repetition proves needless */

	m->sent += sent;
	m->lost = m->lost + lost > 0 ? m->lost + lost : 0;
	if (lost > 0 && now >= m->lost_at + USEC_PER_SEC) {
		m->seconds++;
		m->lost_at = now;
	}
}

/* Does what was lost during this @stall count? */
static bool admits(struct link_meter *m, usec_t stall)
{
	if (stall < OUTAGE_STALL)
		return true;
	if (++m->outages < STALLS_RECUR)
		return false;
	m->seconds += (double)stall / USEC_PER_SEC;
	return true;
}

void link_meter_add(struct link_meter *m, const struct net_segments *segments, usec_t now)
{
	double kept = MEMORY / (MEMORY + (double)(now - m->measured_at));
	bool is_same = segments && m->is_up && segments->connection == m->counted.connection;

	CHECK(now >= m->measured_at);
	m->sent *= kept;
	m->lost *= kept;
	m->seconds *= kept;
	m->outages *= kept;
	m->measured_at = now;
	m->is_up = segments != NULL;
	if (is_same && segments->is_stalled) {
		m->stalled_since = m->stalled_since ? m->stalled_since : now;
		return;
	}
	if (is_same && admits(m, m->stalled_since ? now - m->stalled_since : 0))
		count(m, segments, now);
	m->stalled_since = 0;
	if (segments)
		m->counted = *segments;
}

static uint32_t units(double value)
{
	return value * LINK_UNIT < UINT32_MAX ? (uint32_t)(value * LINK_UNIT) : UINT32_MAX;
}

struct link_report link_meter_report(const struct link_meter *m, node_id_t node, usec_t now)
{
	return (struct link_report){.node = node,
				    .is_up = m->is_up,
				    .is_recent = m->stalled_since || (m->lost_at && now < m->lost_at + RECENT),
				    .sent = units(m->sent),
				    .lost = units(m->lost),
				    .seconds = units(m->seconds)};
}

/* ---- all links ---- */

/* Both directions of a link. */
struct link_view {
	double share; /* of the worse one */
	double seconds, samples;
};

static double share_of(const struct link_report *r)
{
	return r->lost < r->sent ? (double)r->lost / r->sent : r->lost > 0;
}

static struct link_view view_of(const struct link_matrix *m, node_id_t a, node_id_t b)
{
	const struct link_report *out = &m->reports[a][b], *in = &m->reports[b][a];
	bool is_up = out->is_up && in->is_up;

	return (struct link_view){
		.share = share_of(out) > share_of(in) ? share_of(out) : share_of(in),
		.seconds = (double)(out->seconds > in->seconds ? out->seconds : in->seconds) / LINK_UNIT,
		.samples = is_up ? (double)(out->sent < in->sent ? out->sent : in->sent) / LINK_UNIT : 0};
}

static bool is_lossy(struct link_view link)
{
	return link.share >= LOSSY_SHARE && link.seconds >= LOSSY_SECONDS;
}

static bool is_much_better(struct link_view link, struct link_view than)
{
	return link.samples > 0 && link.share * CLEAN_FACTOR < than.share;
}

static bool is_third(const struct link_matrix *m, node_id_t third, node_id_t a, node_id_t b)
{
	return third != a && third != b && (m->members & node_set_of(third));
}

/* Does another link of @node show that its port cannot cause the loss on its link with @peer? */
static bool is_cleared(const struct link_matrix *m, node_id_t node, node_id_t peer)
{
	struct link_view lossy = view_of(m, node, peer);

	for (node_id_t third = 1; third <= NODES_MAX && !(m->bypassing & node_set_of(node)); third++)
		if (is_third(m, third, node, peer) && is_much_better(view_of(m, node, third), lossy) &&
		    view_of(m, node, third).samples * lossy.share >= EXPECTED_MIN)
			return true;
	return false;
}

static bool has_second_lossy_link(const struct link_matrix *m, node_id_t node, node_id_t peer)
{
	for (node_id_t third = 1; third <= NODES_MAX; third++)
		if (is_third(m, third, node, peer) && is_lossy(view_of(m, node, third)) &&
		    is_much_better(view_of(m, peer, third), view_of(m, node, third)) &&
		    is_much_better(view_of(m, peer, third), view_of(m, node, peer)))
			return true;
	return false;
}

struct link_blame link_blame(const struct link_matrix *m, node_id_t node)
{
	struct link_blame ret = {0};

	CHECK(node >= 1 && node <= NODES_MAX);
	for (node_id_t peer = 1; peer <= NODES_MAX; peer++) {
		struct link_view link = view_of(m, node, peer);

		if (!is_third(m, peer, node, node) || !is_lossy(link) || is_cleared(m, node, peer) ||
		    !(is_cleared(m, peer, node) || has_second_lossy_link(m, node, peer)))
			continue;
		ret.is_lossy = true;
		ret.is_sick |= link.share >= SICK_SHARE && link.seconds >= SICK_SECONDS;
		if (link.share * 1000 > ret.permille)
			ret.permille = (unsigned)(link.share * 1000);
	}
	return ret;
}

bool link_reaches_more(const struct link_matrix *m, node_id_t other, node_id_t node)
{
	bool has_more = false;

	for (node_id_t third = 1; third <= NODES_MAX; third++) {
		if (!is_third(m, third, other, node))
			continue;
		if (m->reports[node][third].is_up && !m->reports[other][third].is_up)
			return false;
		has_more |= m->reports[other][third].is_up && !m->reports[node][third].is_up;
	}
	return has_more;
}
