/* SPDX-License-Identifier: Apache-2.0
 * Starts, restarts and stops the services of a container.
 *
 *     WAITING --> RUNNING --> COMPLETED or FAILED          DISABLED
 *                  ^   |
 *                  |   v
 *                RESTARTING
 *
 * A service waits for those that it is after, and stops before them. One that is alone is never restarted here: its
 * exit powers the VM off, and the cluster decides. So does the end of all services. A job that has completed leaves
 * a mark in its layer, so that a failover does not run it again while the others continue. */
#include "features/containers/init/init.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define SERVICES_MAX   24
#define STOP_SECONDS   15 /* for a program that cannot get its stop signal; others have the VM's shutdown-timeout */
#define WAIT_SECONDS   3600
#define UP_SECONDS     3  /* without a check, it is healthy after this long */
#define STABLE_SECONDS 10 /* and its earlier failures no longer count */
#define PAUSE_SECONDS  60 /* the longest one before a restart */
#define CRASHES        2  /* in a row make it unhealthy */

struct service services[SERVICES_MAX];
size_t n_services;

static bool is_idle, is_ending;

void services_read(const char *settings)
{
	const char *rest = records_without_idle(settings);

	is_idle = rest != settings;
	do {
		struct service *s = &services[n_services++];

		rest = records_split(rest, "service", &s->settings);
		s->name = records_find(s->settings, s == services ? "name" : "service", "");
		s->log = s->check.pipe = -1;
		if (is_idle || records_find(s->settings, "disabled", NULL))
			s->state = DISABLED;
		if (s->name[0] && s->state != DISABLED)
			log_begin(s);
	} while (*rest && n_services < SERVICES_MAX);
}

struct service *services_find(const char *name)
{
	FOR_EACH_SERVICE (s)
		if (!name || !name[0] || strcmp(s->name, name) == 0)
			return s;
	return NULL;
}

bool services_are_idle(void)
{
	return is_idle;
}

enum health service_health(const struct service *s)
{
	long up = s->state == RUNNING ? clock_uptime() - s->since : 0;

	if (s->state == COMPLETED || s->state == DISABLED)
		return HEALTHY;
	if (s->state == FAILED || (s->failures >= CRASHES && up < STABLE_SECONDS))
		return UNHEALTHY;
	if (s->state != RUNNING || records_find(s->settings, "job", NULL))
		return STARTING;
	return s->check.exists ? s->check.state : up >= UP_SECONDS ? HEALTHY : STARTING;
}

/* ---- starting ---- */

static const char *mark_of(const struct service *s)
{
	static char path[PATH_BYTES];

	(void)snprintf(path, sizeof path, "%s/completed", s->layer ? s->layer : "/none");
	return path;
}

/* The service that @record makes its own wait for, or NULL. */
static const struct service *dependency_in(const char *record)
{
	return strncmp(record, "after", strlen("after")) == 0 ? services_find(strchr(record, '=') + 1) : NULL;
}

static bool may_start(const struct service *s)
{
	for (const char *r = s->settings; *r && clock_uptime() < WAIT_SECONDS; r = record_next(r)) {
		const struct service *first = dependency_in(r);

		if (!first || first->state == COMPLETED || first->state == DISABLED)
			continue;
		if (first->state == WAITING || record_value(r, "after-completed") ||
		    (record_value(r, "after-healthy") && service_health(first) != HEALTHY))
			return false;
	}
	return true;
}

static void start(struct service *s)
{
	if (s->state == WAITING && s->name[0] && access(mark_of(s), F_OK) == 0) {
		s->state = COMPLETED;
		return;
	}
	s->restarts += s->state == RESTARTING;
	s->pid = program_start(s);
	s->state = RUNNING;
	s->since = clock_uptime();
	s->due = 0;
	health_begin(s);
}

/* ---- ending ---- */

static void report_exit(const struct service *s, int status)
{
	const char *cause = watch_memory() && status != 0 ? ": out of memory" : "";

	if (WIFSIGNALED(status))
		service_say(s, "the program was ended by signal %d%s", WTERMSIG(status), cause);
	else
		service_say(s, "the program exited with status %d%s", WEXITSTATUS(status), cause);
}

static bool restarts(const struct service *s)
{
	const char *policy = records_find(s->settings, "restart", "always");
	long retries = strtol(records_find(s->settings, "max-retries", "0"), NULL, 10);

	if (!s->name[0] || is_ending || strcmp(policy, "no") == 0)
		return false;
	return strcmp(policy, "on-failure") != 0 || (s->status != 0 && (retries == 0 || s->failures <= retries));
}

/* A job that is reported as complete does not run again, so its data comes first. */
static void conclude(struct service *s, int status)
{
	s->pid = 0;
	s->status = status;
	s->failures = clock_uptime() - s->since < STABLE_SECONDS ? s->failures + 1 : 1;
	s->state = restarts(s) ? RESTARTING : status == 0 ? COMPLETED : FAILED;
	s->due = clock_uptime() + (s->failures > 6 ? PAUSE_SECONDS : 1L << (s->failures - 1));
	if (s->state != RESTARTING) {
		disks_thaw();
		sync();
	}
	if (s->state == COMPLETED && s->name[0] && !is_ending && records_find(s->settings, "job", NULL)) {
		(void)close(open(mark_of(s), O_WRONLY | O_CREAT | O_CLOEXEC, 0644));
		sync();
	}
	report_exit(s, status);
}

void services_child_exited(pid_t pid, int status)
{
	FOR_EACH_SERVICE (s) {
		health_child_exited(s, pid, status);
		if (s->state == RUNNING && s->pid == pid)
			conclude(s, status);
	}
}

static bool is_needed(const struct service *first)
{
	FOR_EACH_SERVICE (s)
		for (const char *r = s->settings; *r && s->state == RUNNING && s != first; r = record_next(r))
			if (dependency_in(r) == first)
				return true;
	return false;
}

static long ending_since; /* a dependent that ignores its signal must not use up the time of the others */

/* False: it is alone, and has not stopped in time. */
static bool stop(struct service *s)
{
	if (s->state == WAITING || s->state == RESTARTING)
		s->state = DISABLED;
	if (s->state != RUNNING || (is_needed(s) && clock_uptime() < ending_since + STOP_SECONDS))
		return true;
	if (!s->is_signalled) {
		s->is_signalled = true;
		s->due = program_can_stop(s) ? 0 : clock_uptime() + STOP_SECONDS;
		program_stop(s);
	}
	if (!s->due || clock_uptime() < s->due)
		return true;
	service_say(s, "the program did not stop within %d s", STOP_SECONDS);
	s->due = 0;
	(void)kill(s->pid, SIGKILL);
	return s->name[0] != '\0';
}

/* The node reads the last line. The next start runs them all again. */
static void report_end(void)
{
	struct service all = {.name = ""};

	logs_end();
	FOR_EACH_SERVICE (s) {
		if (s->state == FAILED && !all.status)
			all.status = s->status;
		(void)unlink(mark_of(s));
	}
	report_exit(&all, all.status);
}

bool services_step(bool is_stopping)
{
	bool is_alive = is_idle && !is_stopping;

	if (!is_ending)
		ending_since = clock_uptime();
	is_ending = is_stopping;
	FOR_EACH_SERVICE (s) {
		if (is_stopping && !stop(s))
			return false;
		if ((s->state == WAITING && may_start(s)) || (s->state == RESTARTING && clock_uptime() >= s->due))
			start(s);
		if (s->state == RUNNING && !is_stopping)
			health_step(s);
		is_alive |= s->state <= RESTARTING;
	}
	if (!is_alive && services->name[0] && !is_idle)
		report_end();
	return is_alive;
}
