/* SPDX-License-Identifier: Apache-2.0
 * Finds the disks in sysfs, and follows a file system through partitions, LVM, md and Btrfs down to them. */
#include "features/disks/devices.h"

#include "base/codec.h"

#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <limits.h>
#include <linux/btrfs.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define SMART_BYTES_MAX (256U << 10)
#define LAYERS_MAX      8

/* The caller frees the result with globfree(). */
static KEDGE_PRINTF(1, 2) glob_t matching(const char *format, ...)
{
	char pattern[PATH_MAX];
	glob_t found = {0};
	va_list args;

	va_start(args, format);
	(void)vsnprintf(pattern, sizeof pattern, format, args);
	va_end(args);
	(void)glob(pattern, 0, NULL, &found);
	return found;
}

/* As a string, which the caller frees; it is empty if the file cannot be read. */
static char *read_text(const char *dir, const char *name)
{
	char path[PATH_MAX + NAME_BYTES_MAX];
	struct buf text = {0};

	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	if (file_read(path, SMART_BYTES_MAX, &text, NULL) < 0)
		text.len = 0;
	buf_append(&text, "", 1);
	return (char *)text.data;
}

static void read_label(const char *dir, const char *name, char ret[NAME_BYTES_MAX])
{
	char *text = read_text(dir, name);

	disk_copy_label(text, ret);
	free(text);
}

static long read_number(const char *dir, const char *name)
{
	char text[NAME_BYTES_MAX] = "";

	read_label(dir, name, text);
	return strtol(text, NULL, 10);
}

/* The directory of the whole device that @path leads to, in @ret. */
static bool resolve(const char *path, char ret[PATH_MAX])
{
	if (!realpath(path, ret))
		return false;
	if (read_number(ret, "partition") > 0)
		*strrchr(ret, '/') = '\0';
	return true;
}

/* NULL: there are too many. */
static struct disk_device *find_or_add(struct disk_devices *all, const char *dir)
{
	const char *name = strrchr(dir, '/') + 1;
	struct disk_device *d = all->v;

	while (d < all->v + all->n && strcmp(d->name, name) != 0)
		d++;
	if (d < all->v + all->n)
		return d;
	if (all->n == DISK_DEVICES_MAX)
		return NULL;
	all->n++;
	*d = (struct disk_device){.readings = {-1, -1, -1}};
	text_fit(d->name, sizeof d->name, name);
	read_label(dir, "device/model", d->model);
	read_label(dir, "serial", d->serial);
	read_label(dir, "device/serial", d->serial);
	return d;
}

/* ---- what holds a directory ---- */

/* Takes @found. */
static void mark(struct disk_devices *all, glob_t found, bool is_volumes, unsigned layer)
{
	char dir[PATH_MAX];

	for (size_t i = 0; i < found.gl_pathc && layer < LAYERS_MAX; i++) {
		struct disk_device *d;
		glob_t below;

		if (!resolve(found.gl_pathv[i], dir))
			continue;
		below = matching("%s/slaves/*", dir);
		d = below.gl_pathc ? NULL : find_or_add(all, dir);
		if (d)
			*(is_volumes ? &d->has_volumes : &d->has_state) = true;
		mark(all, below, is_volumes, layer + 1);
	}
	globfree(&found);
}

/* Btrfs has no block device number, and may have several devices. */
static glob_t devices_of(const char *sysfs, int fd)
{
	struct btrfs_ioctl_fs_info_args btrfs = {0};
	struct stat st = {0};
	char id[2 * sizeof btrfs.fsid + 1];

	if (fstat(fd, &st) < 0 || major(st.st_dev) != 0 || ioctl(fd, BTRFS_IOC_FS_INFO, &btrfs) < 0)
		return matching("%s/dev/block/%u:%u", sysfs, major(st.st_dev), minor(st.st_dev));
	hex_encode(btrfs.fsid, sizeof btrfs.fsid, id);
	return matching("%s/fs/btrfs/%.8s-%.4s-%.4s-%.4s-%s/devices/*", sysfs, id, id + 8, id + 12, id + 16, id + 20);
}

/* Returns the device that is mounted on @path, according to the kernel's table. It does not access the file system. */
static glob_t device_mounted_on(const char *sysfs, const char *path)
{
	char line[2 * PATH_MAX], point[4096 + 1], number[24], found[sizeof number] = "";
	FILE *table = fopen("/proc/self/mountinfo", "re");

	while (table && fgets(line, sizeof line, table))
		if (sscanf(line, "%*s %*s %23s %*s %4096s", number, point) == 2 && strcmp(point, path) == 0)
			memcpy(found, number, sizeof found);
	if (table)
		(void)fclose(table);
	return found[0] ? matching("%s/dev/block/%s", sysfs, found) : (glob_t){0};
}

static void mark_holders(const struct disk_paths *paths, bool is_volumes, struct disk_devices *all)
{
	char path[PATH_MAX];
	struct stat st;
	int fd;

	(void)snprintf(path, sizeof path, "%s/%s", paths->data_dir, is_volumes ? "volumes" : "");
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	/* An XFS that has shut down fails both calls, and its disk is the one that the user needs to find. */
	if (fd >= 0 && fstat(fd, &st) == 0)
		mark(all, devices_of(paths->sysfs, fd), is_volumes, 0);
	else
		mark(all, device_mounted_on(paths->sysfs, path), is_volumes, 0);
	if (fd >= 0)
		(void)close(fd);
}

/* ---- health ---- */

static void add_array(struct disk_devices *all, const char *dir)
{
	struct disk_device *array = find_or_add(all, dir);
	long missing = read_number(dir, "md/degraded");
	char state[NAME_BYTES_MAX] = "", member[PATH_MAX];
	glob_t members;

	if (!array)
		return;
	read_label(dir, "md/level", array->model);
	read_label(dir, "md/array_state", state);
	disk_judge(array, DISK_OK, "%s", "");
	if (missing > 0)
		disk_judge(array, DISK_DEGRADED, "is degraded: it lacks %ld of its %ld disks", missing,
			   read_number(dir, "md/raid_disks"));
	if (strcmp(state, "broken") == 0)
		disk_judge(array, DISK_FAILED, "has lost too many disks");
	members = matching("%s/md/dev-*/block", dir);
	for (size_t i = 0; i < members.gl_pathc; i++) {
		struct disk_device *d = resolve(members.gl_pathv[i], member) ? find_or_add(all, member) : NULL;

		state[0] = '\0';
		read_label(dirname(members.gl_pathv[i]), "state", state);
		if (!d || !strstr(state, "faulty"))
			continue;
		disk_judge(d, DISK_FAILED, "has failed in the array %s", array->name);
		memcpy(d->failed_in, array->name, sizeof d->failed_in);
	}
	globfree(&members);
}

static int compare_names(const void *a, const void *b)
{
	return strverscmp(((const struct disk_device *)a)->name, ((const struct disk_device *)b)->name);
}

void disk_devices_find(const struct disk_paths *paths, struct disk_devices *ret)
{
	glob_t arrays = matching("%s/block/*/md", paths->sysfs), disks = matching("%s/block/*/device", paths->sysfs);

	ret->n = 0;
	mark_holders(paths, true, ret);
	mark_holders(paths, false, ret);
	for (size_t i = 0; i < arrays.gl_pathc; i++) {
		const char *dir = dirname(arrays.gl_pathv[i]);

		if (read_number(dir, "size") > 0)
			add_array(ret, dir);
	}
	for (size_t i = 0; i < disks.gl_pathc; i++) {
		const char *dir = dirname(disks.gl_pathv[i]);

		if (read_number(dir, "size") > 0 && !read_number(dir, "removable") && !read_number(dir, "hidden"))
			(void)find_or_add(ret, dir);
	}
	for (size_t i = 0; paths->smart && i < ret->n; i++) {
		char *text = read_text(paths->smart, ret->v[i].name);

		disk_read_smart(text, &ret->v[i]);
		free(text);
	}
	qsort(ret->v, ret->n, sizeof *ret->v, compare_names);
	globfree(&arrays);
	globfree(&disks);
}
