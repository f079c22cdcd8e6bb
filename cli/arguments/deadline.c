/* SPDX-License-Identifier: Apache-2.0
 * --timeout: one deadline for the whole command. */
#include "cli/arguments/deadline.h"

#include "cli/arguments/size.h"

#include <signal.h>
#include <unistd.h>

#define GRACE_SEC   2u
#define SECONDS_MAX (3650ull * 86400)

static usec_t duration, deadline; /* deadline is 0 without --timeout */
static volatile sig_atomic_t alarm_exit_code;

static void on_alarm(int)
{
	static const char text[] = "kedge: timed out (see --timeout)\n";

	(void)!write(STDERR_FILENO, text, sizeof text - 1);
	_exit(alarm_exit_code);
}

static void arm(void)
{
	deadline = clock_boottime() + duration;
	(void)alarm((unsigned)(duration / USEC_PER_SEC) + 2 * GRACE_SEC);
}

int deadline_start(const char *timeout, int exit_code, struct err *e)
{
	uint64_t seconds;

	if (!timeout)
		return 0;
	if ((!duration_parse(timeout, &seconds) && !size_parse(timeout, &seconds)) || seconds > SECONDS_MAX)
		return err_set(e, PROTO_E_INVALID,
			       "--timeout: invalid duration '%.40s': use a value such as 10s or 5m, up to 3650d",
			       timeout);
	duration = seconds * USEC_PER_SEC;
	alarm_exit_code = exit_code;
	(void)signal(SIGALRM, on_alarm);
	arm();
	return 0;
}

void deadline_disarm(void)
{
	(void)alarm(0);
}

void deadline_restart(void)
{
	if (deadline)
		arm();
}

void deadline_clear(void)
{
	deadline_disarm();
	deadline = 0;
}

usec_t deadline_or(usec_t fallback)
{
	return deadline ? deadline : clock_boottime() + fallback;
}

usec_t deadline_request(usec_t fallback)
{
	usec_t now = clock_boottime(),
	       grace = duration < GRACE_SEC * USEC_PER_SEC ? duration : GRACE_SEC * USEC_PER_SEC;

	if (!deadline)
		return fallback;
	return deadline > now + grace ? deadline - now : grace;
}

bool deadline_passed(void)
{
	return deadline && clock_boottime() >= deadline;
}

unsigned deadline_seconds(void)
{
	return (unsigned)((deadline_request(0) + USEC_PER_SEC - 1) / USEC_PER_SEC);
}
