/* SPDX-License-Identifier: Apache-2.0
 * The node's folder: what lies in it, whose it is, and the guests that run from it, before all else. */
#include "agent/agent.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOCK_WAIT  (3 * USEC_PER_SEC) /* for an agent that was just killed: the kernel takes a while to end it */
#define LOCK_AGAIN (20 * USEC_PER_MS)

void folder_path(const struct agent *agent, const char *file, char ret[PATH_BYTES_MAX + 32])
{
	(void)snprintf(ret, PATH_BYTES_MAX + 32, "%s/%s", agent->config.dir, file);
}

/* Keys, tokens and user-data lie in it. A copy of the folder's content is in a folder with whatever rights that has.
 * Passing through is allowed: a hypervisor without rights has to reach its files. */
static void close_to_others(const char *path)
{
	struct stat st;

	if (stat(path, &st) < 0 || (st.st_mode & 066) == 0)
		return;
	if (chmod(path, st.st_mode & 07711) < 0)
		log_error("%s is readable by other users: chmod: %s", path, strerror(errno));
	else
		log_warning("%s was readable by other users; permissions corrected", path);
}

int folder_make(const struct agent *agent, struct err *e)
{
	static const char *const names[] = {"run", "raft", "console", "log", "images", "pki"};
	char path[PATH_BYTES_MAX + 32];
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(names); i++) {
		(void)snprintf(path, sizeof path, "%s/%s", agent->config.dir, names[i]);
		rc = file_make_folder(path, 0700, e);
		close_to_others(path);
	}
	close_to_others(agent->config.dir);
	/* Builds run there as another user. */
	(void)snprintf(path, sizeof path, "%s/images", agent->config.dir);
	if (rc == 0 && chmod(path, 0711) < 0)
		log_warning("chmod %s, ignoring: %s", path, strerror(errno));
	return rc;
}

int folder_lock(struct agent *agent, struct err *e)
{
	char path[PATH_BYTES_MAX + 32];
	int fd;

	if (agent->is_locked)
		return 0;
	(void)snprintf(path, sizeof path, "%s/run/kedged.lock", agent->config.dir);
	for (usec_t end = clock_boottime() + LOCK_WAIT;;) {
		fd = file_lock(path, e); /* kept open: it goes with the process */
		if (fd != -EWOULDBLOCK || clock_boottime() >= end)
			break;
		(void)usleep(LOCK_AGAIN);
	}
	if (fd == -EWOULDBLOCK)
		return err_set(e, fd, "kedged is already running in %s", agent->config.dir);
	agent->is_locked = fd >= 0;
	return fd < 0 ? fd : 0;
}

void folder_care(struct agent *agent, const char *path)
{
	const char *dir = agent->config.dir;
	struct err e = {0};
	bool stopped;
	int rc;

	if (config_folder(path, agent->config.dir, &e) < 0 || !strays_are_possible(dir))
		return;
	stopped = strays_stop(dir);
	rc = folder_make(agent, &e);
	if (rc == 0)
		rc = folder_lock(agent, &e);
	if (rc != -EWOULDBLOCK)
		strays_watch(dir, stopped, &agent->guard, &agent->page);
}
