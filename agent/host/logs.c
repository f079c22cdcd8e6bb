/* SPDX-License-Identifier: Apache-2.0
 * Logs of guests: a worker looks at all of them every ten seconds. */
#include "agent/host/logs.h"

#include "agent/host/guest_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#define LOOK_EVERY     (10 * USEC_PER_SEC)
#define LOG_BYTES_MAX  (8 << 20)
#define LOG_BYTES_KEPT (1 << 20)

/* For console logs in memory. */
#define MEMORY_LOOK_EVERY    (2 * USEC_PER_SEC)
#define MEMORY_LOG_BYTES_MAX (2 << 20)
#define DRAIN_EVERY          (250 * USEC_PER_MS)

static const char *const folders[] = {"console", "libvirt/log/qemu"};

struct logs {
	uv_loop_t *loop;
	const struct node *node;
	char dir[PATH_BYTES_MAX];
	char memory[PATH_BYTES_MAX]; /* the guest directory of an encrypted node, or "" */
	bool has_old_logs;
	uv_work_t work;
	bool is_working;
	usec_t next;
	struct buf names; /* of VMs that have logs here, each with its zero */
};

static bool is_in_memory(const struct logs *l, const char *folder)
{
	return l->memory[0] && folder == folders[0];
}

static void path_of(const struct logs *l, const char *folder, const char *vm, const char *end, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%.900s/%s/%.64s%s", is_in_memory(l, folder) ? l->memory : l->dir, folder,
		       vm, end);
}

/* [worker] QEMU appends to the open file, so that it is emptied, not replaced; what came last is kept beside it. */
static void trim(const char *path, off_t bytes_max, size_t bytes_kept)
{
	char kept[PATH_BYTES_MAX + 4];
	char *text = NULL;
	struct stat st;
	ssize_t n;
	int fd = open(path, O_RDWR | O_CLOEXEC);

	if (fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size > bytes_max) {
		(void)snprintf(kept, sizeof kept, "%s.1", path);
		text = xcalloc(1, bytes_kept);
		n = pread(fd, text, bytes_kept, st.st_size - (off_t)bytes_kept);
		if (n > 0 && file_replace(kept, text, (size_t)n, 0600, NULL) < 0)
			log_warning("cannot rotate %s; earlier output is discarded",
				    path); /* a full disk needs the room */
		(void)!ftruncate(fd, 0);
	}
	free(text);
	if (fd >= 0)
		(void)close(fd);
}

static void work_cb(uv_work_t *work)
{
	struct logs *l = work->data;
	char path[PATH_BYTES_MAX];

	if (l->has_old_logs)
		l->has_old_logs = guest_files_drain(l->dir, l->memory);
	for (size_t i = 0; i < ARRAY_LEN(folders); i++) {
		const struct dirent *entry;
		DIR *dir;

		path_of(l, folders[i], "", "", path);
		dir = opendir(path);
		while (dir && (entry = readdir(dir))) {
			size_t n = strlen(entry->d_name);

			if (n <= 4 || n >= NAME_BYTES_MAX + 4 || strcmp(entry->d_name + n - 4, ".log") != 0)
				continue;
			buf_append(&l->names, entry->d_name, n - 4);
			buf_append(&l->names, "", 1);
			path_of(l, folders[i], entry->d_name, "", path);
			if (is_in_memory(l, folders[i]))
				trim(path, MEMORY_LOG_BYTES_MAX, GUEST_FILES_KEPT_BYTES);
			else
				trim(path, LOG_BYTES_MAX, LOG_BYTES_KEPT);
		}
		if (dir)
			(void)closedir(dir);
	}
}

static void forget(const struct logs *l, const char *vm)
{
	static const char *const ends[] = {".log", ".log.1", ".log.owner"};
	char path[PATH_BYTES_MAX];

	for (size_t i = 0; i < ARRAY_LEN(folders); i++)
		for (size_t k = 0; k < ARRAY_LEN(ends); k++) {
			path_of(l, folders[i], vm, ends[k], path);
			(void)unlink(path);
		}
}

/* On the loop, so that no VM of that name begins meanwhile. An old state may not know a VM that is there (L6). */
static void worked_cb(uv_work_t *work, int status)
{
	struct logs *l = work->data;

	(void)status;
	l->is_working = false;
	for (size_t at = 0; at < l->names.len && node_knows(l->node); at += strlen((char *)l->names.data + at) + 1)
		if (!node_find_vm(l->node, (char *)l->names.data + at))
			forget(l, (char *)l->names.data + at);
	buf_free(&l->names);
}

void logs_step(struct logs *l)
{
	usec_t now = clock_boottime();

	if (now < l->next || l->is_working)
		return;
	l->next = now + (l->has_old_logs ? DRAIN_EVERY : l->memory[0] ? MEMORY_LOOK_EVERY : LOOK_EVERY);
	l->is_working = uv_queue_work(l->loop, &l->work, work_cb, worked_cb) == 0;
}

struct logs *logs_new(struct uv_loop_s *loop, const char *dir, const struct node *node)
{
	struct logs *l = xcalloc(1, sizeof *l);

	l->loop = loop;
	l->node = node;
	l->work.data = l;
	(void)snprintf(l->dir, sizeof l->dir, "%s", dir);
	return l;
}

void logs_set_guest_dir(struct logs *l, const char *guest_dir, const struct guests *guests)
{
	if (strcmp(guest_dir, l->dir) == 0)
		return;
	text_fit(l->memory, sizeof l->memory, guest_dir);
	l->has_old_logs = guest_files_move(l->dir, guest_dir, guests);
}

struct logs *logs_free(struct logs *l)
{
	free(l);
	return NULL;
}
