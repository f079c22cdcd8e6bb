/* SPDX-License-Identifier: Apache-2.0
 * Shows the file systems in a restore point as one tree, with a directory for each device: /sda1/etc,
 * /vg0-home/anna. */
#include "features/backup/browse/files.h"
#include "features/backup/browse/results.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define PAGE_ENTRIES 400 /* per result; so many fit even if every byte of their names is escaped */
#define YEAR_10000   253402300800

/* Copies the last error of libguestfs to @e. Returns -ENOENT or -EINVAL if only the request has failed, and -EIO if the
 * appliance may be gone, as an error without an errno suggests. */
static int fail(const struct guestfs *g, struct err *e)
{
	int error = g->last_errno(g->h);

	return err_set(e,
		       error == ENOENT                           ? -ENOENT
		       : error && error != EIO && error != EPIPE ? -EINVAL
								 : -EIO,
		       "%s", g->last_error(g->h));
}

/* Derives the directory name of a @device, such as "vg0-home" for /dev/vg0/home. Returns false for a subvolume, which
 * needs no directory because its file system contains it. */
static bool name_of(const char *device, char ret[PATH_BYTES_MAX])
{
	if (strncmp(device, "/dev/", strlen("/dev/")) != 0)
		return false;
	text_fit(ret, PATH_BYTES_MAX, device + strlen("/dev/"));
	for (char *slash; (slash = strchr(ret, '/'));)
		*slash = '-';
	return true;
}

/* Packs @entry with its name escaped. */
static void pack_escaped(struct files_entry entry, struct pack *p)
{
	struct buf text = {0};

	entry.name = names_escape(entry.name, &text);
	result_pack(p, &files_entry_result, &entry);
	buf_free(&text);
}

/* Packs the root directory, which has an entry for each file system except swap. */
static int list_filesystems(const struct tree *t, struct pack *p)
{
	char name[PATH_BYTES_MAX];

	for (char **at = t->filesystems; at[0] && at[1]; at += 2)
		if (name_of(at[0], name) && strcmp(at[1], "swap") != 0)
			pack_escaped((struct files_entry){name, "directory", .filesystem = at[1]}, p);
	return 0;
}

/* Mounts, read-only, the file system whose directory name is the first @n bytes of @wanted. Unmounts any other. */
static int mount_named(struct tree *t, const char *wanted, size_t n, struct err *e)
{
	const struct guestfs *g = &t->g;
	char name[PATH_BYTES_MAX];

	for (char **at = t->filesystems; at[0] && at[1]; at += 2) {
		if (!name_of(at[0], name) || strlen(name) != n || strncmp(name, wanted, n) != 0)
			continue;
		if (t->mounted == at[0])
			return 0;
		t->mounted = NULL;
		if (g->umount_all(g->h) < 0)
			return fail(g, e);
		if (g->mount_ro(g->h, at[0], "/") < 0)
			return err_set(e, -EINVAL, "%s", g->last_error(g->h));
		t->mounted = at[0];
		return 0;
	}
	return err_set(e, -ENOENT, "the point has no file system '%.*s'; list / to see them", (int)n, wanted);
}

static void pack_entry(const char *name, const struct guestfs_stat *st, struct pack *p)
{
	const char *type = S_ISDIR(st->mode) ? "directory" : S_ISREG(st->mode) ? "file" : "other";
	struct files_entry entry = {.name = name,
				    .type = S_ISLNK(st->mode) ? "link" : type,
				    .has_stat = true,
				    .bytes = (uint64_t)st->size,
				    .mode = (uint64_t)st->mode & ALLPERMS,
				    .uid = (uint64_t)st->uid,
				    .gid = (uint64_t)st->gid};

	if (st->modified[0] >= 0 && st->modified[0] < YEAR_10000)
		clock_format((usec_t)st->modified[0] * USEC_PER_SEC, entry.modified, sizeof entry.modified);
	pack_escaped(entry, p);
}

/* Packs up to PAGE_ENTRIES entries of the directory @path, from number @offset on. Sets *@ret_next if more follow. */
static int list_directory(const struct guestfs *g, const char *path, uint64_t offset, struct pack *p,
			  uint64_t *ret_next, struct err *e)
{
	char **names = g->ls(g->h, path), *page[PAGE_ENTRIES + 1] = {0};
	struct guestfs_stats *stats;
	size_t all = 0, n = 0;

	if (!names)
		return fail(g, e);
	for (; names[all]; all++)
		if (all >= offset && n < PAGE_ENTRIES)
			page[n++] = names[all];
	stats = g->lstatnslist(g->h, path, page);
	for (size_t i = 0; stats && i < n && i < stats->n; i++)
		pack_entry(page[i], &stats->v[i], p);
	if (offset + n < all)
		*ret_next = offset + n;
	while (all > 0)
		free(names[--all]);
	free(names);
	if (!stats)
		return fail(g, e);
	g->free_statns_list(stats);
	return 0;
}

/* Packs up to FILES_CHUNK_BYTES of the file @path, from @offset on, and `next` if more follows. */
static int read_chunk(const struct guestfs *g, const char *path, uint64_t size, uint64_t offset, struct pack *p,
		      struct err *e)
{
	size_t n = 0;
	char *data = g->pread(g->h, path, FILES_CHUNK_BYTES, (int64_t)(offset < size ? offset : size), &n);

	if (!data)
		return fail(g, e);
	result_pack(p, &files_chunk_result,
		    &(struct files_page){true, offset + n < size ? offset + n : 0, size, data, n});
	free(data);
	if (offset + n >= size || n > 0)
		return 0;
	return err_set(e, -EINVAL, "%s is shorter than its size; the file system is damaged", path);
}

/* Answers @request for @path in the mounted file system. A listing of anything but a directory has that one entry. */
static int serve_path(const struct guestfs *g, const char *path, const struct files_request *request, struct pack *p,
		      uint64_t *ret_next, struct err *e)
{
	struct guestfs_stat *st = g->statns(g->h, path);
	int rc = 0;

	if (!st)
		return fail(g, e);
	if (request->is_fetch && S_ISREG(st->mode)) {
		rc = read_chunk(g, path, (uint64_t)st->size, request->offset, p, e);
	} else if (request->is_fetch) {
		rc = err_set(e, -EINVAL, "%s is not a regular file (kedge backup files)", request->path);
	} else if (S_ISDIR(st->mode)) {
		rc = list_directory(g, path, request->offset, p, ret_next, e);
	} else {
		pack_entry(strrchr(path, '/') + 1, st, p);
	}
	g->free_statns(st);
	return rc;
}

static int serve(struct tree *t, struct files_request *request, struct pack *p, uint64_t *ret_next, struct err *e)
{
	const char *name = request->path + 1, *path;
	int rc;

	names_unescape(request->path);
	if (!t->filesystems)
		t->filesystems = t->g.list_filesystems(t->g.h);
	if (!t->filesystems)
		return fail(&t->g, e);
	if (!name[0] && !request->is_fetch)
		return list_filesystems(t, p);
	path = strchrnul(name, '/');
	rc = mount_named(t, name, (size_t)(path - name), e);
	return rc < 0 ? rc : serve_path(&t->g, path[0] ? path : "/", request, p, ret_next, e);
}

int tree_serve(struct tree *t, struct files_request *request, struct pack *p, struct err *e)
{
	struct files_page page = {.is_ready = true};
	unsigned position = 0;
	int rc;

	if (request->is_fetch)
		return serve(t, request, p, &page.next, e);
	(void)result_pack_until(p, &files_page_result, &page, &position);
	rc = serve(t, request, p, &page.next, e);
	CHECK(result_pack_until(p, &files_page_result, &page, &position));
	return rc;
}
