/* SPDX-License-Identifier: Apache-2.0
 * Describes the container to its node: its health, its services, its system and its memory. */
#include "features/containers/init/channel.h"
#include "features/containers/init/files.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#define RELEASE_BYTES 4096
#define NAME_KEY      "\nPRETTY_NAME="
#define SIGNALLED     128

/* A container that keeps its root and has no check does not respond, as in earlier releases. */
json_t *status_health(const json_t *arguments)
{
	enum health worst = HEALTHY;

	(void)arguments;
	if (services_are_idle())
		return json_string(health_names[STARTING]);
	if (!services->layer && !services->check.exists)
		return records_find(services->image, "check", NULL) ? json_string(health_names[HEALTHY]) : NULL;
	FOR_EACH_SERVICE (s)
		if (service_health(s) != HEALTHY && worst != UNHEALTHY)
			worst = service_health(s);
	return json_string(health_names[worst]);
}

json_t *status_services(const json_t *arguments)
{
	static const char *const states[] = {"waiting", "running", "restarting", "completed", "failed", "stopped"};
	json_t *list = json_array();

	(void)arguments;
	FOR_EACH_SERVICE (s) {
		int status = WIFSIGNALED(s->status) ? SIGNALLED + WTERMSIG(s->status) : WEXITSTATUS(s->status);

		(void)json_array_append_new(list, json_pack("{s:s, s:s, s:s, s:I, s:i, s:s}", "name", s->name, "state",
							    states[s->state], "health", health_names[service_health(s)],
							    "restarts", (json_int_t)s->restarts, "exit-status", status,
							    "check-output", s->check.last));
	}
	return list;
}

/* The container may have put a pipe there. */
static void read_release(char ret[RELEASE_BYTES])
{
	int fd = open_below(services->root, "/etc/os-release", O_RDONLY | O_NONBLOCK);

	if (fd < 0)
		fd = open_below(services->root, "/usr/lib/os-release", O_RDONLY | O_NONBLOCK);
	memset(ret, 0, RELEASE_BYTES);
	ret[0] = '\n';
	if (fd < 0)
		return;
	(void)!read(fd, ret + 1, RELEASE_BYTES - 2);
	(void)close(fd);
}

json_t *status_system(const json_t *arguments)
{
	char release[RELEASE_BYTES];
	struct utsname kernel = {0};
	const char *name;

	(void)arguments;
	(void)uname(&kernel);
	read_release(release);
	name = strstr(release, NAME_KEY) ? strstr(release, NAME_KEY) + strlen(NAME_KEY) : "Linux";
	name += *name == '"';
	return json_pack("{s:o*, s:s}", "pretty-name", json_stringn(name, strcspn(name, "\"\n")), "kernel-release",
			 kernel.release);
}

json_t *status_memory(const json_t *arguments)
{
	(void)arguments;
	return json_pack("{s:I, s:I}", "total-bytes", (json_int_t)read_number("/proc/meminfo", "MemTotal:", 10) << 10,
			 "available-bytes", (json_int_t)read_number("/proc/meminfo", "MemAvailable:", 10) << 10);
}
