/* SPDX-License-Identifier: Apache-2.0
 * Keeps the iterations of the core loop short. One that has used its CPU time leaves further entries and other large
 * work to the next, which follows immediately. Leases and heartbeats are served in each. */
#include "agent/agent.h"

#include <time.h>

#define CPU_TIME      (8 * USEC_PER_MS)
#define DEFERRALS_MAX 4

static usec_t cpu_time(void)
{
	struct timespec t;

	CHECK(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t) == 0);
	return (usec_t)t.tv_sec * USEC_PER_SEC + (usec_t)t.tv_nsec / 1000;
}

static bool is_long(const struct iteration *t)
{
	return t->began && cpu_time() - t->began >= CPU_TIME;
}

bool iteration_replays(void *agent)
{
	return !((const struct agent *)agent)->iteration.was_current;
}

bool iteration_admits_entry(const struct agent *agent)
{
	const struct iteration *t = &agent->iteration;

	return !t->was_current || (t->deferrals == 0 && (store_applied(agent->store) == t->applied || !is_long(t)));
}

bool iteration_defers(struct agent *agent)
{
	struct iteration *t = &agent->iteration;

	t->is_incomplete |= t->deferrals < DEFERRALS_MAX && is_long(t);
	return t->is_incomplete;
}

/* Entries count as survived, and are committed, only when all the work that follows from them is done (K1). */
void iteration_end(struct agent *agent)
{
	struct iteration *t = &agent->iteration;

	t->deferrals = t->is_incomplete ? t->deferrals + 1 : 0;
	t->is_incomplete = false;
	t->was_current |= node_knows(agent->node);
	t->applied = store_applied(agent->store);
	if (t->deferrals > 0) {
		CHECK(uv_async_send(&agent->wake) == 0);
	} else {
		crashes_step(agent);
		consensus_end(agent->consensus);
	}
	t->began = cpu_time();
}
