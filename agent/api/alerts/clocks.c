/* SPDX-License-Identifier: Apache-2.0
 * Compares each member's clock with a reference, which is normally the cluster's time (agent/clock.c). That time can be
 * wrong itself: with two voters it is the leader's, and several machines can boot with the same old date. So if some
 * clocks are synchronized and none of them agrees with the cluster's time, the first of them is the reference. */
#include "agent/api/alerts/clocks.h"

#include <stdio.h>
#include <stdlib.h>

/* The cluster's time may itself be CLOCK_DIFFERS from the majority's, and a report takes time to arrive. */
#define OFFSET_MAX (3 * (int64_t)CLOCK_DIFFERS)

struct reading {
	const char *node;
	int64_t ahead; /* of the cluster's time */
	uint32_t sync; /* enum peer_clock_sync */
};

static size_t read_clocks(struct api *api, const struct store_node *nodes, size_t n, struct reading *ret)
{
	size_t count = 0;

	for (size_t i = 0; i < n; i++) {
		struct node_peer_status s;

		node_peer_status(api->node, nodes[i].node, &s);
		if (nodes[i].node == api->self) /* the leader reports the cluster's time */
			s.ahead = (int64_t)(clock_wall() - clock_cluster());
		if (s.lease && s.info.wall)
			ret[count++] = (struct reading){nodes[i].name, s.ahead, s.info.clock_sync};
	}
	return count;
}

/* The offsets come from other machines, so their difference may not fit a signed number. */
static usec_t distance(int64_t a, int64_t b)
{
	return a > b ? (usec_t)a - (usec_t)b : (usec_t)b - (usec_t)a;
}

static struct reading reference_of(const struct reading *clocks, size_t n)
{
	const struct reading cluster = {.node = "the cluster"}, *first = NULL;

	for (const struct reading *c = clocks; c < clocks + n; c++) {
		if (c->sync != CLOCK_SYNC_YES)
			continue;
		if (distance(c->ahead, 0) <= OFFSET_MAX)
			return cluster;
		first = first ? first : c;
	}
	return first ? *first : cluster;
}

static void add_wrong(struct trouble_list *l, const struct reading *c, const struct reading *reference)
{
	static const struct {
		const char *name;
		uint64_t seconds;
	} units[] = {{"days", 86400}, {"hours", 3600}, {"minutes", 60}, {"seconds", 1}};
	uint64_t seconds = (distance(c->ahead, reference->ahead) + USEC_PER_SEC / 2) / USEC_PER_SEC;
	size_t u = 0;

	CHECK(seconds >= 2);
	while (seconds < 2 * units[u].seconds)
		u++;
	trouble_add(l, &core_alerts[ALERT_NODE_CLOCK_WRONG], c->node, "node %s: its clock is %llu %s %s that of %s",
		    c->node, (unsigned long long)((seconds + units[u].seconds / 2) / units[u].seconds), units[u].name,
		    c->ahead > reference->ahead ? "ahead of" : "behind", reference->node);
}

void clocks_find_alerts(struct trouble_list *l, const struct store_node *nodes, size_t n)
{
	struct reading clocks[NODES_MAX], reference;
	size_t count;

	CHECK(n <= NODES_MAX);
	count = node_leads(l->api->node) ? read_clocks(l->api, nodes, n, clocks) : 0;
	reference = reference_of(clocks, count);
	for (const struct reading *c = clocks; c < clocks + count; c++)
		if (distance(c->ahead, reference.ahead) > OFFSET_MAX)
			add_wrong(l, c, &reference);
		else if (c->sync == CLOCK_SYNC_NO)
			trouble_add(l, &core_alerts[ALERT_NODE_CLOCK_UNSYNCHRONIZED], c->node,
				    "node %s: its clock is not synchronized with a time server", c->node);
}
