/* SPDX-License-Identifier: Apache-2.0
 * A service manager hears that the agent is ready, and that it lives. */
#include "base/notify.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

/* A manager at a name without a file, which nobody has to remove. */
static int listen_as(char name[64])
{
	struct sockaddr_un at = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	(void)snprintf(name, 64, "@kedge-notify-%d", (int)getpid());
	memcpy(at.sun_path + 1, name + 1, strlen(name) - 1);
	assert_int_equal(bind(fd, (struct sockaddr *)&at, offsetof(struct sockaddr_un, sun_path) + strlen(name)), 0);
	return fd;
}

static void assert_heard(int fd, const char *what)
{
	char text[64] = "";

	(void)!recv(fd, text, sizeof text - 1, 0);
	assert_string_equal(text, what);
}

static void it_says_what_it_is_asked_for(void **)
{
	char name[64], too_long[200];
	int fd = listen_as(name);

	assert_int_equal(unsetenv("NOTIFY_SOCKET"), 0);
	notify_say("READY=1");
	assert_heard(fd, "");
	assert_int_equal(setenv("NOTIFY_SOCKET", name, 1), 0);
	notify_say("READY=1");
	assert_heard(fd, "READY=1");
	notify_alive(USEC_PER_SEC);
	notify_alive(USEC_PER_SEC + 199 * USEC_PER_MS);
	assert_heard(fd, "WATCHDOG=1");
	assert_heard(fd, "");
	notify_alive(USEC_PER_SEC + 200 * USEC_PER_MS);
	assert_heard(fd, "WATCHDOG=1");
	memset(too_long, 'x', sizeof too_long - 1);
	too_long[sizeof too_long - 1] = '\0';
	assert_int_equal(setenv("NOTIFY_SOCKET", too_long, 1), 0);
	notify_say("READY=1");
	assert_int_equal(unsetenv("NOTIFY_SOCKET"), 0);
	(void)close(fd);
}

/* Runs the loop for @seconds, with @gap_ms between turns. Returns the last timeout requested, or 0. */
static usec_t run_loop(int fd, unsigned seconds, unsigned gap_ms)
{
	static usec_t now = 1200 * USEC_PER_MS; /* where the previous test ended */
	usec_t timeout = 0;
	char text[64];
	ssize_t n;

	for (usec_t end = now + seconds * USEC_PER_SEC; now < end;) {
		now += gap_ms * USEC_PER_MS;
		notify_alive(now);
		while ((n = recv(fd, text, sizeof text - 1, 0)) > 0) {
			text[n] = '\0';
			if (strncmp(text, "WATCHDOG_USEC=", 14) == 0)
				timeout = strtoull(text + 14, NULL, 10);
		}
	}
	return timeout;
}

static void the_timeout_is_short_only_on_a_responsive_host(void **)
{
	char name[64];
	int fd = listen_as(name);

	assert_int_equal(setenv("NOTIFY_SOCKET", name, 1), 0);
	assert_int_equal(setenv("WATCHDOG_USEC", "30000000", 1), 0);
	assert_int_equal(run_loop(fd, 59, 20), 0);
	assert_int_equal(run_loop(fd, 2, 20), USEC_PER_SEC);
	assert_int_equal(run_loop(fd, 1, 500), 30 * USEC_PER_SEC);
	assert_int_equal(run_loop(fd, 7200, 3000), 0);
	assert_int_equal(run_loop(fd, 3601, 200), USEC_PER_SEC);
	notify_relax();
	assert_int_equal(run_loop(fd, 3599, 200), 30 * USEC_PER_SEC);
	assert_int_equal(unsetenv("WATCHDOG_USEC"), 0); /* a disabled watchdog stays disabled */
	assert_int_equal(run_loop(fd, 10, 200), 0);
	(void)close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_says_what_it_is_asked_for),
		cmocka_unit_test(the_timeout_is_short_only_on_a_responsive_host),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
