/* SPDX-License-Identifier: Apache-2.0
 * A package of the files and block devices that the user names, or of the disks of a Hyper-V export. */
#include "cli/convert/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct named_file {
	char name[PACKAGE_NAME_BYTES]; /* the last component of the user's path, which may be a symbolic link */
	struct package *directory;     /* has the file as its main one */
	struct part device;            /* or else */
};

struct disk_set {
	struct package package;
	struct named_file files[VM_DISKS_MAX + 2]; /* with a descriptor and the UEFI variables */
	size_t n;
};

static int open_list(const struct disk_set *s, struct part *ret, struct err *e)
{
	int rc = part_create(NULL, ret, e);

	for (size_t i = 0; rc == 0 && i < s->n; i++) {
		char line[PACKAGE_NAME_BYTES + 1];
		int n = snprintf(line, sizeof line, "%s\n", s->files[i].name);

		rc = part_append(ret, (const uint8_t *)line, (size_t)n, e);
	}
	if (rc < 0)
		part_close(ret);
	return rc;
}

static int open_named(const struct named_file *f, struct part *ret, struct err *e)
{
	if (f->directory)
		return package_open(f->directory, f->directory->main, ret, e);
	*ret = f->device;
	ret->fd = fcntl(f->device.fd, F_DUPFD_CLOEXEC, 0);
	return ret->fd < 0 ? err_set(e, PROTO_E_INVALID, "%s", strerror(errno)) : 0;
}

/* Other files are searched next to the named ones. */
static int set_open(struct package *p, const char *name, struct part *ret, struct err *e)
{
	const struct disk_set *s = (const struct disk_set *)p;
	int rc = err_set(e, PROTO_E_NOT_FOUND, "%s", strerror(ENOENT));

	if (strcmp(name, PACKAGE_DISK_LIST) == 0)
		return open_list(s, ret, e);
	for (size_t i = 0; i < s->n; i++)
		if (strcmp(s->files[i].name, name) == 0)
			return open_named(&s->files[i], ret, e);
	for (size_t i = 0; rc == PROTO_E_NOT_FOUND && i < s->n; i++)
		if (s->files[i].directory)
			rc = package_open(s->files[i].directory, name, ret, e);
	return rc;
}

static void set_free(struct package *p)
{
	struct disk_set *s = (struct disk_set *)p;

	for (size_t i = 0; i < s->n; i++) {
		(void)package_free(s->files[i].directory);
		part_close(&s->files[i].device);
	}
}

static int open_device(const char *path, struct part *ret, struct err *e)
{
	off_t size;

	ret->fd = open(path, O_RDONLY | O_CLOEXEC);
	size = ret->fd < 0 ? -1 : lseek(ret->fd, 0, SEEK_END);
	ret->size = (uint64_t)size;
	return size < 0 ? err_set(e, PROTO_E_INVALID, "%s", strerror(errno)) : 0;
}

static int open_path(struct named_file *f, const char *path, watch_fn watch, struct err *e)
{
	struct stat st;
	int rc = stat(path, &st) == 0 && S_ISBLK(st.st_mode) ? open_device(path, &f->device, e)
							     : package_from_directory(path, watch, &f->directory, e);

	if (rc == 0 && (package_has_suffix(path, ".vhdx") || package_has_suffix(path, ".vhd")))
		rc = disk_check_checkpoints(path, e);
	return rc;
}

static int add(struct disk_set *s, const char *path, struct err *e)
{
	const char *name = strrchr(path, '/') ? strrchr(path, '/') + 1 : path;
	size_t key = strncmp(path, "disk", strlen("disk")) == 0 ? strspn(path, "disk0123456789") : 0;
	struct named_file *f = &s->files[s->n];
	char alias[PACKAGE_NAME_BYTES];
	int rc;

	if (key > 0 && path[key] == '=') {
		(void)snprintf(alias, sizeof alias, "%.*s", (int)key, path);
		name = alias;
		path += key + 1;
	}
	if (s->n == ARRAY_LEN(s->files))
		return err_set(e, PROTO_E_INVALID, "a VM has at most %d disks", VM_DISKS_MAX);
	if (package_has_suffix(path, ".avhdx") || package_has_suffix(path, ".avhd"))
		return err_set(e, PROTO_E_INVALID, DISK_CHECKPOINT);
	for (size_t i = 0; i < s->n; i++)
		if (strcmp(s->files[i].name, name) == 0)
			return err_set(e, PROTO_E_INVALID,
				       "two files are named %.100s; rename one, or write diskN=PATH", name);
	s->n++;
	f->device.fd = -1;
	text_fit(f->name, sizeof f->name, name);
	rc = open_path(f, path, s->package.watch, e);
	return rc < 0 && s->n > 1 ? err_wrap(e, rc, "%.100s", path) : rc;
}

static struct disk_set *set_new(watch_fn watch)
{
	struct disk_set *s = xcalloc(1, sizeof *s);

	s->package = (struct package){.main = PACKAGE_DISK_LIST, .watch = watch, .open = set_open, .free = set_free};
	return s;
}

static int finish(struct disk_set *s, int rc, struct package **ret)
{
	if (rc < 0)
		(void)package_free(&s->package);
	else
		*ret = &s->package;
	return rc;
}

int package_from_disks(const char *const *paths, size_t n, bool has_descriptor, watch_fn watch, struct package **ret,
		       struct err *e)
{
	struct disk_set *s = set_new(watch);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = add(s, paths[i], e);
	if (has_descriptor)
		memcpy(s->package.main, s->files[0].name, sizeof s->package.main);
	return finish(s, rc, ret);
}

static int is_hyperv_disk(const struct dirent *entry)
{
	const char *suffix = strrchr(entry->d_name, '.');

	return entry->d_name[0] != '.' && suffix && strcasestr(suffix, "vhd");
}

int package_from_hyperv(const char *directory, watch_fn watch, struct package **ret, struct err *e)
{
	struct disk_set *s = set_new(watch);
	struct dirent **entries = NULL;
	char path[PATH_MAX];
	int n, rc = 0;

	(void)snprintf(path, sizeof path, "%s/" HYPERV_DISKS, directory);
	n = scandir(path, &entries, is_hyperv_disk, versionsort);
	if (n <= 0)
		rc = err_set(e, PROTO_E_INVALID, HYPERV_DISKS ": %s",
			     n < 0 ? strerror(errno) : "no .vhdx or .vhd file");
	for (int i = 0; i < n; i++) {
		(void)snprintf(path, sizeof path, "%s/" HYPERV_DISKS "/%s", directory, entries[i]->d_name);
		rc = rc < 0 ? rc : add(s, path, e);
		free(entries[i]);
	}
	free(entries);
	return finish(s, rc, ret);
}
