/* SPDX-License-Identifier: Apache-2.0
 * The sweep, which compares the snapshot copies on this node's disk with the store (B14, step 5).
 *
 * The sweep lists the directories UUID.ID, and asks the store about each. It erases obsolete copies, except those that
 * another cluster or node may have written (V70). If the store lists a copy that is not on the disk, the sweep claims
 * the repository, so that tidying replaces the copy. */
#include "features/snapshots/builtin.h"

#include "store/volumes/absent.h"
#include "store/backups/former_copies.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define UUID_LENGTH 36
#define DEPTH_MAX   4
#define OWNER_FILE  "volumes/.snapshots-owner"
#define JOIN_WAIT   (10 * USEC_PER_SEC)
#define JOIN_POLL   (USEC_PER_SEC / 10)

struct local_copy {
	struct backup_source source;
	uint64_t id;
	bool is_obsolete, is_listed; /* is_listed: the store lists the copy, as current or former */
	bool is_wanted;              /* this node has no current copy of the repository, but may yet be given one */
};

struct sweep {
	char root[PATH_BYTES_MAX];
	/* found: the copies on this node's disk. listed: the copies that the store lists for this node, of repositories
	 * that have no owner. */
	struct local_copy *found, *listed;
	size_t n_found, n_listed;
	struct replica_label own;
};

static void path_of(const struct sweep *s, const struct local_copy *copy, const char *file, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%.900s/%.39s.%llu%.20s", s->root, copy->source.key.uuid,
		       (unsigned long long)copy->id, file);
}

/* Deletes the file or directory tree @name below the directory @at. Follows no symbolic links, because the files belong
 * to an unprivileged user. */
static void remove_tree(const struct task *t, int at, const char *name, unsigned depth)
{
	int fd = depth < DEPTH_MAX ? openat(at, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
	DIR *directory = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *entry;

	while (directory && !t->control.cancel && (entry = readdir(directory)) != NULL)
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			remove_tree(t, fd, entry->d_name, depth + 1);
	if (directory)
		(void)closedir(directory);
	else if (fd >= 0)
		(void)close(fd);
	(void)unlinkat(at, name, fd < 0 ? 0 : AT_REMOVEDIR);
}

/* Fills s->found with the copies in this node's snapshot directory. Returns false if the directory cannot be read. */
static bool find_copies(struct sweep *s)
{
	DIR *directory = opendir(s->root);
	const struct dirent *entry;

	while (directory && (entry = readdir(directory)) != NULL) {
		const char *name = entry->d_name;
		struct local_copy copy = {0};
		char *end = NULL;

		if (strlen(name) > UUID_LENGTH + 1 && name[UUID_LENGTH] == '.')
			copy.id = strtoull(name + UUID_LENGTH + 1, &end, 10);
		if (!end || *end)
			continue;
		memcpy(copy.source.key.uuid, name, UUID_LENGTH);
		s->found = xrealloc(s->found, (s->n_found + 1) * sizeof *s->found);
		s->found[s->n_found++] = copy;
	}
	return directory && closedir(directory) == 0;
}

/* Adds to s->listed the copy of the repository @row that the store lists for the node number @self, if there is one. */
static void add_listed(struct sweep *s, struct store *store, const struct store_repository *row, uint32_t self)
{
	struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
	size_t n = store_snapshot_copies(store, row->key.uuid, copies);

	for (size_t i = 0; i < n; i++) {
		struct local_copy copy = {.source.key = row->key, .id = copies[i].id};

		if (copies[i].number != self)
			continue;
		memcpy(copy.source.vm, row->vm, sizeof copy.source.vm);
		s->listed = xrealloc(s->listed, (s->n_listed + 1) * sizeof *s->listed);
		s->listed[s->n_listed++] = copy;
	}
}

/* Sets is_listed, is_obsolete and is_wanted of @copy from the store. @self is this node's number. */
static void classify_copy(struct store *store, uint32_t self, struct local_copy *copy)
{
	struct snapshot_copy copies[SNAPSHOT_COPIES_MAX];
	size_t n = store_snapshot_copies(store, copy->source.key.uuid, copies);
	const struct repository_key key = repository_key(BUILTIN_TARGET, copy->source.key.uuid);
	struct store_repository row;

	copy->is_wanted = store_repository(store, &key, &row) && row.points > 0 && (row.node || n < SNAPSHOT_COPIES);
	for (size_t i = 0; i < n; i++) {
		copy->is_listed |= copies[i].number == self && copies[i].id == copy->id;
		copy->is_wanted &= copies[i].number != self;
	}
	copy->is_listed |= store_copy_is_former(store, copy->source.key.uuid, &(struct snapshot_copy){self, copy->id});
	copy->is_obsolete =
		store_snapshot_copy_is_obsolete(store, copy->source.key.uuid, &(struct snapshot_copy){self, copy->id});
}

/* [loop] Classifies the copies found on the disk, and collects the copies that the store expects on this node. -EAGAIN:
 * this node is not in the store yet. */
static int classify_cb(struct task *t, void *arg)
{
	const struct backups_config *config = &t->backups->config;
	const struct backup_plan *plan = &t->backups->plan;
	struct sweep *s = arg;
	struct store_node self;

	if (!store_node(config->store, config->self, &self))
		return -EAGAIN;
	for (size_t i = 0; i < s->n_found; i++)
		classify_copy(config->store, self.number, &s->found[i]);
	s->own = store_replica_label(config->store, NULL, config->self);
	for (size_t i = 0; i < plan->n_rows; i++)
		if (store_target_is_builtin(plan->rows[i].key.target) && plan->rows[i].node == 0)
			add_listed(s, config->store, &plan->rows[i], self.number);
	return 0;
}

/* Claims the repository whose @copy is missing on this node, unless the repository has an owner. The claim makes the
 * repository due for tidying, which replaces the copy. */
static void report_missing(struct task *t, const struct local_copy *copy)
{
	struct store_repository row;

	t->spec.source = copy->source;
	t->gen = 0;
	if (repository_row(t, &row) == 0 && row.version && row.node == 0 && repository_claim(t) == 0)
		log_warning("vm %s: this node's copy of its snapshots is missing", copy->source.vm);
}

/* Creates the file FOREIGN_MARK in @copy, which protects the copy from being erased. Returns false if that fails. A
 * path that is missing or not a directory needs no mark. */
static bool mark_as_foreign(const struct sweep *s, const struct local_copy *copy)
{
	char path[PATH_BYTES_MAX];
	bool is_marked;
	int fd;

	path_of(s, copy, "", path);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOTDIR || errno == ELOOP || errno == ENOENT;
	is_marked = (mknodat(fd, FOREIGN_MARK, S_IFREG | 0600, 0) == 0 || errno == EEXIST) && fsync(fd) == 0;
	(void)close(fd);
	return is_marked;
}

/* Writes the cluster's ID and this node's number to OWNER_FILE, unless they are there already (V70). The ID in a copy's
 * name is meaningful only in the cluster that created the copy, so all copies that the store does not list are first
 * marked as foreign. Returns false if the sweep must not erase anything. */
static bool take_ownership(const struct task *t, const struct sweep *s)
{
	char path[PATH_BYTES_MAX], owner[NAME_BYTES_MAX];
	size_t n = (size_t)snprintf(owner, sizeof owner, "%s %u\n", s->own.cluster, s->own.number);
	struct buf found = {0};
	bool is_own;
	int rc;

	(void)snprintf(path, sizeof path, "%.900s/" OWNER_FILE, t->backups->config.dir);
	rc = file_read(path, sizeof owner, &found, NULL);
	is_own = rc == 0 && found.len == n && memcmp(found.data, owner, n) == 0;
	buf_free(&found);
	if (is_own)
		return true;
	for (size_t i = 0; i < s->n_found && !(t->backups->builtin->was_upgraded && rc == -ENOENT); i++)
		if (!s->found[i].is_listed && !mark_as_foreign(s, &s->found[i]))
			return false;
	if (file_replace(path, owner, n, 0600, NULL) < 0)
		log_debug("cannot write %s; the next sweep tries again", path);
	return true;
}

void builtin_open(struct backups *b)
{
	struct store_node self;

	b->builtin->was_upgraded = store_node(b->config.store, b->config.self, &self) &&
				   !store_replica_label(b->config.store, NULL, b->config.self).cluster[0];
}

/* Runs classify_cb(), and retries for up to JOIN_WAIT until this node is in the store. Other nodes send copies to a new
 * member while that member is still replaying the log up to its own join. */
static int classify_once_joined(struct task *t, struct sweep *s)
{
	for (usec_t end = clock_boottime() + JOIN_WAIT; clock_boottime() < end;) {
		int rc = task_call(t, classify_cb, s);

		if (rc != -EAGAIN)
			return rc;
		if (task_sleep(t, JOIN_POLL) < 0)
			return -ECANCELED;
	}
	return err_set(&t->error, -EAGAIN, "this node has not received the cluster state yet");
}

int builtin_claim_empty_directory(struct task *t)
{
	struct sweep s = {0};
	int rc = 0;

	(void)snprintf(s.root, sizeof s.root, "%.900s/" BUILTIN_DIRECTORY, t->backups->config.dir);
	if (find_copies(&s) && s.n_found == 0) {
		rc = classify_once_joined(t, &s);
		if (rc == 0)
			(void)take_ownership(t, &s);
	}
	free(s.found);
	free(s.listed);
	return rc;
}

/* Returns true unless the directory @fd certainly lacks the file @name. */
static bool may_have(int fd, const char *name)
{
	return fd >= 0 && (faccessat(fd, name, F_OK, 0) == 0 || errno != ENOENT);
}

/* Erases @copy if it is obsolete, unless it is marked as foreign, or the next transfer can continue from it (B25). */
static void sweep_copy(const struct task *t, const struct sweep *s, const struct local_copy *copy)
{
	char path[PATH_BYTES_MAX];
	int fd;

	path_of(s, copy, "", path);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd >= 0 && copy->is_listed) {
		(void)unlinkat(fd, FOREIGN_MARK, 0); /* the disk is back in the node that wrote the copy */
		(void)unlinkat(fd, REPOSITORY_UNFINISHED, 0);
	}
	if (copy->is_obsolete && !may_have(fd, FOREIGN_MARK) &&
	    !(copy->is_wanted && may_have(fd, REPOSITORY_UNFINISHED)))
		remove_tree(t, AT_FDCWD, path, 0);
	if (fd >= 0)
		(void)close(fd);
}

void builtin_sweep(struct task *t)
{
	char path[PATH_BYTES_MAX];
	struct sweep s = {0};

	(void)snprintf(s.root, sizeof s.root, "%.900s/" BUILTIN_DIRECTORY, t->backups->config.dir);
	(void)find_copies(&s);
	t->backups->builtin->is_unused = s.n_found == 0;
	if (task_call(t, classify_cb, &s) < 0)
		s.n_found = s.n_listed = 0;
	if (s.n_found && !take_ownership(t, &s))
		s.n_found = 0;
	for (size_t i = 0; i < s.n_found; i++)
		sweep_copy(t, &s, &s.found[i]);
	for (size_t i = 0; i < s.n_listed && !t->control.cancel; i++) {
		path_of(&s, &s.listed[i], "/config", path);
		if (access(path, F_OK) < 0 && errno == ENOENT)
			report_missing(t, &s.listed[i]);
	}
	free(s.found);
	free(s.listed);
}
