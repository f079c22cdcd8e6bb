/* SPDX-License-Identifier: Apache-2.0
 * Who waits for whom, and when a schedule is due.
 *
 * An actor waits only before it begins, so it holds nothing that it could deadlock with. The exception is a host
 * update, which first queues: from then on no patch and no move begins, and it drains once those in progress have
 * ended. A busy patch plan therefore cannot starve it. Those in progress neither wait for a queued update nor stop
 * their clocks for it, so they do end. */
#include "agent/scheduler/holds.h"

#include "base/codec.h"

#include <string.h>

#define OF_ALL_VMS (HOLD_BIT(HOLD_SITE) | HOLD_BIT(HOLD_HOSTS) | HOLD_BIT(HOLD_HOSTS_QUEUED))
#define IN_USE     (HOLD_BIT(HOLD_PATCH) | HOLD_BIT(HOLD_MIGRATION))
#define LEAVING    (HOLD_BIT(HOLD_DRAIN) | HOLD_BIT(HOLD_REMOVAL))
#define INTERRUPTS (HOLD_BIT(HOLD_SITE) | HOLD_BIT(HOLD_HOSTS))

static_assert(!(INTERRUPTS & (HOLD_BIT(HOLD_HOSTS_QUEUED) | IN_USE)), "an update would wait for what waits for it");

static const hold_set_t awaited[ACTORS] = {
	[ACTOR_HOSTS_QUEUE] = OF_ALL_VMS,
	[ACTOR_HOSTS_DRAIN] = INTERRUPTS | IN_USE,
	[ACTOR_PATCH] = OF_ALL_VMS | IN_USE | LEAVING,
	[ACTOR_MOVE] = OF_ALL_VMS | IN_USE | LEAVING,
	/* A guest that lacks memory cannot wait for hours while other nodes are updated. */
	[ACTOR_RESIZE] = HOLD_BIT(HOLD_SITE) | IN_USE | LEAVING,
	[ACTOR_SET] = INTERRUPTS | IN_USE,
};

enum hold hold_obstacle(enum hold_actor actor, hold_set_t holds, const struct calendar *window, usec_t wall)
{
	CHECK(actor < ACTORS && holds < HOLD_BIT(HOLDS) && !(holds & (HOLD_BIT(HOLD_NONE) | HOLD_BIT(HOLD_WINDOW))));
	if (window && !calendar_is_open(window, wall))
		return HOLD_WINDOW;
	holds &= awaited[actor];
	return holds ? (enum hold)__builtin_ctz(holds) : HOLD_NONE;
}

bool hold_interrupts(hold_set_t holds)
{
	return holds & INTERRUPTS;
}

bool hold_clock_runs(hold_set_t holds)
{
	return !(holds & (INTERRUPTS | HOLD_BIT(HOLD_DRAINED_OUT)));
}

enum schedule_event schedule_step(const char *text, usec_t wall, uint64_t *hash, uint64_t *due)
{
	uint64_t current = fnv64(FNV64_START, text, strlen(text));
	bool is_due = *hash == current && wall >= *due;
	struct calendar schedule;

	if (!text[0])
		*hash = *due = 0;
	if (!text[0] || calendar_parse_schedule(text, &schedule, NULL) < 0)
		return SCHEDULE_WAIT;
	/* A clock that is set back a little does not repeat a run. */
	if (is_due || *hash != current || *due > calendar_next(&schedule, wall + SCHEDULE_LATE_MAX))
		*due = calendar_next(&schedule, wall);
	*hash = current;
	CHECK(*due > wall);
	if (!is_due)
		return SCHEDULE_WAIT;
	return wall - calendar_previous(&schedule, wall) > SCHEDULE_LATE_MAX ? SCHEDULE_MISSED : SCHEDULE_DUE;
}
