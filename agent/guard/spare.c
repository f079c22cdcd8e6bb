/* SPDX-License-Identifier: Apache-2.0
 * The guard's spare. */
#include "agent/guard/spare.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#define AFTER      (2 * GUARD_BEAT)    /* the deadline: the guard has its chance, and FREEZE_MAX is kept all the same */
#define SLEEP_MAX  (500 * USEC_PER_MS) /* until it notices that there is another guard */
#define FIRST_FILE 3                   /* after the standard ones */

struct spare {
	struct guard_page *page;
	pid_t guard;
	bool is_alone;      /* the guard is gone */
	uint64_t last_beat; /* of that guard */
};

/* False: there is no such process any more. */
static bool stop(const struct guard_slot *s)
{
	int fd = process_open_same((int32_t)atomic_load(&s->pid), atomic_load(&s->start_time));

	if (fd < 0)
		return false;
	process_freeze(fd);
	(void)close(fd);
	return true;
}

/* What the guard holds needs no second stop while it beats: it does that itself. */
static bool is_overdue(const struct guard_slot *s, bool is_late)
{
	uint64_t state = atomic_load(&s->state);

	return s->vm[0] && atomic_load(&s->guarded) && (state == GUARD_RUNNING || (is_late && state == GUARD_HELD));
}

static bool stop_overdue(const struct spare *sp, usec_t now)
{
	struct guard_page *page = sp->page;
	bool is_late = now > atomic_load(&page->beat) + GUARD_LATE, stopped = false;

	for (size_t i = 0; i < SLOTS_MAX; i++)
		if (is_overdue(guard_slot(page, i), is_late))
			stopped |= stop(guard_slot(page, i));
	if (stopped)
		atomic_fetch_add(&page->stops, 1);
	return stopped;
}

/* A process that runs, in slot @from or behind it. */
static bool is_any_left(struct guard_page *page, size_t from)
{
	for (size_t i = from; i < SLOTS_MAX; i++) {
		const struct guard_slot *s = guard_slot(page, i);
		uint64_t start = s->vm[0] ? process_start_time((int32_t)atomic_load(&s->pid)) : 0;

		if (start && start == atomic_load(&s->start_time))
			return true;
	}
	return false;
}

/* The guard is gone, and another one watches this page, or there is nothing to watch. An older one that was put back
 * watches the first slots only. */
static bool is_done(struct spare *sp)
{
	uint64_t beat = atomic_load(&sp->page->beat);

	if (!sp->is_alone) {
		sp->is_alone = getppid() != sp->guard;
		sp->last_beat = beat;
		return false;
	}
	if (beat != sp->last_beat && atomic_load(&sp->page->release) >= GUARD_RELEASE)
		return true;
	return !is_any_left(sp->page, beat != sp->last_beat ? SLOTS_FIRST : 0);
}

static _Noreturn void watch(struct spare *sp)
{
	for (;;) {
		usec_t now = clock_boottime(), due = atomic_load(&sp->page->deadline) + AFTER, wait = SLEEP_MAX;

		if (is_done(sp))
			_exit(0);
		if (now >= due && stop_overdue(sp, now))
			wait = GUARD_BEAT; /* somebody may continue one by hand */
		else if (now < due && due - now < SLEEP_MAX)
			wait = due - now;
		(void)poll(NULL, 0, (int)(wait / USEC_PER_MS) + 1);
	}
}

/* In place: its command line is the guard's but for the program's name, which has as many letters. */
static void rename_process(char *arg0)
{
	static const char guard[] = "kedge-guard";
	size_t n = strlen(arg0), name = strlen(guard);

	_Static_assert(sizeof guard == sizeof SPARE_NAME, "it takes its place");
	if (n >= name && strcmp(arg0 + n - name, guard) == 0)
		memcpy(arg0 + n - name, SPARE_NAME, name);
	(void)prctl(PR_SET_NAME, SPARE_NAME);
}

pid_t spare_start(struct guard_page *page, char *arg0)
{
	struct spare sp = {.page = page, .guard = getpid()};
	sigset_t none;
	pid_t pid = fork();

	if (pid != 0)
		return pid < 0 ? -errno : pid;
	(void)close_range(FIRST_FILE, ~0U, 0); /* above all the lock and the listener: they are the next guard's */
	(void)sigemptyset(&none);
	(void)sigprocmask(SIG_SETMASK, &none, NULL);
	(void)mlockall(MCL_CURRENT | MCL_FUTURE);
	rename_process(arg0);
	watch(&sp);
}
