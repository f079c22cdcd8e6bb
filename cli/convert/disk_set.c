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
	bool is_alias;                 /* or else diskN */
	struct package *home;          /* has the file as its main one */
};

struct device {
	struct package package;
	struct part part;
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

/* False: there is no such file. One that cannot be opened has an empty origin. */
static bool look_up(struct package *home, const char *name, struct part_origin *ret)
{
	struct part file = {.fd = -1};
	int rc = home->open(home, name, &file, NULL);

	*ret = part_origin_of(&file);
	part_close(&file);
	return rc != PROTO_E_NOT_FOUND;
}

static bool has_alias(const struct disk_set *s, const struct part_origin *file)
{
	for (const struct named_file *f = s->files; f < s->files + s->n; f++) {
		struct part_origin named;

		if (f->is_alias && look_up(f->home, f->home->main, &named) && part_origins_overlap(&named, file))
			return true;
	}
	return false;
}

/* Other files are searched next to the named ones. A file with an alias has no other name. */
static int find_home(const struct disk_set *s, const char **name, struct package **ret, struct err *e)
{
	struct part_origin first = {0}, origin;
	struct package *found = NULL;

	for (const struct named_file *f = s->files; f < s->files + s->n; f++)
		if (strcmp(f->name, *name) == 0) {
			*name = f->home->main;
			*ret = f->home;
			return 0;
		}
	for (const struct named_file *f = s->files; f < s->files + s->n; f++) {
		if (!look_up(f->home, *name, &origin) || has_alias(s, &origin))
			continue;
		if (found && strcmp(found->place, f->home->place) != 0 && !part_origins_overlap(&first, &origin))
			return err_set(e, PROTO_E_INVALID,
				       "both %.120s and %.120s have such a file; add the path of the right one",
				       found->place, f->home->place);
		found = f->home;
		first = origin;
	}
	if (!found)
		return err_set(e, PROTO_E_NOT_FOUND, "%s", strerror(ENOENT));
	*ret = found;
	return 0;
}

static struct package *set_home(struct package *p, const char **name)
{
	(void)find_home((const struct disk_set *)p, name, &p, NULL);
	return p;
}

static int set_open(struct package *p, const char *name, struct part *ret, struct err *e)
{
	const struct disk_set *s = (const struct disk_set *)p;
	int rc;

	if (strcmp(name, PACKAGE_DISK_LIST) == 0)
		return open_list(s, ret, e);
	rc = find_home(s, &name, &p, e);
	return rc < 0 ? rc : p->open(p, name, ret, e);
}

static void set_free(struct package *p)
{
	struct disk_set *s = (struct disk_set *)p;

	for (size_t i = 0; i < s->n; i++)
		(void)package_free(s->files[i].home);
}

static int device_open(struct package *p, const char *name, struct part *ret, struct err *e)
{
	const struct device *d = (const struct device *)p;

	if (strcmp(name, p->main) != 0)
		return err_set(e, PROTO_E_NOT_FOUND, "%s", strerror(ENOENT));
	*ret = d->part;
	ret->fd = fcntl(d->part.fd, F_DUPFD_CLOEXEC, 0);
	return ret->fd < 0 ? err_set(e, PROTO_E_INVALID, "%s", strerror(errno)) : 0;
}

static void device_free(struct package *p)
{
	part_close(&((struct device *)p)->part);
}

static const char *last_component(const char *path)
{
	return strrchr(path, '/') ? strrchr(path, '/') + 1 : path;
}

/* The caller frees @ret in any case. */
static int open_device(const char *path, watch_fn watch, struct package **ret, struct err *e)
{
	struct device *d = xcalloc(1, sizeof *d);
	off_t size;

	d->package = (struct package){.watch = watch, .open = device_open, .free = device_free};
	text_fit(d->package.main, sizeof d->package.main, last_component(path));
	(void)snprintf(d->package.place, sizeof d->package.place, "%.*s", (int)(last_component(path) - path), path);
	*ret = &d->package;
	d->part.fd = open(path, O_RDONLY | O_CLOEXEC);
	size = d->part.fd < 0 ? -1 : lseek(d->part.fd, 0, SEEK_END);
	d->part.size = (uint64_t)size;
	return size < 0 ? err_set(e, PROTO_E_INVALID, "%s", strerror(errno)) : 0;
}

static int open_path(struct named_file *f, const char *path, watch_fn watch, struct err *e)
{
	struct stat st;
	int rc = stat(path, &st) == 0 && S_ISBLK(st.st_mode) ? open_device(path, watch, &f->home, e)
							     : package_from_directory(path, watch, &f->home, e);

	if (rc == 0 && (package_has_suffix(path, ".vhdx") || package_has_suffix(path, ".vhd")))
		rc = disk_check_checkpoints(path, e);
	return rc;
}

struct package_word package_read_word(const char *word)
{
	size_t key = strncmp(word, "disk", strlen("disk")) == 0 ? strspn(word, "disk0123456789") : 0;
	struct package_word w = {.is_alias = key > 0 && word[key] == '=', .path = word};

	text_fit(w.name, sizeof w.name, last_component(word));
	if (!w.is_alias)
		return w;
	(void)snprintf(w.name, sizeof w.name, "%.*s", (int)key, word);
	w.path += key + 1;
	for (enum disk_format format = DISK_RAW; format <= DISK_VDI && !w.format; format++) {
		const char *name = disk_format_name(format);

		if (strncmp(w.path, name, strlen(name)) == 0 && w.path[strlen(name)] == ':') {
			w.format = name;
			w.path += strlen(name) + 1;
		}
	}
	return w;
}

static int add(struct disk_set *s, const char *word, struct err *e)
{
	const struct package_word w = package_read_word(word);
	struct named_file *f = &s->files[s->n];
	int rc;

	if (s->n == ARRAY_LEN(s->files))
		return err_set(e, PROTO_E_INVALID, "a VM has at most %d disks", VM_DISKS_MAX);
	if (package_has_suffix(w.path, ".avhdx") || package_has_suffix(w.path, ".avhd"))
		return err_set(e, PROTO_E_INVALID, DISK_CHECKPOINT);
	for (size_t i = 0; i < s->n; i++)
		if (strcmp(s->files[i].name, w.name) == 0)
			return err_set(e, PROTO_E_INVALID,
				       "two files are named %.100s; rename one, or write diskN=PATH", w.name);
	s->n++;
	text_fit(f->name, sizeof f->name, w.name);
	f->is_alias = w.is_alias;
	rc = open_path(f, w.path, s->package.watch, e);
	return rc < 0 && s->n > 1 ? err_wrap(e, rc, "%.100s", w.path) : rc;
}

static struct disk_set *set_new(watch_fn watch)
{
	struct disk_set *s = xcalloc(1, sizeof *s);

	s->package = (struct package){
		.main = PACKAGE_DISK_LIST, .watch = watch, .home = set_home, .open = set_open, .free = set_free};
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
