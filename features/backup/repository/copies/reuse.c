/* SPDX-License-Identifier: Apache-2.0
 * Fills a new copy on this node from the node's older copies of the same repository (B25).
 *
 * An older copy is a former one, or what an interrupted transfer has left. Complete files are hard-linked, which takes
 * no space, and leaves the older copy as it is: a file is named after its content, and is replaced only by a rename.
 * A partly transferred shadow is still being written, so it is moved instead. Whatever cannot be reused is sent. */
#include "features/backup/repository/shadows/shadows.h"
#include "proto/replica_label.h"

#include <dirent.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPEN_DIRECTORY (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

/* Opens the directory @name below @root as an older copy of @c, unless another node has written it (V70). */
static void add_older(struct copy *c, int root, const char *name, uint64_t id)
{
	int fd = openat(root, name, OPEN_DIRECTORY);

	CHECK(c->n_older < ARRAY_LEN(c->older));
	if (fd >= 0 && faccessat(fd, FOREIGN_MARK, F_OK, 0) < 0 && errno == ENOENT)
		c->older[c->n_older++] = (struct older_copy){fd, id};
	else if (fd >= 0)
		(void)close(fd);
}

void reuse_open(struct copy *c, const char *root)
{
	const char *own = c->opening.name, *dot = strrchr(own, '.');
	DIR *directory = dot ? opendir(root) : NULL;

	if (!directory)
		return;
	for (const struct dirent *entry; c->n_older < ARRAY_LEN(c->older) && (entry = readdir(directory));) {
		size_t prefix = (size_t)(dot - own) + 1;
		char *end = NULL;
		uint64_t id = strncmp(entry->d_name, own, prefix) == 0 ? strtoull(entry->d_name + prefix, &end, 10) : 0;

		if (end && !*end && id < strtoull(dot + 1, NULL, 10))
			add_older(c, dirfd(directory), entry->d_name, id);
	}
	(void)closedir(directory);
}

/* Replaces @ret by the files in @directory of the copy @older. */
static int list_older(const struct copy *c, const struct older_copy *older, const char *directory, struct buf *ret,
		      struct err *e)
{
	struct target t = {.driver = c->directory.driver, .location = &c->location, .directory = older->fd};

	return target_list(&t, directory, ret, e);
}

static int sync_directory(int at, const char *name)
{
	int fd = openat(at, name, OPEN_DIRECTORY), rc = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		(void)close(fd);
	return rc;
}

/* Returns the directory that contains the file @id of @directory. Packs are one level deeper than other files. */
static struct target_name parent_of(const char *directory, const struct id *id)
{
	struct target_name name = target_name(directory, id);

	*strrchr(name.text, '/') = '\0';
	return name;
}

/* Links the file @name from the first older copy that has it. A file that cannot be linked is sent later. */
static void link_file(const struct copy *c, const char *name)
{
	for (const struct older_copy *older = c->older; older < c->older + c->n_older; older++)
		if (linkat(older->fd, name, c->directory.directory, name, 0) == 0 || errno == EEXIST)
			return;
}

/* Performs COPY_LINK for the @n files @ids. They are sorted, so each directory is synced once. */
static int link_files(const struct copy *c, const char *directory, const struct id *ids, size_t n)
{
	int at = c->directory.directory, rc = 0;

	if (strcmp(directory, REPOSITORY_SHADOWS) == 0)
		rc = holder_make_directory(at, directory);
	else
		(void)mkdirat(at, directory, 0755);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		const struct target_name parent = parent_of(directory, &ids[i]);

		progress.activity++;
		(void)mkdirat(at, parent.text, 0755);
		link_file(c, target_name(directory, &ids[i]).text);
		if (i + 1 == n || strcmp(parent.text, parent_of(directory, &ids[i + 1]).text) != 0)
			rc = sync_directory(at, parent.text);
	}
	if (rc == 0)
		rc = sync_directory(at, directory);
	return rc < 0 ? rc : sync_directory(at, ".");
}

/* Moves the partly transferred shadows of @older into @c. The lock waits for a write by a deposed owner, whose next
 * write no longer finds the file. */
static void move_partial_shadows(const struct copy *c, const struct older_copy *older)
{
	struct buf files = {0};

	if (flock(older->fd, LOCK_EX) < 0)
		return;
	if (list_older(c, older, PARTIAL_SHADOWS, &files, &(struct err){0}) < 0)
		files.len = 0;
	for (size_t i = 0; i < COUNT(struct target_file, &files); i++) {
		const struct target_name name = target_name(PARTIAL_SHADOWS, &ITEMS(struct target_file, &files)[i].id);

		(void)holder_make_directory(c->directory.directory, PARTIAL_SHADOWS);
		(void)renameat2(older->fd, name.text, c->directory.directory, name.text, RENAME_NOREPLACE);
	}
	(void)flock(older->fd, LOCK_UN);
	buf_free(&files);
}

/* Links the newest shadow of each volume in @older as that volume's fallback base. */
static void link_fallback_bases(const struct copy *c, const struct older_copy *older)
{
	struct buf files = {0};

	if (list_older(c, older, REPOSITORY_SHADOWS, &files, &(struct err){0}) < 0)
		files.len = 0;
	if (files.len > 0)
		(void)holder_make_directory(c->directory.directory, PARTIAL_SHADOWS);
	for (size_t i = COUNT(struct target_file, &files); i-- > 0;) {
		const struct id *shadow = &ITEMS(struct target_file, &files)[i].id, base = shadow_fallback_base(shadow);

		if (linkat(older->fd, target_name(REPOSITORY_SHADOWS, shadow).text, c->directory.directory,
			   shadow_base_name(&base).text, 0) < 0 &&
		    errno != EEXIST)
			log_debug("cannot link a fallback base, ignoring: %s", strerror(errno));
	}
	buf_free(&files);
}

/* Performs COPY_RESUME. An older copy loses its mark last, so that kedged does not erase it before @c has its files. A
 * copy without the mark may have run out of space. Its partial files stay behind, or they would never be freed. */
static int resume(const struct copy *c)
{
	int at = c->directory.directory;

	if ((mknodat(at, REPOSITORY_UNFINISHED, S_IFREG | 0644, 0) < 0 && errno != EEXIST) || fsync(at) < 0)
		return -errno;
	for (const struct older_copy *older = c->older; older < c->older + c->n_older; older++) {
		if (faccessat(older->fd, REPOSITORY_UNFINISHED, F_OK, 0) == 0)
			move_partial_shadows(c, older);
		link_fallback_bases(c, older);
		(void)unlinkat(older->fd, REPOSITORY_UNFINISHED, 0);
	}
	return 0;
}

int reuse_change(struct copy *c, const struct copy_call *call, const struct buf *in, struct err *e)
{
	int rc = 0;

	if (!c->opening.is_new)
		return err_set(e, -EINVAL, "only a new copy reuses older ones");
	if (call->verb == COPY_RESUME)
		rc = resume(c);
	else if (c->n_older > 0 && call->name[0] && in->len >= sizeof(struct id))
		rc = link_files(c, call->name, ITEMS(struct id, in), COUNT(struct id, in));
	return rc < 0 ? err_set(e, rc == -ENOSPC ? rc : -EIO, "cannot reuse an older copy: %s", strerror(-rc)) : 0;
}

static bool is_same_file(int a, int b, const char *name)
{
	struct stat x, y;

	return fstatat(a, name, &x, AT_SYMLINK_NOFOLLOW) == 0 && fstatat(b, name, &y, AT_SYMLINK_NOFOLLOW) == 0 &&
	       x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

int reuse_list_linked(struct copy *c, const struct copy_call *call, struct buf *ret, struct err *e)
{
	const struct older_copy *former = c->older;
	struct buf files = {0};
	int rc;

	while (former < c->older + c->n_older && former->id != call->offset)
		former++;
	if (former == c->older + c->n_older)
		return 0;
	rc = list_older(c, former, call->name, &files, e);
	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &files); i++) {
		struct target_file file = ITEMS(struct target_file, &files)[i];

		file.bytes = htole64(file.bytes);
		if (is_same_file(former->fd, c->directory.directory, target_name(call->name, &file.id).text))
			buf_append(ret, &file, sizeof file);
	}
	buf_free(&files);
	return rc;
}
