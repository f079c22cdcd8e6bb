/* SPDX-License-Identifier: Apache-2.0
 * A local directory as a tree, so that the CLI reads it by the rules of a source. */
#include "features/gitops/gitops.h"

#include <errno.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int by_name(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

static int list_files(const void *ctx, const char *directory, struct buf *ret, struct err *e)
{
	const char *root = ctx;
	char start[PATH_MAX + PATH_BYTES_MAX];
	FTS *walk;
	int rc = 0;

	(void)snprintf(start, sizeof start, "%s/%s", root, strcmp(directory, ".") == 0 ? "" : directory);
	walk = fts_open((char *const[]){start, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, by_name);
	if (!walk)
		return err_set(e, -EINVAL, "read %s: %s", start, strerror(errno));
	for (FTSENT *f; rc == 0 && (f = fts_read(walk));) {
		if (f->fts_level > 0 && f->fts_name[0] == '.')
			(void)fts_set(walk, f, FTS_SKIP);
		else if (f->fts_errno)
			rc = err_set(e, -EINVAL, "read %s: %s", f->fts_path, strerror(f->fts_errno));
		else if (f->fts_info != FTS_D && f->fts_info != FTS_DP)
			buf_append(ret, f->fts_path + strlen(root) + 1, strlen(f->fts_path) - strlen(root));
	}
	(void)fts_close(walk);
	return rc;
}

static int read_file(const void *root, const char *path, struct buf *ret, struct err *e)
{
	char full[PATH_MAX + PATH_BYTES_MAX], real[PATH_MAX];
	struct stat st;

	(void)snprintf(full, sizeof full, "%s/%s", (const char *)root, path);
	if (!realpath(full, real) || strcmp(full, real) != 0 || stat(real, &st) < 0 || !S_ISREG(st.st_mode))
		return err_set(e, -EINVAL, "%.200s is missing or not a regular file; symbolic links are not followed",
			       path);
	return file_read(real, YAML_BYTES_MAX, ret, e);
}

/* With the modes that git would record. */
static int visit_file(const char *root, const FTSENT *f, gitops_visit visit, void *arg, struct err *e)
{
	unsigned mode = S_IFREG | (f->fts_statp->st_mode & S_IXUSR ? 0755 : 0644);
	struct buf content = {0};
	int rc = 0;

	if (f->fts_info == FTS_SL) {
		ssize_t n = readlink(f->fts_path, (char *)buf_reserve(&content, PATH_MAX), PATH_MAX);

		content.len = n > 0 ? (size_t)n : 0;
		mode = S_IFLNK | 0777;
	} else {
		rc = file_read(f->fts_path, GITOPS_MOUNTED_BYTES_MAX, &content, e);
	}
	if (rc == 0)
		rc = visit(arg, f->fts_path + strlen(root) + 1, mode, &content, e);
	buf_free(&content);
	return rc;
}

static int walk_files(const void *root, const char *path, gitops_visit visit, void *arg, struct err *e)
{
	char full[PATH_MAX + PATH_BYTES_MAX], real[PATH_MAX];
	FTS *walk;
	int rc = 0;

	(void)snprintf(full, sizeof full, "%s/%s", (const char *)root, path);
	if (!realpath(full, real) || strcmp(full, real) != 0)
		return 0;
	walk = fts_open((char *const[]){real, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, by_name);
	if (!walk)
		return err_set(e, -EINVAL, "read %.200s: %s", path, strerror(errno));
	for (FTSENT *f; rc == 0 && (f = fts_read(walk));)
		if (f->fts_errno)
			rc = err_set(e, -EINVAL, "read %s: %s", f->fts_path, strerror(f->fts_errno));
		else if (f->fts_info == FTS_F || f->fts_info == FTS_SL)
			rc = visit_file(root, f, visit, arg, e);
	(void)fts_close(walk);
	return rc;
}

/* 0: it is in no repository. */
static size_t root_length(const char *directory)
{
	char marker[PATH_MAX + sizeof "/.git"];

	for (size_t n = strlen(directory); n > 0; n--) {
		(void)snprintf(marker, sizeof marker, "%.*s/.git", (int)n, directory);
		if ((!directory[n] || directory[n] == '/') && access(marker, F_OK) == 0)
			return n;
	}
	return 0;
}

int gitops_bundle_directory(const char *path, struct buf *ret, char ret_below[PATH_BYTES_MAX], struct err *e)
{
	char root[PATH_MAX], *below;
	size_t n;

	if (!realpath(path, root))
		return err_set(e, -EINVAL, "read %s: %s", path, strerror(errno));
	n = root_length(root);
	below = root + (n > 0 ? n : strlen(root));
	if (*below)
		*below++ = '\0';
	text_fit(ret_below, PATH_BYTES_MAX, n > 0 && !*below ? "." : below);
	return gitops_bundle(&(struct gitops_tree){root, list_files, read_file, walk_files}, below, ret, e);
}

/* If the file @name in @directory is @prefix and a path, go there. */
static void follow(char directory[PATH_MAX], const char *name, const char *prefix)
{
	char path[2 * PATH_MAX];
	struct buf text = {0};

	(void)snprintf(path, sizeof path, "%s/%s", directory, name);
	if (file_read(path, PATH_MAX, &text, NULL) == 0 && text.len > strlen(prefix) &&
	    memcmp(text.data, prefix, strlen(prefix)) == 0) {
		const char *to;

		buf_append(&text, "", 1);
		to = (const char *)text.data + strlen(prefix);
		(void)snprintf(path, sizeof path, "%s/%.*s", to[0] == '/' ? "" : directory, (int)strcspn(to, "\r\n"),
			       to);
		text_fit(directory, PATH_MAX, path);
	}
	buf_free(&text);
}

/* In a linked worktree or a submodule, .git is a file that names the git directory. */
static FILE *open_config(char root[PATH_MAX])
{
	char path[PATH_MAX + sizeof "/.git/config"];
	FILE *f;

	(void)snprintf(path, sizeof path, "%s/.git/config", root);
	f = fopen(path, "re");
	if (f)
		return f;
	follow(root, ".git", "gitdir: ");
	follow(root, "commondir", "");
	(void)snprintf(path, sizeof path, "%s/config", root);
	return fopen(path, "re");
}

/* That of the first remote. Pipelines often have no git program. */
void gitops_checkout_name(const char *path, char ret[PATH_BYTES_MAX])
{
	char root[PATH_MAX], line[PATH_MAX];
	bool is_remote = false;
	FILE *f;

	ret[0] = '\0';
	if (!realpath(path, root) || root_length(root) == 0)
		return;
	root[root_length(root)] = '\0';
	f = open_config(root);
	if (!f)
		return;
	while (!ret[0] && fgets(line, sizeof line, f)) {
		const char *at = line + strspn(line, " \t");

		line[strcspn(line, "\r\n")] = '\0';
		if (*at == '[')
			is_remote = strncmp(at, "[remote ", strlen("[remote ")) == 0;
		else if (is_remote && strncmp(at, "url = ", strlen("url = ")) == 0)
			gitops_repository_name(at + strlen("url = "), ret);
	}
	(void)fclose(f);
}
