/* SPDX-License-Identifier: Apache-2.0
 * Reads a layer with libarchive. */
#include "features/containers/layers/layers.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <string.h>

#define CHUNK_BYTES   65536
#define TRAILER_BYTES 1536

struct input {
	struct archive *raw;
	bool has_ended;
	char chunk[CHUNK_BYTES];
};

static int check(struct archive *a, la_ssize_t rc)
{
	if (rc < 0 && rc != ARCHIVE_WARN) /* such as a name that is not ASCII, which stays as it is */
		layers_fail("a layer", archive_error_string(a));
	return (int)rc;
}

/* Some builders end a layer with the last byte of its last file. */
static la_ssize_t read_cb(struct archive *, void *ctx, const void **ret)
{
	struct input *in = ctx;
	int n = in->has_ended ? 0 : check(in->raw, archive_read_data(in->raw, in->chunk, sizeof in->chunk));

	*ret = in->chunk;
	if (n != 0 || in->has_ended)
		return n;
	in->has_ended = true;
	memset(in->chunk, 0, TRAILER_BYTES);
	return TRAILER_BYTES;
}

static void read_content(struct tree *t, struct archive *tar, struct tree_inode *inode)
{
	static char chunk[CHUNK_BYTES];
	la_ssize_t n;

	inode->offset = ftello(t->spool);
	for (; (n = archive_read_data(tar, chunk, sizeof chunk)) > 0; inode->size += (uint64_t)n)
		if (fwrite(chunk, (size_t)n, 1, t->spool) != 1)
			layers_fail("a temporary file", strerror(errno));
	if (n < 0)
		layers_fail("a layer", archive_error_string(tar));
}

/* The other attributes describe the machine that built the image. */
static void read_xattrs(struct archive_entry *entry, struct buf *ret)
{
	const void *value;
	const char *name;
	size_t n;

	(void)archive_entry_xattr_reset(entry);
	while (archive_entry_xattr_next(entry, &name, &value, &n) == ARCHIVE_OK) {
		if (strcmp(name, "security.capability") != 0 && strncmp(name, "user.", strlen("user.")) != 0)
			continue;
		buf_append(ret, name, strlen(name) + 1);
		buf_append(ret, &n, sizeof n);
		buf_append(ret, value, n);
	}
}

static void read_entry(struct tree *t, struct archive *tar, struct archive_entry *entry)
{
	const char *path = archive_entry_pathname(entry), *target = archive_entry_symlink(entry);
	struct tree_inode inode = {.mode = archive_entry_mode(entry),
				   .uid = (uint32_t)archive_entry_uid(entry),
				   .gid = (uint32_t)archive_entry_gid(entry),
				   .mtime = (uint32_t)archive_entry_mtime(entry),
				   .device = archive_entry_rdev(entry)};

	if (!path || (S_ISLNK(inode.mode) && (!target || !target[0])))
		layers_fail("a layer", "an entry has no name, or a link has no target");
	if (S_ISLNK(inode.mode))
		inode.target = xstrdup(target);
	if (S_ISREG(inode.mode))
		read_content(t, tar, &inode);
	read_xattrs(entry, &inode.xattrs);
	tree_account(t, inode.xattrs.len + (target ? strlen(target) : 0));
	tree_add(t, path, &inode, archive_entry_hardlink(entry));
}

void layers_read(struct tree *t, const char *path)
{
	struct input in = {.raw = archive_read_new()};
	struct archive *tar = archive_read_new();
	struct archive_entry *entry;

	CHECK(in.raw && tar);
	(void)archive_read_support_filter_gzip(in.raw);
	(void)archive_read_support_filter_zstd(in.raw);
	if (t->is_data) {
		(void)archive_read_support_filter_xz(in.raw);
		(void)archive_read_support_filter_bzip2(in.raw);
	}
	(void)archive_read_support_format_raw(in.raw);
	(void)archive_read_support_format_empty(in.raw);
	(void)archive_read_support_format_tar(tar);
	(void)check(in.raw, archive_read_open_filename(in.raw, path, CHUNK_BYTES));
	if (check(in.raw, archive_read_next_header(in.raw, &entry)) != ARCHIVE_EOF) {
		(void)check(tar, archive_read_open(tar, &in, NULL, read_cb, NULL));
		while (check(tar, archive_read_next_header(tar, &entry)) != ARCHIVE_EOF)
			read_entry(t, tar, entry);
	}
	(void)archive_read_free(tar);
	(void)archive_read_free(in.raw);
}
