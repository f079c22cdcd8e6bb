/* SPDX-License-Identifier: Apache-2.0
 * Runs the health check of a service by Docker's rules, and keeps the end of its output. */
#include "features/containers/init/init.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SETTING_MAX 100000000
#define LOG_SECONDS 60 /* between the reports of failures that change nothing */
#define READS_MAX   512

const char *const health_names[] = {"starting", "healthy", "unhealthy"};

static long setting(const struct service *s, const char *key, const char *otherwise)
{
	long value = strtol(records_find(s->image, key, otherwise), NULL, 10);

	return value < SETTING_MAX ? value : SETTING_MAX;
}

static long interval_of(const struct service *s)
{
	long usual = setting(s, "check-interval", "30"), early = setting(s, "check-start-interval", "5");

	return s->check.state == STARTING && early < usual ? early : usual;
}

static void close_pipe(struct check *c)
{
	if (c->pipe >= 0)
		(void)close(c->pipe);
	c->pipe = -1;
}

void health_begin(struct service *s)
{
	struct check *c = &s->check;

	close_pipe(c);
	c->exists = records_find(s->image, "check", NULL) &&
		    strcmp(records_find(s->settings, "healthcheck", ""), "none") != 0;
	c->state = STARTING;
	c->probe = 0;
	c->failures = 0;
	c->due = clock_uptime() + interval_of(s);
	c->counts_from = clock_uptime() + setting(s, "check-start-period", "0") + setting(s, "check-interval", "30");
}

/* As one line of ASCII, because it goes into the log and into JSON. */
static void collect(struct check *c)
{
	char piece[OUTPUT_BYTES / 2];
	ssize_t n;

	for (int i = 0; i < READS_MAX && c->pipe >= 0 && (n = read(c->pipe, piece, sizeof piece)) > 0; i++) {
		size_t length = strlen(c->output), room = sizeof c->output - 1 - (size_t)n;

		if (length > room) {
			memmove(c->output, c->output + length - room, room);
			length = room;
		}
		for (ssize_t k = 0; k < n; k++)
			c->output[length++] = piece[k] >= ' ' && piece[k] <= '~' ? piece[k] : ' ';
		c->output[length] = '\0';
	}
}

static void conclude(struct service *s, bool has_passed, const char *silence)
{
	struct check *c = &s->check;
	enum health before = c->state;
	long now = clock_uptime();

	collect(c);
	close_pipe(c);
	for (size_t n = strlen(c->output); n > 0 && c->output[n - 1] == ' '; n--)
		c->output[n - 1] = '\0';
	(void)snprintf(c->last, sizeof c->last, "%s", c->output[0] || has_passed ? c->output : silence);
	if (has_passed) {
		c->failures = 0;
		c->state = HEALTHY;
	} else if (c->state != STARTING || now >= c->counts_from) {
		c->counts_from = now + setting(s, "check-interval", "30");
		if (++c->failures >= setting(s, "check-retries", "3"))
			c->state = UNHEALTHY;
	}
	c->probe = 0;
	c->due = now + interval_of(s);
	if (!has_passed &&
	    (c->state != before || (c->state != UNHEALTHY && (!c->logged_at || now >= c->logged_at + LOG_SECONDS)))) {
		service_say(s, "the health check has failed: %s", c->last);
		c->logged_at = now;
	}
	if (c->state != before)
		service_say(s, "the program is %s", health_names[c->state]);
}

static void begin_probe(struct service *s)
{
	struct check *c = &s->check;
	int ends[2];

	c->output[0] = '\0';
	c->probe = -1;
	if (pipe2(ends, O_CLOEXEC) == 0) {
		(void)fcntl(ends[0], F_SETFL, O_NONBLOCK);
		(void)fchmod(ends[1], 0666);
		c->pipe = ends[0];
		c->probe = program_start_check(s, ends[1]);
		(void)close(ends[1]);
	}
	c->due = clock_uptime() + setting(s, "check-timeout", "30") + 1; /* the current second has begun */
	if (c->probe < 0)
		conclude(s, false, "it could not be started");
}

void health_step(struct service *s)
{
	struct check *c = &s->check;

	collect(c);
	if (!c->exists || clock_uptime() < c->due)
		return;
	if (!c->probe) {
		begin_probe(s);
		return;
	}
	(void)kill(-c->probe, SIGKILL);
	conclude(s, false, "it has timed out");
}

void health_child_exited(struct service *s, pid_t pid, int status)
{
	if (pid == s->check.probe)
		conclude(s, status == 0, "it has printed nothing");
}
