/* SPDX-License-Identifier: Apache-2.0
 * Keeps console logs and configuration disks off the disk of an encrypted node. */
#include "agent/host/guest_files.h"

#include "agent/host/guests_internal.h"
#include "base/storage/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_PATH_BYTES (PATH_BYTES_MAX + 2 * NAME_BYTES_MAX)

static void path_of(const char *dir, const char *subdirectory, const char *name, char ret[FILE_PATH_BYTES])
{
	(void)snprintf(ret, FILE_PATH_BYTES, "%.900s/%s/%.100s", dir, subdirectory, name);
}

static bool ends_with(const char *name, const char *suffix)
{
	return strlen(name) > strlen(suffix) && strcmp(name + strlen(name) - strlen(suffix), suffix) == 0;
}

/* QEMU must be able to reach its own files, whatever kedged's umask is. */
int guest_files_open(const char *dir, char ret[PATH_BYTES_MAX], struct err *e)
{
	static const char *const names[] = {"console", "run"};
	char path[FILE_PATH_BYTES];
	int rc;

	text_fit(ret, PATH_BYTES_MAX, dir);
	if (!storage_is_encrypted(dir))
		return 0;
	rc = storage_private_dir(dir, ret, e);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(names); i++) {
		path_of(ret, names[i], "", path);
		if ((mkdir(path, 0711) < 0 && errno != EEXIST) || chmod(path, 0711) < 0)
			rc = err_set(e, -errno, "create %s: %s", path, strerror(errno));
	}
	return rc;
}

/* ---- old logs ---- */

static void append(const char *path, const char *text, size_t n)
{
	int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

	if (fd < 0 || write(fd, text, n) != (ssize_t)n)
		log_debug("cannot append to %s, ignoring: %s", path, strerror(errno));
	if (fd >= 0)
		(void)close(fd);
}

/* What has been moved becomes a hole. Unlike a truncation, that loses nothing that QEMU appends meanwhile, and the
 * position survives a restart of kedged. */
static void move_tail(int fd, const char *to)
{
	off_t from = lseek(fd, 0, SEEK_DATA), end = lseek(fd, 0, SEEK_END);
	bool is_cut = from >= 0 && end - from > GUEST_FILES_KEPT_BYTES;
	ssize_t n, zeroes = 0;
	char *text;

	if (from < 0 || from >= end)
		return;
	if (is_cut)
		from = end - GUEST_FILES_KEPT_BYTES;
	text = xcalloc(1, (size_t)(end - from));
	n = pread(fd, text, (size_t)(end - from), from);
	while (zeroes < n && text[zeroes] == '\0')
		zeroes++;
	if (zeroes < n)
		append(to, text + zeroes, (size_t)(n - zeroes));
	if ((zeroes < n || is_cut) && fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, end) < 0)
		(void)!ftruncate(fd, 0);
	free(text);
}

static void drain(const char *dir, const char *guest_dir, const char *name)
{
	char from[FILE_PATH_BYTES], to[FILE_PATH_BYTES];
	int fd;

	path_of(dir, "console", name, from);
	path_of(guest_dir, "console", name, to);
	fd = open(from, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return;
	if (flock(fd, LOCK_EX | LOCK_NB) == 0) /* the loop and a worker may both be here */
		move_tail(fd, to);
	(void)close(fd);
}

static DIR *open_directory(const char *dir, const char *subdirectory)
{
	char path[FILE_PATH_BYTES];

	path_of(dir, subdirectory, "", path);
	return opendir(path);
}

bool guest_files_drain(const char *dir, const char *guest_dir)
{
	DIR *console = open_directory(dir, "console");
	bool has_any = false;

	if (!console)
		return errno != ENOENT;
	for (const struct dirent *entry; (entry = readdir(console));) {
		if (!ends_with(entry->d_name, ".log"))
			continue;
		drain(dir, guest_dir, entry->d_name);
		has_any = true;
	}
	(void)closedir(console);
	return has_any;
}

void guest_files_forget(const char *dir, const char *guest_dir, const char *vm)
{
	char name[NAME_BYTES_MAX + sizeof ".log"], path[FILE_PATH_BYTES];

	if (strcmp(dir, guest_dir) == 0)
		return;
	(void)snprintf(name, sizeof name, "%.63s.log", vm);
	drain(dir, guest_dir, name);
	path_of(dir, "console", name, path);
	(void)unlink(path);
}

/* ---- the start ---- */

static bool is_open_in_guest(const struct guests *guests, const char *log)
{
	size_t n = strlen(log) - strlen(".log");

	for (const struct guest *i = guests->list; i; i = i->next)
		if (!i->gone && strlen(i->vm) == n && strncmp(i->vm, log, n) == 0)
			return true;
	return false;
}

/* The link says which project may read the log (hypervisor/health/console_owner.c). */
static void copy_link(DIR *console, const char *name, const char *guest_dir)
{
	char target[2 * NAME_BYTES_MAX] = "", path[FILE_PATH_BYTES];

	path_of(guest_dir, "console", name, path);
	if (readlinkat(dirfd(console), name, target, sizeof target - 1) > 0)
		(void)!symlink(target, path);
}

static bool move_logs(DIR *console, const char *dir, const char *guest_dir, const struct guests *guests)
{
	bool has_any = false;

	for (const struct dirent *entry; (entry = readdir(console));) {
		const char *name = entry->d_name;
		bool is_log = ends_with(name, ".log");

		if (ends_with(name, ".log.owner"))
			copy_link(console, name, guest_dir);
		if (is_log)
			drain(dir, guest_dir, name);
		if (is_log && is_open_in_guest(guests, name))
			has_any = true;
		else if (!ends_with(name, ".sock"))
			(void)unlinkat(dirfd(console), name, 0);
	}
	return has_any;
}

bool guest_files_move(const char *dir, const char *guest_dir, const struct guests *guests)
{
	DIR *run = open_directory(dir, "run"), *console = open_directory(dir, "console");
	bool has_any = console && move_logs(console, dir, guest_dir, guests);

	/* Release 0.3 left wg.key if it crashed. */
	for (const struct dirent *entry; run && (entry = readdir(run));)
		if (ends_with(entry->d_name, ".cidata") || strcmp(entry->d_name, "wg.key") == 0)
			(void)unlinkat(dirfd(run), entry->d_name, 0);
	if (run)
		(void)closedir(run);
	if (console)
		(void)closedir(console);
	return has_any;
}
