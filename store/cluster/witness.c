/* SPDX-License-Identifier: Apache-2.0
 * Witnesses and the timing profile in the cluster state. */
#include "store/internal.h"

#include <string.h>

bool store_node_is_witness(const struct store_node *node)
{
	return strcmp(node->role, "witness") == 0;
}

size_t store_hosts(struct store *s, struct store_node *ret, size_t max)
{
	struct store_node nodes[NODES_MAX];
	size_t all = store_nodes(s, nodes, NODES_MAX), n = 0;

	for (size_t i = 0; i < all && n < max; i++)
		if (!store_node_is_witness(&nodes[i]))
			ret[n++] = nodes[i];
	return n;
}

void store_timing_create(struct store *s)
{
	sql_write(&s->q, "CREATE TABLE timing(state INTEGER NOT NULL, version INTEGER NOT NULL)", "");
	sql_write(&s->q, "INSERT INTO timing VALUES(0,0)", "");
}

struct command_timing store_timing(struct store *s)
{
	struct command_timing ret = {.state = TIMING_LAN};
	sqlite3_stmt *st;

	if (s->level < FEATURE_WITNESS)
		return ret;
	st = sql_query(&s->q, "SELECT state, version FROM timing", "");
	while (sql_row(&s->q, st))
		ret = (struct command_timing){(uint32_t)sql_u64(st, 0), sql_u64(st, 1)};
	return ret;
}

static bool follows(const struct command_timing *next, const struct command_timing *now)
{
	switch (next->state) {
	case TIMING_WAN:
		return now->state != TIMING_WAN;
	case TIMING_LEAVING_WAN:
		return now->state == TIMING_WAN;
	case TIMING_LAN:
		return now->state == TIMING_LEAVING_WAN && now->version == next->version;
	default:
		return false;
	}
}

void store_apply_timing(struct store *s, const struct command_timing *c, struct store_result *r)
{
	static const char *const events[] = {
		[TIMING_LAN] = "timing profile lan is in effect",
		[TIMING_WAN] = "timing profile set to wan",
		[TIMING_LEAVING_WAN] = "timing profile set to lan; failover is slower until the last wan lease expires",
	};
	struct command_timing now = store_timing(s);

	if (s->level < FEATURE_WITNESS) {
		store_refuse(
			r, PROTO_E_CONFLICT,
			"timing profiles require cluster feature level %u, but the cluster has %u; upgrade all nodes",
			FEATURE_WITNESS, s->level);
		return;
	}
	if (!follows(c, &now))
		return;
	sql_write(&s->q, "UPDATE timing SET state = ?, version = ?", "uu", (uint64_t)c->state, s->entry.index);
	store_event_add(s, "cluster", "", "%s", events[c->state]);
}
