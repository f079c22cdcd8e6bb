/* SPDX-License-Identifier: Apache-2.0
 * Mounts the root file system of each service, with its devices and its secrets. */
#include "features/containers/init/files.h"

#include <fcntl.h>
#include <linux/mount.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* An image may have a dangling link there. */
void root_bind_file(const struct service *s, const char *name, const char *path)
{
	(void)unlink(text("%s%s", directory_below(s->root, "/etc"), strrchr(path, '/')));
	bind_file_below(s->root, text("/run/%s", name), path);
}

static void write_secrets(const struct service *s)
{
	if (!records_find(s->settings, "secret", NULL))
		return;
	mount_below(s->root, "tmpfs", "/run/secrets", "tmpfs", MS_NOSUID | MS_NODEV, "mode=755");
	for (const char *r = s->settings; *r; r = record_next(r)) {
		const char *name = record_value(r, "secret"), *value = name ? strchr(name, '=') + 1 : NULL;
		int fd;

		if (!name)
			continue;
		fd = open_below(s->root, text("/run/secrets/%.*s", (int)(value - 1 - name), name), O_WRONLY | O_CREAT);
		if (fd < 0 || write(fd, value, strlen(value)) != (ssize_t)strlen(value))
			fail("write a secret");
		(void)close(fd);
	}
}

/* Each stays in memory, and is bound over its path. A script is executable. */
static void mount_files(const struct service *s)
{
	for (const char *r = s->settings; *r; r = record_next(r)) {
		const char *entry = record_value(r, "file"), *equals = entry ? strchr(entry, '=') : NULL;
		const char *path, *source, *value;
		int fd;

		if (!equals || entry[0] != '/')
			continue;
		value = equals + 1;
		path = text("%.*s", (int)(equals - entry), entry);
		source = text("/run/file.%td.%td", s - services, r - s->settings);
		fd = open(source, O_WRONLY | O_CREAT | O_CLOEXEC, strncmp(value, "#!", 2) == 0 ? 0755 : 0644);
		if (fd < 0 || write(fd, value, strlen(value)) != (ssize_t)strlen(value) || close(fd) < 0)
			fail("write %s", path);
		bind_file_below(s->root, source, path);
	}
}

static void link_streams(void)
{
	static const char *const links[][2] = {{"/proc/self/fd", "/dev/fd"},
					       {"/proc/self/fd/0", "/dev/stdin"},
					       {"/proc/self/fd/1", "/dev/stdout"},
					       {"/proc/self/fd/2", "/dev/stderr"}};

	for (size_t i = 0; i < sizeof links / sizeof *links; i++)
		if (symlink(links[i][0], links[i][1]) < 0)
			fail("create %s", links[i][1]);
}

static void mount_system(const struct service *s)
{
	const char *shm = records_find(s->settings, "shm-size", "50%");

	(void)directory_below(s->root, "/proc");
	mount_below(s->root, "/sys", "/sys", NULL, MS_BIND, NULL);
	mount_below(s->root, "/dev", "/dev", NULL, MS_BIND, NULL);
	mount_below(s->root, "devpts", "/dev/pts", "devpts", MS_NOSUID, "gid=5,mode=620,ptmxmode=666");
	mount_below(s->root, "tmpfs", "/dev/shm", "tmpfs", MS_NOSUID | MS_NODEV, text("mode=1777,size=%s", shm));
	mount_below(s->root, "cgroup2", "/sys/fs/cgroup", "cgroup2", MS_NOSUID | MS_NODEV, NULL);
}

static void mount_image(struct service *s)
{
	const char *disk =
		disks_mount(records_find(s->settings, "root", ""), s == services ? "/" : text("%s:/", s->name));

	s->root = s == services ? "/root" : text("/root.%s", s->name);
	(void)mkdir(s->root, 0755);
	if (records_find(services->settings, "layered", NULL))
		layer_mount(s, disk);
	else if (mount_at(text("%s/rootfs", disk), s->root, NULL, MS_BIND, NULL) < 0)
		fail("mount the image");
	s->image = records_with_check(records_read(text("%s/config", disk)), s->settings);
}

void roots_mount(void)
{
	link_streams();
	FOR_EACH_SERVICE (s) {
		mount_image(s);
		mount_system(s);
	}
	mounts_make();
	FOR_EACH_SERVICE (s) {
		write_secrets(s);
		mount_files(s);
		mounts_protect(s);
	}
}
