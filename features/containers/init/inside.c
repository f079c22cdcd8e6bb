/* SPDX-License-Identifier: Apache-2.0
 * Opens and mounts paths below a root or a volume, whose symbolic links must not lead out of it. */
#include "features/containers/init/files.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/mount.h>
#include <linux/openat2.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int mount_at(const char *source, const char *path, const char *type, unsigned long flags, const char *options)
{
	return (int)syscall(SYS_mount, source, path, type, flags, options);
}

int open_below(const char *top, const char *path, uint64_t flags)
{
	struct open_how how = {
		.flags = flags | O_CLOEXEC, .mode = flags & O_CREAT ? 0644 : 0, .resolve = RESOLVE_IN_ROOT};
	int root = open(top, O_PATH | O_CLOEXEC);
	int fd = (int)syscall(SYS_openat2, root, path, &how, sizeof how), error = errno;

	(void)close(root);
	errno = error;
	return fd;
}

char *directory_below(const char *top, const char *path)
{
	int fd = open_below(top, "/", O_PATH);

	for (const char *name = path + strspn(path, "/"); fd >= 0 && *name; name += strspn(name, "/")) {
		int length = (int)strcspn(name, "/"), parent = fd;

		(void)mkdirat(parent, text("%.*s", length, name), 0755);
		name += length;
		fd = open_below(top, text("%.*s", (int)(name - path), path), O_PATH | O_DIRECTORY);
		(void)close(parent);
	}
	if (fd < 0)
		fail("create the directory %s", path);
	return text("/proc/1/fd/%d", fd);
}

void mount_below(const char *top, const char *source, const char *path, const char *type, unsigned long flags,
		 const char *options)
{
	if (mount_at(source, directory_below(top, path), type, flags, options) < 0)
		fail("mount %s", path);
}

void bind_file_below(const char *top, const char *source, const char *path)
{
	int fd;

	(void)directory_below(top, text("%.*s", (int)(strrchr(path, '/') - path), path));
	fd = open_below(top, path, O_RDONLY | O_CREAT);
	if (fd < 0 || mount_at(source, text("/proc/1/fd/%d", fd), NULL, MS_BIND, NULL) < 0)
		fail("mount %s", path);
	(void)close(fd);
}
