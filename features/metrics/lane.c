/* SPDX-License-Identifier: Apache-2.0
 * Queues of tasks. A lane occupies at most one worker thread, so a hung disk or a flood of requests cannot use up the
 * threads that Raft and the start of guests need. */
#include "features/metrics/internal.h"
#include "agent/service/service.h"

#define BLOCKED_AFTER (20 * USEC_PER_SEC)

static void start(struct lane *lane);

static void run_cb(uv_work_t *work)
{
	struct task *t = work->data;

	if (t->run)
		t->run(t);
}

/* done() may free the lane together with its last task. */
static void done_cb(uv_work_t *work, int)
{
	struct lane *lane = CONTAINER_OF(work, struct lane, work);
	struct task *t = lane->first;

	lane->first = t->next;
	if (--lane->n > 0)
		start(lane);
	t->done(t);
}

static void start(struct lane *lane)
{
	struct task *t = lane->first;

	if (t->begin && t->m->is_closed)
		t->run = NULL;
	else if (t->begin)
		t->begin(t);
	lane->since = clock_boottime();
	lane->work.data = t;
	CHECK(service_queue_work(t->m->config.loop, &lane->work, run_cb, done_cb) == 0);
}

void lane_add(struct metrics *m, struct lane *lane, struct task *t)
{
	struct task **end = &lane->first;

	while (*end)
		end = &(*end)->next;
	*end = t;
	t->m = m;
	t->next = NULL;
	if (lane->n++ == 0)
		start(lane);
}

bool lane_is_congested(const struct lane *lane)
{
	return lane->n >= LANE_TASKS_MAX || (lane->n > 0 && clock_boottime() - lane->since > BLOCKED_AFTER);
}
