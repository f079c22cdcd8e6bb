/* SPDX-License-Identifier: Apache-2.0
 * The time of the cluster goes back after a leader whose clock was ahead, or follows clocks that were set. */
#include "store/internal.h"
#include "store/history/interruptions.h"

/* What was noted at a time that is not there yet happened now at the latest. */
static void bring_back(struct store *s, uint64_t wall)
{
	static const char *const times[] = {
		"UPDATE sessions SET last = ?1 WHERE last > ?1",
		"UPDATE placements SET since = ?1 WHERE since > ?1",
		"UPDATE volumes SET degraded = ?1 WHERE degraded > ?1",
		"UPDATE doubts SET since = ?1 WHERE since > ?1",
		"UPDATE guests SET since = min(since, ?1), booted = min(booted, ?1), up_since = min(up_since, ?1)",
		"UPDATE interruptions SET began = ?1 WHERE began > ?1 AND ending = 0",
		"UPDATE idle SET since = ?1 WHERE since > ?1",
		"UPDATE alerts SET since = ?1 WHERE since > ?1"};

	for (size_t i = 0; i < ARRAY_LEN(times); i++)
		sql_write(&s->q, times[i], "u", wall);
}

void store_apply_clock(struct store *s, const struct command_clock *c, struct store_result *r)
{
	uint64_t ahead = s->wall - c->wall;

	if (s->level < 2 || c->wall >= s->wall) {
		store_refuse(r, PROTO_E_CONFLICT, "cluster time is not ahead");
		return;
	}
	/* A token that was made by the wrong time lives as long as it would have; one that was made since is right. */
	sql_write(&s->q, "UPDATE tokens SET expires = expires - ? WHERE expires > ?", "uu", ahead, s->wall);
	bring_back(s, c->wall);
	s->wall = c->wall;
	store_event_add(s, "cluster", "", "cluster time corrected; a node with a wrong clock had set it %llu s ahead",
			(unsigned long long)(ahead / USEC_PER_SEC));
}

void store_apply_clock_step(struct store *s, const struct command_clock_step *c, struct store_result *r)
{
	if (s->level < COMMAND_CLOCK_STEP_LEVEL) {
		store_refuse(
			r, PROTO_E_CONFLICT,
			"a clock step requires cluster feature level %u, but the cluster has %u; upgrade all nodes",
			COMMAND_CLOCK_STEP_LEVEL, s->level);
		return;
	}
	sql_write(&s->q, "DELETE FROM tokens WHERE expires <= ?", "u", c->from);
	if (c->from == c->to)
		return;
	sql_write(&s->q, "UPDATE tokens SET expires = expires - ? + ?", "uu", c->from, c->to);
	sql_write(&s->q, "UPDATE sessions SET last = last - ? + ?", "uu", c->from, c->to);
	store_guests_follow_clock(s, c->from, c->to);
	bring_back(s, c->to);
	s->wall = c->to;
	store_event_add(s, "cluster", "", "cluster time adjusted by %+lld s to match the majority of voters",
			(long long)(c->to - c->from) / (long long)USEC_PER_SEC);
}
