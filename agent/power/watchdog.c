/* SPDX-License-Identifier: Apache-2.0
 * Decides from the guard page whether the hardware watchdog may be fed. */
#include "agent/power/watchdog.h"

#include <stdio.h>
#include <string.h>

#define STAT_BYTES_MAX 4096

static bool is_stopped(int32_t pid)
{
	struct buf stat = {0};
	bool stopped = false;
	char path[64];

	(void)snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
	if (file_read(path, STAT_BYTES_MAX, &stat, NULL) == 0) {
		const char *end_of_name;

		buf_append(&stat, "", 1);
		end_of_name = strrchr((const char *)stat.data, ')');
		stopped = end_of_name && strncmp(end_of_name, ") T", 3) == 0;
	}
	buf_free(&stat);
	return stopped;
}

/* Only the guard records a freeze in the slot, so the process itself is examined too. */
static bool may_execute(const struct guard_slot *s)
{
	int32_t pid = (int32_t)atomic_load(&s->pid);

	if (!s->vm[0] || !atomic_load(&s->guarded) || atomic_load(&s->state) != GUARD_RUNNING)
		return false;
	return !is_stopped(pid) && process_start_time(pid) == atomic_load(&s->start_time);
}

enum watchdog_verdict watchdog_judge(struct guard_page *page, usec_t now)
{
	usec_t deadline = page ? atomic_load(&page->deadline) : USEC_INFINITY;

	if (now + WATCHDOG_LEAD <= deadline)
		return now + WATCHDOG_LEAD + 4 * WATCHDOG_TICK <= deadline ? WATCHDOG_SAFE : WATCHDOG_CLOSING;
	for (size_t i = 0; page && i < SLOTS_MAX; i++)
		if (may_execute(guard_slot(page, i)))
			return WATCHDOG_UNSAFE;
	return WATCHDOG_SAFE;
}
