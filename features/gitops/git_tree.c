/* SPDX-License-Identifier: Apache-2.0
 * The files of a commit. Those of the directory are read in batches, because a source can have thousands. */
#include "features/gitops/git.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define BATCH_FILES 128

struct entry {
	const char *id, *path;
	size_t size, offset; /* in the batch */
	bool is_regular;
};

struct tree {
	const char *commit;
	struct buf listing, batch;
	struct entry *entries;
	size_t n, first, end; /* the batch has the entries from @first to before @end */
};

/* "MODE TYPE ID SIZE\tPATH" */
static struct entry parse_entry(char *line)
{
	struct entry entry = {.is_regular = strncmp(line, "100", 3) == 0};
	char *fields = strsep(&line, "\t");

	for (int i = 0; i < 3; i++)
		entry.id = strsep(&fields, " ");
	entry.size = fields ? strtoul(fields, NULL, 10) : 0;
	entry.path = line ? line : "";
	return entry;
}

static int list_files(const void *ctx, const char *directory, struct buf *ret, struct err *e)
{
	struct tree *t = *(struct tree *const *)ctx;

	if (GIT(COMMAND_TIME, &t->listing, e, "ls-tree", "-r", "-z", "-l", t->commit, "--", directory) != 0)
		return -EIO;
	for (size_t at = 0, length; at < t->listing.len; at += length + 1, t->n++) {
		length = strlen((char *)t->listing.data + at);
		t->entries = xrealloc(t->entries, (t->n + 1) * sizeof *t->entries);
		t->entries[t->n] = parse_entry((char *)t->listing.data + at);
		buf_append(ret, t->entries[t->n].path, strlen(t->entries[t->n].path) + 1);
	}
	return 0;
}

/* The batch stays empty after any problem, which read_single() then reports. */
static void read_batch(struct tree *t, size_t first)
{
	const char *argv[2 + BATCH_FILES + 1] = {"git", "show"};
	size_t bytes = 0, end = first;

	for (; end < t->n && end - first < BATCH_FILES && t->entries[end].is_regular &&
	       bytes + t->entries[end].size <= YAML_BYTES_MAX;
	     end++) {
		argv[2 + end - first] = t->entries[end].id;
		t->entries[end].offset = bytes;
		bytes += t->entries[end].size;
	}
	t->first = t->end = first;
	t->batch.len = 0;
	if (end > first && git_run(argv, COMMAND_TIME, &t->batch, NULL) == 0 && t->batch.len == bytes)
		t->end = end;
}

static int read_single(const char *commit, const char *path, struct buf *ret, struct err *e)
{
	struct buf line = {0};
	int rc = GIT(COMMAND_TIME, &line, e, "ls-tree", "-z", "-l", commit, "--", path);
	const struct entry entry = parse_entry((char *)line.data);

	if (rc == 0 && !entry.is_regular)
		rc = err_set(e, -EINVAL, "%.200s is missing or not a regular file; symbolic links are not followed",
			     path);
	else if (rc != 0 || GIT(COMMAND_TIME, ret, e, "cat-file", "blob", entry.id) != 0)
		rc = err_wrap(e, -EIO, "read %.200s", path);
	buf_free(&line);
	return rc;
}

static int read_file(const void *ctx, const char *path, struct buf *ret, struct err *e)
{
	struct tree *t = *(struct tree *const *)ctx;
	size_t i = 0;

	while (i < t->n && strcmp(t->entries[i].path, path) != 0)
		i++;
	if (i < t->n && (i < t->first || i >= t->end))
		read_batch(t, i);
	if (i >= t->end)
		return read_single(t->commit, path, ret, e);
	buf_append(ret, t->batch.data + t->entries[i].offset, t->entries[i].size);
	return 0;
}

/* Submodules are left out. */
static int walk_files(const void *ctx, const char *path, gitops_visit visit, void *arg, struct err *e)
{
	const struct tree *t = *(struct tree *const *)ctx;
	struct buf listing = {0};
	int rc = GIT(COMMAND_TIME, &listing, e, "ls-tree", "-r", "-z", "-l", t->commit, "--", path) == 0 ? 0 : -EIO;

	for (size_t at = 0, length; rc == 0 && at < listing.len; at += length + 1) {
		unsigned mode = (unsigned)strtoul((char *)listing.data + at, NULL, 8);
		struct buf content = {0};
		struct entry entry;

		length = strlen((char *)listing.data + at);
		entry = parse_entry((char *)listing.data + at);
		if ((!entry.is_regular && !S_ISLNK(mode)) || strncmp(entry.path, path, strlen(path)) != 0)
			continue;
		if (entry.size > GITOPS_MOUNTED_BYTES_MAX)
			rc = err_set(e, -EINVAL, "%.200s exceeds %u KiB: put it into the image", entry.path,
				     GITOPS_MOUNTED_BYTES_MAX >> 10);
		else if (GIT(COMMAND_TIME, &content, e, "cat-file", "blob", entry.id) != 0)
			rc = err_wrap(e, -EIO, "read %.200s", entry.path);
		else
			rc = visit(arg, entry.path, S_ISLNK(mode) ? S_IFLNK | 0777 : mode, &content, e);
		buf_free(&content);
	}
	buf_free(&listing);
	return rc;
}

int git_bundle(const char *commit, const char *directory, struct buf *ret, struct err *e)
{
	struct tree tree = {.commit = commit}, *t = &tree;
	int rc = gitops_bundle(&(struct gitops_tree){&t, list_files, read_file, walk_files}, directory, ret, e);

	buf_free(&tree.listing);
	buf_free(&tree.batch);
	free(tree.entries);
	return rc;
}
