/* SPDX-License-Identifier: Apache-2.0
 * One actor at a time disturbs a VM, within its window, and no timeout runs while Kedge keeps the guest down
 * (docs/internals/automation.md). Pure; everything is [any].
 *
 * A hold is no lock. It follows from what an actor has committed anyway, so it survives a change of the leader and ends
 * with that actor's work. A failover, a site shutdown and a person's command hold VMs, but never ask. */
#ifndef KEDGE_SCHEDULER_HOLDS_H
#define KEDGE_SCHEDULER_HOLDS_H

#include "base/base.h"
#include "base/calendar.h"

/* What an actor can wait for, in the order in which it is reported. */
enum hold {
	HOLD_NONE,
	HOLD_WINDOW,       /* the actor's own window is closed; never in a set */
	HOLD_SITE,         /* every VM: a site shutdown */
	HOLD_HOSTS,        /* every VM: a reboot or an update has drained a node, which is not back in sync yet */
	HOLD_HOSTS_QUEUED, /* every VM: a reboot or an update is active, but has drained nothing or checks again */
	HOLD_PATCH,        /* a patch plan has chosen the VM */
	HOLD_MIGRATION,
	HOLD_DRAIN,       /* its node is draining, for whatever reason */
	HOLD_DRAINED_OUT, /* no node runs it, and one is drained */
	HOLD_REMOVAL,     /* its set is removing it */
	HOLDS,
};

typedef uint32_t hold_set_t;
#define HOLD_BIT(hold) ((hold_set_t)1 << (hold))

enum hold_actor {
	ACTOR_HOSTS_QUEUE, /* a host update takes its next node, or a node goes to sleep */
	ACTOR_HOSTS_DRAIN, /* the update that is queued drains that node; it asks about all VMs together */
	ACTOR_PATCH,
	ACTOR_MOVE, /* balancing, and the return after a drain */
	ACTOR_RESIZE,
	ACTOR_SET, /* removes a member that serves */
	ACTORS,
};

/* What @actor must wait for before it begins on a VM with @holds; HOLD_NONE: nothing. @window may be NULL. */
enum hold hold_obstacle(enum hold_actor actor, hold_set_t holds, const struct calendar *window, usec_t wall);

/* Must an actor that has begun take no further step, because one that never asks has taken the VM? */
bool hold_interrupts(hold_set_t holds);

/* Does a timeout on the guest run? One that has stopped begins again. */
bool hold_clock_runs(hold_set_t holds);

/* ---- schedules ---- */

#define SCHEDULE_LATE_MAX (3600 * USEC_PER_SEC) /* guests must not reboot whenever a site is switched on */

enum schedule_event { SCHEDULE_WAIT, SCHEDULE_DUE, SCHEDULE_MISSED /* by more than SCHEDULE_LATE_MAX */ };

#define SCHEDULE_MISSED_TEXT "the cluster was unavailable at the scheduled time, or lacked its time zone"

/* Follow the schedule @text, which may be empty. Its owner stores @hash, which is 0 without a schedule, and @due, the
 * next time; both start as 0. Each time is reported once, and several that have passed as one. A schedule in a time
 * zone that this machine lacks waits. */
enum schedule_event schedule_step(const char *text, usec_t wall, uint64_t *hash, uint64_t *due);

#endif
