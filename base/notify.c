/* SPDX-License-Identifier: Apache-2.0
 * What a service manager wants to hear. */
#include "base/notify.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define ALIVE_EVERY    (200 * USEC_PER_MS)
#define TIMEOUT_SHORT  USEC_PER_SEC /* below the lease of every timing profile */
#define STALL          (TIMEOUT_SHORT / 4)
#define PROBATION      (60 * USEC_PER_SEC)
#define PROBATION_LONG (3600 * USEC_PER_SEC)

static struct {
	usec_t last_turn, prompt_since;
	usec_t probation; /* time without a stall before the timeout is shortened */
	bool is_short;
} watchdog = {.probation = PROBATION};

void notify_say(const char *state)
{
	const char *path = getenv("NOTIFY_SOCKET");
	struct sockaddr_un at = {.sun_family = AF_UNIX};
	size_t n = path ? strlen(path) : 0;
	int fd;

	if (n == 0 || n >= sizeof at.sun_path)
		return;
	memcpy(at.sun_path, path, n);
	if (path[0] == '@')
		at.sun_path[0] = '\0'; /* a name without a file */
	fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return;
	(void)sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&at,
		     (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n));
	(void)close(fd);
}

/* WatchdogSec of the unit; 0: it has no watchdog. */
static usec_t unit_timeout(void)
{
	const char *value = getenv("WATCHDOG_USEC");

	return value ? strtoull(value, NULL, 10) : 0;
}

static void set_short(bool is_short)
{
	char message[48];

	if (watchdog.is_short == is_short)
		return;
	watchdog.is_short = is_short;
	if (unit_timeout() <= TIMEOUT_SHORT)
		return;
	(void)snprintf(message, sizeof message, "WATCHDOG_USEC=%llu",
		       (unsigned long long)(is_short ? TIMEOUT_SHORT : unit_timeout()));
	notify_say(message);
}

void notify_relax(void)
{
	watchdog.probation = PROBATION_LONG;
	watchdog.last_turn = 0;
	set_short(false);
}

static void adapt_timeout(usec_t now)
{
	if (watchdog.last_turn && now > watchdog.last_turn + STALL)
		notify_relax();
	if (watchdog.last_turn == 0)
		watchdog.prompt_since = now;
	watchdog.last_turn = now;
	set_short(now >= watchdog.prompt_since + watchdog.probation);
}

void notify_alive(usec_t now)
{
	static usec_t next;

	adapt_timeout(now);
	if (now < next)
		return;
	next = now + ALIVE_EVERY;
	notify_say("WATCHDOG=1");
}
