/* SPDX-License-Identifier: Apache-2.0
 * Replaces plain data files by encrypted ones. The plain file first gets a second name, so that it survives both its
 * replacement and a crash. It is overwritten under that name once no process has it open. */
#include "base/storage/data_file.h"

#include "base/overwrite.h"
#include "base/storage/data_discard.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RETIRED ".plain"

constexpr size_t COPY_BYTES = 256 << 10;
constexpr int DEPTH_MAX = 8; /* of a job's directories */

int data_file_copy(int from, int to, const _Atomic bool *cancel)
{
	uint8_t *chunk = xcalloc(1, COPY_BYTES);
	uint64_t at = 0;
	ssize_t n = 0;
	int rc = 0;

	for (; rc == 0 && (n = data_file_read(from, chunk, COPY_BYTES, at)) > 0; at += (size_t)n) {
		if (chunk[0] != 0 || memcmp(chunk, chunk + 1, (size_t)n - 1) != 0)
			rc = data_file_write(to, chunk, (size_t)n, at);
		if (rc == 0 && cancel && *cancel) {
			errno = ECANCELED;
			rc = -1;
		}
	}
	free(chunk);
	return rc < 0 || n < 0 ? -1 : data_file_truncate(to, at);
}

int data_file_retire(const char *path)
{
	char second[2 * PATH_BYTES_MAX];

	(void)snprintf(second, sizeof second, "%s.%016llx" RETIRED, path, (unsigned long long)random_u64());
	return link(path, second);
}

/* Moves the plain files at or below @name to @destination. Another user may own them, so it follows no link. */
static void retire_all(int parent, const char *name, int destination, int depth)
{
	int fd = openat(parent, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	DIR *stream = fd >= 0 && depth < DEPTH_MAX ? fdopendir(fd) : nullptr;
	char retired[16 + sizeof RETIRED];
	struct stat st;

	if (stream) {
		for (const struct dirent *entry; (entry = readdir(stream));)
			if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
				retire_all(fd, entry->d_name, destination, depth + 1);
		(void)closedir(stream);
	} else if (fd >= 0) {
		(void)snprintf(retired, sizeof retired, "%016llx" RETIRED, (unsigned long long)random_u64());
		if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size > 0 && !data_file_is_encrypted(fd))
			(void)renameat(parent, name, destination, retired);
		(void)close(fd);
	}
}

int data_file_discard(const char *path)
{
	char *copy = xstrdup(path);
	int directory = data_files_are_enabled() ? open(dirname(copy), O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;

	free(copy);
	if (directory >= 0) {
		retire_all(AT_FDCWD, path, directory, 0);
		(void)close(directory);
	}
	return unlink(path);
}

bool data_file_is_retired(const char *name)
{
	const char *suffix = strrchr(name, '.');

	return suffix && strcmp(suffix, RETIRED) == 0;
}

/* The kernel grants a write lease only on a file that nobody else has open. If that changes before the lease is
 * released, it sends a signal, and SIGURG is ignored. */
static bool is_open_elsewhere(int fd)
{
	if (fcntl(fd, F_SETSIG, SIGURG) < 0 || fcntl(fd, F_SETLEASE, F_WRLCK) < 0)
		return errno == EAGAIN;
	(void)fcntl(fd, F_SETLEASE, F_UNLCK);
	return false;
}

/* False: it has to wait. A file with another name is in use, and one that cannot be overwritten is only removed. */
static bool dispose(int directory, const char *name, const _Atomic bool *cancel)
{
	int fd = openat(directory, name, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
	struct stat st;
	bool has_more = fd >= 0 && fstat(fd, &st) == 0 && st.st_nlink == 1;

	if (has_more && !is_open_elsewhere(fd))
		while (has_more && !(cancel && *cancel))
			has_more = overwrite_step(fd) > 0;
	if (fd >= 0)
		(void)close(fd);
	return !has_more && unlinkat(directory, name, 0) == 0;
}

size_t data_files_sweep(const char *directory, const _Atomic bool *cancel)
{
	DIR *stream = opendir(directory);
	size_t left = 0;

	if (!stream)
		return 0;
	for (const struct dirent *entry; (entry = readdir(stream));)
		left += data_file_is_retired(entry->d_name) && !dispose(dirfd(stream), entry->d_name, cancel);
	(void)closedir(stream);
	return left;
}
