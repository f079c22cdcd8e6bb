/* SPDX-License-Identifier: Apache-2.0
 * Guests that nobody watches, and what is left of such that are gone. */
#include "agent/host/strays.h"

#include <dirent.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define GUARD_TRIES    4
#define END_PATIENCE   (5 * USEC_PER_SEC)
#define GUARD_PATIENCE (USEC_PER_SEC) /* the lease may end at any time: then guests are stopped without a guard */

bool strays_has_slot(struct guard_page *page, int32_t pid)
{
	uint64_t start = process_start_time(pid);

	for (size_t i = 0; i < SLOTS_MAX; i++) {
		const struct guard_slot *s = guard_slot(page, i);

		if (s->vm[0] && atomic_load(&s->pid) == (uint64_t)pid && atomic_load(&s->start_time) == start)
			return true;
	}
	return false;
}

/* ---- first aid ---- */

static void libvirt_folder(const char *dir, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%.1000s/libvirt/", dir);
}

bool strays_are_possible(const char *dir)
{
	char path[PATH_BYTES_MAX + 32];
	int32_t pid;

	(void)snprintf(path, sizeof path, "%s/run/guard.page", dir);
	if (access(path, F_OK) == 0)
		return true;
	libvirt_folder(dir, path);
	return process_find_guests(path, &pid, 1) > 0;
}

/* @page NULL: every guest. */
static bool stop_unwatched(const char *dir, struct guard_page *page)
{
	char path[PATH_BYTES_MAX];
	int32_t *pids = xcalloc(VMS_MAX, sizeof *pids);
	bool stopped = false;
	size_t n;

	libvirt_folder(dir, path);
	n = process_find_guests(path, pids, VMS_MAX);
	for (size_t i = 0; i < n; i++) {
		int pidfd = page && strays_has_slot(page, pids[i]) ? -1 : process_open_guest(pids[i], NULL, path);

		if (pidfd < 0)
			continue;
		log_warning("froze process %d, which runs a guest that no guard watches", (int)pids[i]);
		process_freeze(pidfd);
		(void)close(pidfd);
		stopped = true;
	}
	free(pids);
	return stopped;
}

bool strays_stop(const char *dir)
{
	int32_t pid;

	if (process_find_programs("kedge-guard", dir, &pid, 1) || process_find_programs("kedge-spare", dir, &pid, 1))
		return false;
	return stop_unwatched(dir, NULL);
}

void strays_watch(const char *dir, bool stopped, struct guard_link **ret, struct guard_page **ret_page)
{
	struct err e = {0};
	int rc = -1;

	for (int i = 0; rc < 0 && i < GUARD_TRIES; i++) {
		rc = guard_link_open(dir, GUARD_PATIENCE, ret, ret_page, &e);
		if (rc < 0 && i == 0)
			stopped |= stop_unwatched(dir, NULL);
	}
	if (rc < 0) {
		log_error("%s", e.text);
		return;
	}
	(void)stop_unwatched(dir, *ret_page);
	if (stopped) /* maybe after the guard had looked: it lets go on what may */
		atomic_fetch_add(&(*ret_page)->stops, 1);
	guard_link_kick(*ret);
}

/* ---- the last of them ---- */

/* Those that the guard's page names, also where a libvirtd runs them, and those that it does not. */
static size_t open_all(const char *dir, struct pollfd *ret)
{
	char path[PATH_BYTES_MAX + 8];
	int32_t *pids = xcalloc(VMS_MAX, sizeof *pids);
	struct guard_page *page;
	size_t n_found, n = 0;
	int fd;

	(void)snprintf(path, sizeof path, "%.1000s/run", dir);
	fd = guard_file_find(path);
	page = fd >= 0 ? guard_file_map(fd) : NULL;
	for (size_t i = 0; page && i < SLOTS_MAX; i++) {
		const struct guard_slot *s = guard_slot(page, i);

		if (s->vm[0])
			ret[n++].fd = process_open_same((int32_t)atomic_load(&s->pid), atomic_load(&s->start_time));
	}
	libvirt_folder(dir, path);
	n_found = process_find_guests(path, pids, VMS_MAX);
	for (size_t i = 0; i < n_found; i++)
		if (!page || !strays_has_slot(page, pids[i]))
			ret[n++].fd = process_open_guest(pids[i], NULL, path);
	if (page)
		(void)munmap(page, sizeof *page);
	if (fd >= 0)
		(void)close(fd);
	free(pids);
	return n;
}

size_t strays_end(const char *dir)
{
	struct pollfd *guests = xcalloc(SLOTS_MAX + VMS_MAX, sizeof *guests);
	usec_t end = clock_boottime() + END_PATIENCE;
	size_t n = open_all(dir, guests), killed = 0;

	for (size_t i = 0; i < n; i++)
		killed += guests[i].fd >= 0 && process_signal(guests[i].fd, SIGKILL) == 0;
	for (size_t i = 0; i < n; i++) {
		usec_t now = clock_boottime();

		if (guests[i].fd < 0)
			continue;
		guests[i].events = POLLIN;
		if (poll(&guests[i], 1, now < end ? (int)((end - now) / USEC_PER_MS) : 0) == 0)
			log_error("a killed guest is blocked on a hung disk");
		(void)close(guests[i].fd);
	}
	free(guests);
	return killed;
}

/* ---- libvirt's notes ---- */

/* NAME.pid has the number, NAME.xml is what makes libvirt believe that the guest runs. */
static bool is_there(const char *root, const char *folder, const char *vm)
{
	char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 32];
	struct buf text = {0};
	int pidfd = -1;

	(void)snprintf(path, sizeof path, "%s/%s.pid", folder, vm);
	if (file_read(path, 64, &text, NULL) == 0) {
		buf_append(&text, "", 1);
		pidfd = process_open_guest((int32_t)strtol((char *)text.data, NULL, 10), vm, root);
	}
	buf_free(&text);
	if (pidfd >= 0)
		(void)close(pidfd);
	return pidfd >= 0;
}

void strays_forget(const char *root)
{
	static const char *const ends[] = {"xml", "pid"};
	char folder[PATH_BYTES_MAX + 16], path[PATH_BYTES_MAX + NAME_BYTES_MAX + 32], vm[NAME_BYTES_MAX];
	struct dirent *entry;
	DIR *dir;

	(void)snprintf(folder, sizeof folder, "%s/run/qemu", root);
	dir = opendir(folder);
	while (dir && (entry = readdir(dir))) {
		size_t n = strlen(entry->d_name);

		if (n > 4 && strcmp(entry->d_name + n - 4, ".new") == 0) /* a crash has interrupted its rewrite */
			(void)unlinkat(dirfd(dir), entry->d_name, 0);
		if (n <= 4 || n - 4 >= sizeof vm || strcmp(entry->d_name + n - 4, ".xml") != 0)
			continue;
		(void)snprintf(vm, sizeof vm, "%.*s", (int)(n - 4), entry->d_name);
		for (size_t i = 0; !is_there(root, folder, vm) && i < ARRAY_LEN(ends); i++) {
			(void)snprintf(path, sizeof path, "%s/%s.%s", folder, vm, ends[i]);
			(void)unlink(path);
		}
	}
	if (dir)
		(void)closedir(dir);
}
