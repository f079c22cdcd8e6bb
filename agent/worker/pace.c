/* SPDX-License-Identifier: Apache-2.0
 * Keeps a download to its rate and its window. The reader waits, and TCP slows the server down. */
#include "agent/worker/task.h"

#include "base/calendar.h"

#include <poll.h>

#define NAP   (250 * USEC_PER_MS)
#define BURST (100 * USEC_PER_MS) /* of unused time that can be made up for */

static void nap(usec_t time, uint64_t done)
{
	worker_progress(done, 0);
	(void)poll(NULL, 0, (int)((time < NAP ? time : NAP) / USEC_PER_MS) + 1);
}

/* A node that lacks the time zone uses UTC. */
void pace_await_window(const struct worker_pace *pace, uint64_t done)
{
	static usec_t next_look;
	struct calendar window;

	if (!pace->window[0] || clock_boottime() < next_look)
		return;
	(void)calendar_parse_window(pace->window, &window, NULL);
	while (!calendar_is_open(&window, clock_wall()))
		nap(NAP, done);
	next_look = clock_boottime() + USEC_PER_SEC;
}

void pace_limit_rate(const struct worker_pace *pace, size_t n, uint64_t done)
{
	static usec_t due;
	usec_t now = clock_boottime();

	if (pace->rate == 0)
		return;
	due = (due + BURST < now ? now - BURST : due) + n * USEC_PER_SEC / pace->rate;
	for (; now < due; now = clock_boottime())
		nap(due - now, done);
}
