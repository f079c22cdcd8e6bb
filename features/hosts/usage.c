/* SPDX-License-Identifier: Apache-2.0
 * What uses a block device. The kernel refuses an exclusive open of one that is mounted in any namespace, or is part of
 * swap or of another device. The other checks name that use, or find those that the kernel does not protect. */
#include "base/child.h"
#include "features/disks/devices.h"
#include "features/disks/pool_disk.h"
#include "features/hosts/block.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <mntent.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PVS_PATIENCE (30 * USEC_PER_SEC)

void usage_set(struct block *b, const char *format, ...)
{
	va_list ap;

	if (b->use[0])
		return;
	va_start(ap, format);
	(void)vsnprintf(b->use, sizeof b->use, format, ap);
	va_end(ap);
	for (char *c = b->use; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
}

/* Only paths in /dev are followed: any other may be on a server that hangs. */
static bool is_at(const struct block *b, const char *path)
{
	struct stat st;

	return strncmp(path, "/dev/", 5) == 0 && stat(path, &st) == 0 && S_ISBLK(st.st_mode) && st.st_rdev == b->number;
}

static void mark(struct blocks *all, const char *path, const char *text, const char *detail)
{
	struct stat st;

	if (strncmp(path, "/dev/", 5) != 0 || stat(path, &st) < 0 || !S_ISBLK(st.st_mode))
		return;
	for (struct block *b = all->v; b < all->v + all->n; b++)
		if (b->number == st.st_rdev)
			usage_set(b, "%s%s", text, detail);
}

/* The list of swap areas has the same first column. */
static void find_in_table(struct blocks *all, const char *path, const char *text, bool names_place)
{
	FILE *table = setmntent(path, "re");

	for (const struct mntent *entry; table && (entry = getmntent(table));)
		mark(all, entry->mnt_fsname, text, names_place ? entry->mnt_dir : "");
	if (table)
		(void)endmntent(table);
}

static glob_t find_files(const char *directory, const char *pattern)
{
	char path[PATH_MAX + NAME_BYTES_MAX];
	glob_t found = {0};

	(void)snprintf(path, sizeof path, "%s/%s", directory, pattern);
	(void)glob(path, GLOB_NOSORT, NULL, &found);
	return found;
}

static void find_loops(struct blocks *all)
{
	glob_t loops = find_files("/sys/block", "loop*/loop");
	char file[NAME_BYTES_MAX];

	for (size_t i = 0; i < loops.gl_pathc; i++) {
		block_attribute(loops.gl_pathv[i], "backing_file", file);
		mark(all, file, "is behind a loop device", "");
	}
	globfree(&loops);
}

/* Those that only look at every disk do not count. */
static void find_processes(struct blocks *all)
{
	glob_t processes = find_files("/proc", "[0-9]*");
	char name[NAME_BYTES_MAX], word[NAME_BYTES_MAX + 2], target[PATH_MAX];

	for (size_t i = 0; i < processes.gl_pathc; i++) {
		glob_t files = find_files(processes.gl_pathv[i], "fd/*");

		block_attribute(processes.gl_pathv[i], "comm", name);
		(void)snprintf(word, sizeof word, " %s ", name);
		for (size_t k = 0; k < files.gl_pathc; k++) {
			ssize_t n = readlink(files.gl_pathv[k], target, sizeof target - 1);

			target[n < 0 ? 0 : n] = '\0';
			if (!strstr(" systemd-udevd (udev-worker) smartctl smartd ", word))
				mark(all, target, "is open in ", name);
		}
		globfree(&files);
	}
	globfree(&processes);
}

static bool matches(const struct msgpack_object *entry, const char *key, const char *value)
{
	char wanted[2 * NAME_BYTES_MAX] = "";

	(void)unpack_str(unpack_key(entry, key), wanted, sizeof wanted);
	return !wanted[0] || strncmp(wanted, value, NAME_BYTES_MAX - 1) == 0;
}

/* The host has such a disk only while its VM is stopped. A PCI device stays with vfio-pci. */
static void find_passthrough(struct block *b, const struct msgpack_object *usb)
{
	char path[PATH_MAX], vendor[NAME_BYTES_MAX], product[NAME_BYTES_MAX], serial[NAME_BYTES_MAX];
	char id[2 * NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	const struct msgpack_object *entry;

	memcpy(path, b->sysfs, sizeof path);
	do {
		*strrchr(path, '/') = '\0';
		block_attribute(path, "idVendor", vendor);
	} while (path[0] && !vendor[0]);
	if (!path[0])
		return;
	block_attribute(path, "idProduct", product);
	block_attribute(path, "serial", serial);
	(void)snprintf(id, sizeof id, "%s:%s", vendor, product);
	for (size_t i = 0; (entry = unpack_at(usb, i)); i++)
		if (matches(entry, "id", id) && matches(entry, "serial", serial) &&
		    matches(entry, "port", strrchr(path, '/') + 1) &&
		    unpack_str(unpack_key(entry, "name"), name, sizeof name))
			usage_set(b, "is passed to VMs as the device %s", name);
}

void usage_find_exclusive(struct block *b)
{
	int fd = open(b->path, O_RDONLY | O_EXCL | O_NONBLOCK | O_CLOEXEC);

	if (fd >= 0)
		(void)close(fd);
	else if (errno == EBUSY)
		usage_set(b, "is in use");
	else
		usage_set(b, "cannot be opened: %s", strerror(errno));
}

void usage_find_active(struct blocks *all, const struct msgpack_object *usb)
{
	find_in_table(all, "/proc/self/mounts", "is mounted at ", true);
	find_in_table(all, "/proc/swaps", "is swap space", false);
	for (struct block *b = all->v; b < all->v + all->n; b++)
		find_passthrough(b, usb);
	find_loops(all);
	find_processes(all);
}

static bool is_tagged(const char *source, const char *tag, const char *value)
{
	char wanted[NAME_BYTES_MAX] = "";
	size_t n = strlen(tag);

	if (!value[0] || strncmp(source, tag, n) != 0)
		return false;
	disk_copy_label(source + n + (source[n] == '"'), wanted);
	return strcasecmp(wanted, value) == 0;
}

static bool is_named_by(const struct block *b, const char *source)
{
	char link[PATH_BYTES_MAX];

	if (strncmp(source, "PARTUUID=", 9) == 0 || strncmp(source, "PARTLABEL=", 10) == 0) {
		(void)snprintf(link, sizeof link, "/dev/disk/by-part%s/%s", source[4] == 'U' ? "uuid" : "label",
			       strchr(source, '=') + 1);
		return is_at(b, link);
	}
	return is_at(b, source) || is_tagged(source, "UUID=", b->uuid) || is_tagged(source, "LABEL=", b->label);
}

/* Its warnings, as about a missing disk, come first. Without LVM's tools, the host cannot use the group. */
static void find_group(struct block *b)
{
	const char *const argv[] = {
		"pvs", "--readonly", "--noheadings", "--nameprefixes", "--options=vg_uuid,vg_name", b->path, NULL};
	char id[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	struct buf text = {0};
	const char *line;
	size_t n = 0;

	(void)child_run(&(struct child){.argv = argv, .patience = PVS_PATIENCE}, &text);
	buf_append(&text, "", 1);
	line = strstr((const char *)text.data, "LVM2_VG_UUID=");
	if (line && sscanf(line, "LVM2_VG_UUID='%63[^']' LVM2_VG_NAME='%63[^']", id, name) == 2) {
		disk_copy_label(name, b->group);
		for (const char *c = id; *c && n < sizeof b->group_id - 1; c++)
			if (*c != '-')
				b->group_id[n++] = *c;
	}
	buf_free(&text);
}

/* An inactive volume has no device file. The device mapper doubles the hyphens in a group's name. */
static bool is_in_group(const char *source, const char *group)
{
	char directory[PATH_BYTES_MAX], mapped[PATH_BYTES_MAX] = "/dev/mapper/";
	size_t n = strlen(mapped);

	(void)snprintf(directory, sizeof directory, "/dev/%s/", group);
	for (const char *c = group; *c; c++) {
		mapped[n++] = *c;
		if (*c == '-')
			mapped[n++] = '-';
	}
	mapped[n++] = '-';
	return strncmp(source, directory, strlen(directory)) == 0 ||
	       (strncmp(source, mapped, n) == 0 && source[n] != '-');
}

void usage_find_configured(struct block *b)
{
	FILE *table;

	if (strcmp(b->type, "LVM2_member") == 0)
		find_group(b);
	table = setmntent(pool_disk_fstab(), "re");
	for (const struct mntent *entry; table && (entry = getmntent(table));)
		if (is_named_by(b, entry->mnt_fsname))
			usage_set(b, "is in /etc/fstab, for %s", entry->mnt_dir);
		else if (b->group[0] && is_in_group(entry->mnt_fsname, b->group))
			usage_set(b, "belongs to the volume group %s, which is in /etc/fstab", b->group);
	if (table)
		(void)endmntent(table);
}
