/* SPDX-License-Identifier: Apache-2.0
 * Gives each line in the console log the name of its service. A process of its own copies each service's output, so a
 * slow console holds back only the writer. */
#include "features/containers/init/init.h"

#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#define LINE_BYTES    4000
#define PARTIAL_MS    1000 /* after which a line without an end is printed */
#define DRAIN_ROUNDS  10
#define DRAIN_STEP_US 200000

void service_say(const struct service *s, const char *format, ...)
{
	char line[PATH_BYTES];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(line, sizeof line, format, ap);
	va_end(ap);
	(void)dprintf(STDERR_FILENO, "%s%skedge-init: %s\n", s->name, s->name[0] ? " | " : "", line);
}

/* One write for each, so that the lines of several services do not mix. */
static void print_line(const char *name, const char *line, size_t n)
{
	char all[LINE_BYTES + PATH_BYTES];
	size_t length = (size_t)snprintf(all, PATH_BYTES - 1, "%.64s | ", name);

	memcpy(all + length, line, n);
	all[length + n] = '\n';
	(void)!write(STDERR_FILENO, all, length + n + 1);
}

[[noreturn]] static void relay(const char *name)
{
	struct pollfd in = {STDIN_FILENO, POLLIN, 0};
	char held[LINE_BYTES];
	size_t length = 0;

	for (;;) {
		ssize_t n = poll(&in, 1, length ? PARTIAL_MS : -1) > 0
				    ? read(in.fd, held + length, sizeof held - length)
				    : 0;
		const char *line = held;

		length += n > 0 ? (size_t)n : 0;
		for (const char *end; (end = memchr(line, '\n', length - (size_t)(line - held))); line = end + 1)
			print_line(name, line, (size_t)(end - line));
		length -= (size_t)(line - held);
		memmove(held, line, length);
		if (length == sizeof held || (length && n <= 0)) {
			print_line(name, held, length);
			length = 0;
		}
	}
}

void log_begin(struct service *s)
{
	int ends[2];
	pid_t pid = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;

	if (pid < 0)
		fail("open the log of service '%s'", s->name);
	if (pid == 0) {
		(void)dup2(ends[0], STDIN_FILENO);
		closefrom(STDERR_FILENO + 1);
		relay(s->name);
	}
	(void)close(ends[0]);
	(void)fchmod(ends[1], 0666); /* any user may open /dev/stdout again */
	s->log = ends[1];
}

void logs_end(void)
{
	for (int round = 0, held = n_services > 1; held > 0 && round < DRAIN_ROUNDS; round++) {
		held = 0;
		FOR_EACH_SERVICE (s) {
			int n = 0;

			held += s->log >= 0 && ioctl(s->log, FIONREAD, &n) == 0 ? n : 0;
		}
		(void)usleep(DRAIN_STEP_US);
	}
}
