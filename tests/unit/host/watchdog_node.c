/* SPDX-License-Identifier: Apache-2.0
 * Stands in for kedged in tests/watchdog.py: creates a guard page with one guarded guest, renews the lease for 4 s, and
 * exits 4 s after its expiry. The guest prints how long it has been running past the expiry.
 *
 * usage: watchdog_node RUN_DIRECTORY */
#include "base/base.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#define PHASE    (4 * USEC_PER_SEC)
#define PAUSE_MS 10

[[noreturn]] static void run_guest(struct guard_page *page)
{
	for (;;) {
		usec_t now = clock_boottime(), deadline = atomic_load(&page->deadline);

		if (now > deadline)
			(void)dprintf(STDOUT_FILENO, "overdue %llu\n",
				      (unsigned long long)((now - deadline) / USEC_PER_MS));
		(void)poll(NULL, 0, PAUSE_MS);
	}
}

int main(int argc, char **argv)
{
	struct guard_page *page = argc == 2 ? guard_file_map(guard_file_make(argv[1])) : NULL;
	usec_t end = clock_boottime() + PHASE;
	struct guard_slot *slot;
	pid_t guest;

	CHECK(page);
	atomic_store(&page->deadline, clock_boottime() + timing_lan.lease);
	guest = fork();
	CHECK(guest >= 0);
	if (guest == 0)
		run_guest(page);
	slot = guard_slot(page, 0);
	atomic_store(&slot->pid, (uint64_t)guest);
	atomic_store(&slot->start_time, process_start_time(guest));
	atomic_store(&slot->guarded, 1);
	atomic_store(&slot->order, atomic_load(&page->deadline));
	atomic_store(&slot->state, GUARD_RUNNING);
	slot->vm[0] = 'a';
	while (clock_boottime() < end) {
		atomic_store(&page->deadline, clock_boottime() + timing_lan.lease);
		(void)poll(NULL, 0, (int)(timing_lan.renew / USEC_PER_MS));
	}
	(void)poll(NULL, 0, (int)((timing_lan.lease + PHASE) / USEC_PER_MS));
	return kill(guest, SIGKILL) == 0 ? 0 : 1;
}
