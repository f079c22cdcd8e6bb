/* SPDX-License-Identifier: Apache-2.0
 * A three-way merge of the source, the source as it was last applied (the base), and the disk.
 *
 * Each file appears by a rename, and the base is written last, so an interrupted merge is simply repeated. A path in
 * conflict keeps its old base, and is therefore tried and reported again at each start. */
#include "features/containers/init/files.h"

#include "base/crypto.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* In the current directory, next to BUNDLE_TOP, where the container cannot see them. */
#define BASE      "base"
#define NEXT_BASE "base.new"
#define TEMPORARY "incoming"
#define FILLING   "filling" /* exists during the first merge, which syncs only at its end */

#define REPORTS_MAX     20
#define UNRELATED_RATIO 4 /* a source with so many times the files of its base is a new tree */
#define COPY_SECONDS    2

struct merge {
	const char *target;
	struct listing source, base;
	bool is_read_only, overwrites, is_first;
	time_t copied_up; /* if the disk was filled from the image instead: when */
	size_t n_reports;
};

static uint8_t block[65536];

static const char *below(const char *path)
{
	return path + strlen(BUNDLE_TOP); /* NOLINT(clang-analyzer-core.NullPointerArithm): every entry has a path */
}

static void check(const struct merge *m, bool is_good, const char *path)
{
	if (!is_good)
		fail("write %s%s%s", m->target, below(path), errno == ENOSPC ? " (enlarge its disk)" : "");
}

static void report(struct merge *m, const char *path, const char *what)
{
	if (m->n_reports++ < REPORTS_MAX)
		say("conflict: %s%s %s", m->target, below(path), what);
}

/* ---- what the disk has ---- */

/* Fails if the container has replaced a parent by a link. */
static bool look(const char *path, struct stat *ret)
{
	struct open_how how = {.flags = O_PATH | O_NOFOLLOW, .resolve = RESOLVE_NO_SYMLINKS | RESOLVE_BENEATH};
	int fd = (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof how);

	*ret = (struct stat){0};
	return fd >= 0 && fstat(fd, ret) == 0 && close(fd) == 0;
}

static bool hash_file(const char *path, uint8_t ret[CRYPTO_SHA256_BYTES])
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct crypto_hash hash;
	ssize_t n;

	if (fd < 0)
		return false;
	crypto_hash_begin(&hash, CRYPTO_SHA256);
	while ((n = read(fd, block, sizeof block)) > 0)
		crypto_hash_add(&hash, block, (size_t)n);
	(void)crypto_hash_end(&hash, ret);
	(void)close(fd);
	return n == 0;
}

static bool has_content(const struct bundle_entry *entry, const struct stat *st)
{
	uint8_t hash[BUNDLE_HASH_BYTES];

	if ((entry->mode & S_IFMT) != (st->st_mode & S_IFMT))
		return false;
	if (S_ISDIR(st->st_mode))
		return true;
	if (entry->size != (uint64_t)st->st_size)
		return false;
	if (S_ISREG(st->st_mode))
		return hash_file(entry->path, hash) && memcmp(hash, entry->hash, sizeof hash) == 0;
	if (readlink(entry->path, (char *)block, sizeof block) != st->st_size)
		return false;
	crypto_sha256(block, entry->size, hash);
	return memcmp(hash, entry->hash, sizeof hash) == 0;
}

static bool is_same(const struct bundle_entry *a, const struct bundle_entry *b)
{
	return b && (a->mode & S_IFMT) == (b->mode & S_IFMT) && memcmp(a->hash, b->hash, sizeof a->hash) == 0;
}

static time_t birth_of(const char *path)
{
	struct statx st;

	return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_BTIME, &st) == 0 ? st.stx_btime.tv_sec : 0;
}

/* Files from secrets were mounted over an empty file, or over the untouched copy of the image's. */
static bool is_placeholder(const struct merge *m, const char *path, const struct stat *st)
{
	return m->copied_up && S_ISREG(st->st_mode) &&
	       (st->st_size == 0 || (st->st_mtime < m->copied_up && st->st_ctime <= birth_of(path) + COPY_SECONDS));
}

/* ---- writing ---- */

/* Entry points often change owners and modes, and those stay. */
static struct bundle_entry attributes_of(const struct merge *m, const struct bundle_entry *entry,
					 const struct bundle_entry *base, const struct stat *st)
{
	struct bundle_entry ret = *entry;

	if (!base || m->is_read_only || (entry->mode & S_IFMT) != (st->st_mode & S_IFMT))
		return ret;
	if (base->mode != st->st_mode)
		ret.mode = st->st_mode;
	if (base->uid != st->st_uid || base->gid != st->st_gid) {
		ret.uid = st->st_uid;
		ret.gid = st->st_gid;
	}
	return ret;
}

static bool set_attributes(const char *path, const struct bundle_entry *a)
{
	return lchown(path, a->uid, a->gid) == 0 && (S_ISLNK(a->mode) || chmod(path, a->mode & ALLPERMS) == 0);
}

static bool write_file(const struct bundle_entry *entry, bool syncs)
{
	int fd = open(TEMPORARY, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

	for (uint64_t at = 0; fd >= 0 && at < entry->size; at += sizeof block) {
		size_t n = entry->size - at < sizeof block ? entry->size - at : sizeof block;

		bundle_read_content(entry, at, block, n);
		errno = ENOSPC;
		if (write(fd, block, n) != (ssize_t)n) {
			(void)close(fd);
			return false;
		}
	}
	return fd >= 0 && (!syncs || fsync(fd) == 0) && close(fd) == 0;
}

static bool write_link(const struct bundle_entry *entry)
{
	char target[PATH_MAX] = "";

	bundle_read_content(entry, 0, target, entry->size % sizeof target);
	return symlink(target, TEMPORARY) == 0;
}

static void erase(const struct merge *m, const char *path)
{
	check(m, remove(path) == 0 || errno == ENOENT || busybox("rm", "-rf", path, NULL), path);
}

/* @st is what it replaces, or zero. False: the disk is full, which must not keep the program from freeing space. */
static bool install(const struct merge *m, const struct bundle_entry *entry, const struct bundle_entry *base,
		    const struct stat *st)
{
	const struct timespec times[] = {{.tv_sec = entry->mtime}, {.tv_sec = entry->mtime}};
	const struct bundle_entry attributes = attributes_of(m, entry, base, st);
	bool is_made = S_ISDIR(entry->mode)   ? mkdir(TEMPORARY, 0700) == 0
		       : S_ISLNK(entry->mode) ? write_link(entry)
					      : write_file(entry, !m->is_first);

	if (!is_made && errno == ENOSPC && !m->is_first) {
		(void)remove(TEMPORARY);
		return false;
	}
	check(m, is_made && set_attributes(TEMPORARY, &attributes), entry->path);
	(void)utimensat(AT_FDCWD, TEMPORARY, times, AT_SYMLINK_NOFOLLOW);
	if (st->st_mode && (S_ISDIR(st->st_mode) || S_ISDIR(entry->mode)))
		erase(m, entry->path);
	check(m, rename(TEMPORARY, entry->path) == 0, entry->path);
	return true;
}

/* Restores the parents that the container has deleted. False: it has put something else there. */
static bool make_parents(const struct merge *m, const char *path)
{
	const char *slash = strrchr(path, '/');
	char *name = slash ? text("%.*s", (int)(slash - path), path) : NULL;
	const struct bundle_entry *parent = name ? listing_find(&m->source, name) : NULL;
	struct stat st;

	free(name);
	if (!parent || (look(parent->path, &st) && S_ISDIR(st.st_mode)))
		return true;
	if ((st.st_mode && !m->overwrites) || !make_parents(m, parent->path))
		return false;
	return install(m, parent, NULL, &st);
}

/* ---- the rules ---- */

static bool is_written(const struct merge *m, const char *path, const struct bundle_entry *base, const struct stat *st)
{
	return st->st_mode && !m->is_read_only && !is_placeholder(m, path, st) && !(base && has_content(base, st));
}

/* A directory stays as long as the container has files in it. */
static void apply_deletion(struct merge *m, const struct bundle_entry *base)
{
	struct stat st;

	if (listing_find(&m->source, base->path) || !look(base->path, &st))
		return;
	if (is_written(m, base->path, base, &st))
		report(m, base->path, "is gone at the source, but stays, because the container has changed it");
	else
		check(m, remove(base->path) == 0 || errno == ENOTEMPTY, base->path);
}

static void apply_attributes(const struct merge *m, const struct bundle_entry *entry, const struct bundle_entry *base)
{
	static const struct bundle_entry mount_point = {.mode = S_IFDIR | 0755};
	struct bundle_entry attributes;
	struct stat st;

	if (m->copied_up && S_ISDIR(entry->mode))
		base = &mount_point;
	if (!base || (base->mode == entry->mode && base->uid == entry->uid && base->gid == entry->gid) ||
	    !look(entry->path, &st) || (entry->mode & S_IFMT) != (st.st_mode & S_IFMT))
		return;
	attributes = attributes_of(m, entry, base, &st);
	if (!m->is_read_only && !below(entry->path)[0] && attributes.uid != st.st_uid)
		say("note: %s now belongs to user %u instead of %u, as at the source", m->target, attributes.uid,
		    st.st_uid);
	check(m, set_attributes(entry->path, &attributes), entry->path);
}

/* Returns why it could not be applied, or NULL. */
static const char *apply_entry(struct merge *m, const struct bundle_entry *entry, const struct bundle_entry *base)
{
	struct stat st;
	bool is_conflict;

	if (is_same(entry, base) || (look(entry->path, &st) && has_content(entry, &st))) {
		apply_attributes(m, entry, base);
		return NULL;
	}
	is_conflict = is_written(m, entry->path, base, &st) || (S_ISDIR(st.st_mode) && rmdir(entry->path) < 0);
	if ((is_conflict && !m->overwrites) || !make_parents(m, entry->path))
		return "has changed on both sides, and keeps the container's version";
	if (!install(m, entry, base, &st))
		return "is not updated, because its disk is full";
	if (is_conflict)
		report(m, entry->path, "was overwritten with the source's version");
	return NULL;
}

/* Not what keeps an empty directory in git. */
static bool is_content(const struct bundle_entry *entry)
{
	return !S_ISDIR(entry->mode) && !strstr(entry->path, "/.git") && !strstr(entry->path, "/.keep");
}

static size_t count_files(const struct listing *l)
{
	size_t n = 0;

	for (size_t i = 0; i < l->n; i++)
		n += is_content(l->entries[i]);
	return n;
}

/* The source has lost its data, as in a fresh checkout: all files, or most, including one that the container writes. */
static bool is_handed_over(const struct merge *m)
{
	bool is_data = count_files(&m->source) == 0;
	size_t gone = 0;
	struct stat st;

	for (size_t i = 0; i < m->base.n && !m->is_read_only; i++) {
		const struct bundle_entry *base = m->base.entries[i];

		if (!is_content(base) || listing_find(&m->source, base->path))
			continue;
		gone++;
		is_data = is_data || (look(base->path, &st) && !has_content(base, &st));
	}
	return is_data && 2 * gone > count_files(&m->base);
}

/* Two trees without a common ancestor, such as two databases, must not be mixed. Returns a file that shows it. */
static const char *find_unrelated(const struct merge *m)
{
	struct stat st;

	if (m->overwrites || m->is_first || UNRELATED_RATIO * count_files(&m->base) >= count_files(&m->source))
		return NULL;
	for (size_t i = 0; i < m->source.n; i++) {
		const struct bundle_entry *entry = m->source.entries[i];

		if (is_content(entry) && !listing_find(&m->base, entry->path) && look(entry->path, &st) &&
		    is_written(m, entry->path, entry, &st))
			return entry->path;
	}
	return NULL;
}

static void apply(struct merge *m)
{
	FILE *next = fopen(NEXT_BASE, "we");

	check(m, next != NULL, BUNDLE_TOP);
	if (is_handed_over(m))
		say("note: the files of %s are gone at the source, but stay in the container", m->target);
	else
		for (size_t i = m->base.n; i-- > 0;)
			apply_deletion(m, m->base.entries[i]);
	for (size_t i = 0; i < m->source.n; i++) {
		const struct bundle_entry *entry = m->source.entries[i], *base = listing_find(&m->base, entry->path);
		const char *obstacle = apply_entry(m, entry, base);

		if (obstacle)
			report(m, entry->path, obstacle);
		else
			base = entry;
		if (base)
			(void)fwrite(base, base->bytes, 1, next);
	}
	if (m->n_reports > REPORTS_MAX)
		say("conflict: %zu more in %s", m->n_reports - REPORTS_MAX, m->target);
	if (fflush(next) != 0 || ferror(next) || syncfs(fileno(next)) < 0 || rename(NEXT_BASE, BASE) < 0)
		check(m, errno == ENOSPC && !m->is_first, BUNDLE_TOP);
	(void)fclose(next);
	(void)rmdir(FILLING);
	sync();
}

static void read_base(struct merge *m)
{
	struct stat st = {0};
	int fd;

	(void)remove(TEMPORARY);
	m->is_first = access(FILLING, F_OK) == 0 || access(BUNDLE_TOP, F_OK) < 0;
	if (m->is_first) {
		check(m, mkdir(FILLING, 0700) == 0 || errno == EEXIST, BUNDLE_TOP);
		erase(m, BUNDLE_TOP);
	}
	fd = m->is_first ? -1 : open(BASE, O_RDONLY | O_CLOEXEC);
	if (fd < 0 || fstat(fd, &st) < 0)
		m->copied_up = birth_of(BUNDLE_TOP);
	listing_begin(&m->base, (size_t)st.st_size);
	if (fd >= 0 && (read(fd, m->base.data, m->base.bytes) != st.st_size || close(fd) < 0))
		fail("read the list of the files in %s", m->target);
	listing_index(&m->base);
}

void merge_files(const char *directory, const char *target, bool is_read_only)
{
	struct merge m = {.target = target, .is_read_only = is_read_only};
	const char *unrelated;

	if (!bundle_find(target, &m.source)) {
		if (rmdir(text("%s/" FILLING, directory)) == 0)
			say("note: the first copy of %s was never completed", target);
		return;
	}
	m.overwrites = is_read_only || m.source.overwrites;
	check(&m, chdir(directory) == 0, BUNDLE_TOP);
	read_base(&m);
	if (m.is_first && m.source.n > 1)
		say("note: copying the files of %s", target);
	unrelated = find_unrelated(&m);
	if (unrelated)
		report(&m, unrelated,
		       text("differs from the container's own, so nothing is copied to %s; remove it from the source, "
			    "or import with --overwrite",
			    target));
	else if (m.base.bytes != m.source.bytes || memcmp(m.base.data, m.source.data, m.base.bytes) != 0)
		apply(&m);
	listing_free(&m.source);
	listing_free(&m.base);
	check(&m, chdir("/") == 0, BUNDLE_TOP);
}
