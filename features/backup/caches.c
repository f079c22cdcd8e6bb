/* SPDX-License-Identifier: Apache-2.0
 * Removes the caches of kedge-backup that are no longer used. Their layout is DIR/backup/TARGET.CLUSTER.UUID/COPY/FILE,
 * where COPY is a number: concurrent processes use separate copies. An unprivileged user owns the files, so symbolic
 * links are never followed.
 *
 * A process locks the file `lock` in its copy, and touches that file when it starts. It also holds a shared lock on the
 * whole cache, because it chooses a copy only after it has opened the repository. */
#include "features/backup/internal.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define SWEEP_EVERY (3600 * USEC_PER_SEC)
#define UNUSED_MAX  (7 * 86400 * USEC_PER_SEC)

struct cache_name {
	struct repository_key key;
	char cluster[UUID_BYTES];
	bool is_orphan;
};

/* Parses a cache's directory name, TARGET.CLUSTER.UUID. It works from the end, because TARGET may contain dots. */
static bool parse_name(const char *name, struct cache_name *ret)
{
	char target[PATH_BYTES_MAX], *parts[2];

	text_fit(target, sizeof target, name);
	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		parts[i] = strrchr(target, '.');
		if (!parts[i] || parts[i] == target)
			return false;
		*parts[i]++ = '\0';
	}
	*ret = (struct cache_name){.key = repository_key(target, parts[0])};
	text_fit(ret->cluster, sizeof ret->cluster, parts[1]);
	return true;
}

/* Sets is_orphan in a struct cache_name if the cache belongs to a repository that this cluster has deleted. */
static int check_orphan_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	struct cache_name *name = arg;
	struct store_repository row;

	name->is_orphan =
		strcmp(name->cluster, config->cluster) == 0 && !store_repository(config->store, &name->key, &row);
	return 0;
}

static DIR *open_directory(int at, const char *name)
{
	int fd = openat(at, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *directory = fd < 0 ? NULL : fdopendir(fd);

	if (fd >= 0 && !directory)
		(void)close(fd);
	return directory;
}

static bool is_expired(int lock, bool is_orphan)
{
	struct stat st;

	return fstat(lock, &st) == 0 &&
	       (is_orphan || backup_age((usec_t)st.st_mtime * USEC_PER_SEC, clock_wall()) >= UNUSED_MAX);
}

/* Removes one copy of a cache if it has expired and is not in use. The file `lock` is removed last, so that the next
 * sweep finishes an interrupted removal. An empty directory, which an interrupted process can leave, is always
 * removed. */
static void sweep_copy(int cache, const char *name, bool is_orphan)
{
	DIR *copy = open_directory(cache, name);
	int lock = copy ? openat(dirfd(copy), "lock", O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC) : -1;

	if (lock >= 0 && is_expired(lock, is_orphan) && flock(lock, LOCK_EX | LOCK_NB) == 0) {
		for (const struct dirent *entry; (entry = readdir(copy));)
			if (strcmp(entry->d_name, "lock") != 0)
				(void)unlinkat(dirfd(copy), entry->d_name, 0);
		(void)unlinkat(dirfd(copy), "lock", 0);
	}
	(void)unlinkat(cache, name, AT_REMOVEDIR);
	if (lock >= 0)
		(void)close(lock);
	if (copy)
		(void)closedir(copy);
}

/* Removes the expired copies of the cache @name, and then its directory if that is empty. Skips a cache that is in
 * use. */
static void sweep_cache(int parent, const char *name, bool is_orphan)
{
	DIR *cache = open_directory(parent, name);
	bool is_unused;

	if (!cache)
		return;
	is_unused = flock(dirfd(cache), LOCK_EX | LOCK_NB) == 0;
	for (const struct dirent *entry; is_unused && (entry = readdir(cache));)
		if (entry->d_name[strspn(entry->d_name, "0123456789")] == '\0')
			sweep_copy(dirfd(cache), entry->d_name, is_orphan);
	if (is_unused)
		(void)unlinkat(parent, name, AT_REMOVEDIR);
	(void)closedir(cache);
}

/* The task body: sweeps the cache of every repository. */
static void sweep(struct task *t)
{
	char path[PATH_BYTES_MAX];
	DIR *parent;

	(void)snprintf(path, sizeof path, "%.800s/backup", t->backups->config.dir);
	parent = opendir(path);
	if (!parent)
		return;
	for (const struct dirent *entry; !t->control.cancel && (entry = readdir(parent));) {
		struct cache_name name;

		if (parse_name(entry->d_name, &name) && task_call(t, check_orphan_cb, &name) == 0)
			sweep_cache(dirfd(parent), entry->d_name, name.is_orphan);
	}
	(void)closedir(parent);
}

void caches_step(struct backups *b, usec_t now)
{
	struct task *t;

	if (b->plan.n_rows < b->swept_rows)
		b->next_sweep = 0;
	b->swept_rows = b->plan.n_rows;
	if (now < b->next_sweep)
		return;
	for (t = b->tasks; t; t = t->next)
		if (t->run == sweep)
			return;
	b->next_sweep = now + SWEEP_EVERY;
	t = xcalloc(1, sizeof *t);
	t->run = sweep;
	t->deadline = b->next_sweep;
	task_start(b, t);
}
