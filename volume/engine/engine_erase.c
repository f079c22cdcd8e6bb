/* SPDX-License-Identifier: Apache-2.0
 * The files of a replica that was given up: renamed first, so that after any crash they are whole or no replica at all;
 * what a crash left half removed goes at the next start. An encrypted node first overwrites the data of a plain one. */
#include "volume/engine/engine_internal.h"
#include "base/overwrite.h"
#include "base/storage/storage.h"
#include "volume/pool/pool_mount.h"
#include "volume/pool/pool_scan.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define GONE        ".gone"
#define PLAIN       "plain"     /* in a folder that is GONE: the data, while it is overwritten */
#define PLAIN_SEC   (7 * 86400) /* for which that waits for its volume after a crash */
#define ERASE_AGAIN (USEC_PER_SEC)
#define SPARE       "%s/volumes/.spare"
#define SPARE_BYTES (1 << 20) /* XFS creates no file without a few hundred KiB */

/* ---- files ---- */

static int remove_files(int folder, const char *except)
{
	DIR *d = fdopendir(folder);
	const struct dirent *entry;
	int rc = 0;

	if (!d) {
		rc = -errno;
		(void)close(folder);
		return rc;
	}
	while (rc == 0 && (entry = readdir(d))) {
		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
		    strcmp(entry->d_name, except) == 0)
			continue;
		if (unlinkat(dirfd(d), entry->d_name, 0) < 0 && errno != ENOENT)
			rc = -errno;
	}
	(void)closedir(d);
	return rc;
}

int erase_content(int parent, const char *name)
{
	int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	if (fd < 0)
		return errno == ENOENT ? 0 : -errno;
	return remove_files(fd, "");
}

/* A folder of files, if it is there. */
int erase_folder(int parent, const char *name)
{
	int rc = erase_content(parent, name);

	if (rc == 0 && unlinkat(parent, name, AT_REMOVEDIR) < 0 && errno != ENOENT)
		rc = -errno;
	return rc;
}

/* -ENODEV: it is only the mount point of the default pool. */
int erase_open_parent(const char *dir)
{
	char path[PATH_BYTES_MAX + 32];
	int fd;

	(void)snprintf(path, sizeof path, "%s/volumes", dir);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	if (!mount_is_missing(dir, fd))
		return fd;
	(void)close(fd);
	return -ENODEV;
}

/* @to is removed first: it is of an earlier time, and would be in the way. */
static int rename_folder(int parent, const char *from, const char *to)
{
	int rc = erase_folder(parent, to);

	if (rc == 0 && renameat(parent, from, parent, to) < 0 && errno != ENOENT)
		rc = -errno;
	return rc == 0 && fsync(parent) < 0 ? -errno : rc;
}

static int move_files(const char *dir, const uint8_t id[VOLUME_ID_BYTES], bool keep)
{
	char name[VOLUME_ID_TEXT], gone[VOLUME_ID_TEXT + sizeof GONE], aside[VOLUME_ID_TEXT + sizeof ERASE_ASIDE];
	char unfinished[VOLUME_ID_TEXT + sizeof VOLUME_REPLICA_UNFINISHED];
	int parent = erase_open_parent(dir), rc;

	if (parent < 0)
		return parent;
	volume_id_text(id, name);
	(void)snprintf(gone, sizeof gone, "%s" GONE, name);
	(void)snprintf(aside, sizeof aside, "%s" ERASE_ASIDE, name);
	(void)snprintf(unfinished, sizeof unfinished, "%s" VOLUME_REPLICA_UNFINISHED, name);
	rc = rename_folder(parent, name, keep ? aside : gone);
	if (rc == 0 && !keep)
		rc = erase_folder(parent, gone);
	if (rc == 0 && !keep)
		rc = erase_folder(parent, aside);
	if (rc == 0 && !keep)
		rc = erase_folder(parent, unfinished);
	(void)close(parent);
	return rc;
}

int erase_files(const char *dir, const uint8_t id[VOLUME_ID_BYTES])
{
	return move_files(dir, id, false);
}

int erase_aside(const char *dir, const uint8_t id[VOLUME_ID_BYTES])
{
	return move_files(dir, id, true);
}

void erase_keep_spare(const char *dir)
{
	char path[PATH_BYTES_MAX + 32];
	struct room_size room;
	int fd;

	(void)snprintf(path, sizeof path, SPARE, dir);
	fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	if (lseek(fd, 0, SEEK_END) < SPARE_BYTES && room_look(path, &room) &&
	    room.free > room_kept(room.total) + SPARE_BYTES)
		(void)fallocate(fd, 0, 0, SPARE_BYTES);
	(void)close(fd);
}

void erase_make_room(const char *dir, const uint8_t id[VOLUME_ID_BYTES])
{
	char name[VOLUME_ID_TEXT], path[PATH_BYTES_MAX + 64];
	int fd;

	volume_id_text(id, name);
	(void)snprintf(path, sizeof path, "%s/volumes/%s" ERASE_ASIDE, dir, name);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return;
	(void)remove_files(fd, "data");
	(void)snprintf(path, sizeof path, SPARE, dir);
	(void)unlink(path);
}

void erase_reuse_data(const char *dir, const uint8_t id[VOLUME_ID_BYTES])
{
	char name[VOLUME_ID_TEXT], from[VOLUME_ID_TEXT + sizeof ERASE_ASIDE "/data"];
	int parent = erase_open_parent(dir), folder, fd;

	if (parent < 0)
		return;
	volume_id_text(id, name);
	(void)snprintf(from, sizeof from, "%s" ERASE_ASIDE "/data", name);
	fd = openat(parent, from, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
	folder = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd >= 0 && close(fd) == 0 && renameat(parent, from, folder, "data") == 0)
		(void)fsync(folder);
	if (folder >= 0)
		(void)close(folder);
	*strchr(from, '/') = '\0';
	(void)erase_folder(parent, from);
	(void)close(parent);
}

/* ---- a volume's ---- */

struct erase_job {
	struct job job;
	struct vol *v;
	bool is_gone, sets_aside, is_overwriting;
	struct label_claim claim;
	struct move_name move;
	int rc;
};

/* V73: under a new ID, they are the files of an unknown volume. Blank ones are erased. */
static int set_aside(const struct vol *v)
{
	char path[PATH_BYTES_MAX + 64], name[VOLUME_ID_TEXT];
	uint8_t id[VOLUME_ID_BYTES];
	struct unused_files f;
	int parent, rc;

	vol_path(v, path);
	if (!scan_replica(path, &f))
		return errno == ENOENT ? 0 : -errno;
	if (f.content == UNUSED_PARTIAL && !f.allocated)
		return erase_files(v->place.pool->dir, v->id);
	parent = erase_open_parent(v->place.pool->dir);
	if (parent < 0)
		return parent;
	random_bytes(id, sizeof id);
	volume_id_text(id, name);
	rc = rename_folder(parent, f.id, name);
	(void)close(parent);
	return rc;
}

/* The replica ends with the first rename, so no part of it is overwritten while it could still be opened. */
static void retire_plain(const struct vol *v, int parent, const char *gone)
{
	char path[PATH_BYTES_MAX + 64];
	struct unused_files f;
	int folder;

	vol_path(v, path);
	if (!scan_replica(path, &f) || f.is_encrypted || rename_folder(parent, f.id, gone) < 0)
		return;
	folder = openat(parent, gone, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (folder < 0)
		return;
	(void)renameat(folder, "data", folder, PLAIN);
	(void)close(folder);
}

/* Overwrites a part of a plain replica; one job for all of it would hold up the pool's other work. Returns whether more
 * is left. A disk that fails is not tried again, because freeing its space matters more. */
static bool overwrite_some(const struct vol *v)
{
	char name[VOLUME_ID_TEXT], gone[VOLUME_ID_TEXT + sizeof GONE], plain[sizeof gone + sizeof PLAIN];
	int parent = storage_is_encrypted(v->g->dir) ? erase_open_parent(v->place.pool->dir) : -1, fd, rc;

	if (parent < 0)
		return false;
	volume_id_text(v->id, name);
	(void)snprintf(gone, sizeof gone, "%s" GONE, name);
	(void)snprintf(plain, sizeof plain, "%s/" PLAIN, gone);
	retire_plain(v, parent, gone);
	fd = openat(parent, plain, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
	(void)close(parent);
	if (fd < 0)
		return false;
	rc = overwrite_step(fd);
	(void)close(fd);
	if (rc < 0)
		log_warning("%s: cannot overwrite the removed replica, ignoring: %s", v->name, strerror(-rc));
	return rc > 0;
}

static void erase_run(struct job *j)
{
	struct erase_job *x = CONTAINER_OF(j, struct erase_job, job);
	const char *dir = x->v->place.pool->dir;

	x->rc = x->is_gone ? 0 : place_look(x->v, &x->move);
	if (x->rc == 0 && !x->is_gone && label_check_files(x->v, &x->claim, NULL) == 0) {
		x->is_overwriting = !x->sets_aside && overwrite_some(x->v);
		if (x->is_overwriting)
			return;
		x->rc = x->sets_aside ? set_aside(x->v) : erase_files(dir, x->v->id);
	}
	if (x->rc == 0)
		x->rc = place_forget(x->v);
}

static void erase_done(struct job *j)
{
	struct erase_job *x = CONTAINER_OF(j, struct erase_job, job);
	struct vol *v = x->v;

	v->jobs--;
	if (x->rc < 0) {
		log_error("%s: erase the removed replica: %s", v->name, strerror(-x->rc));
		v->again = clock_boottime() + ERASE_AGAIN;
	} else if (x->rc > 0) {
		place_follow(v, &x->move);
	} else if (!x->is_overwriting) {
		v->step = VOL_ERASED;
		place_erased(v);
		v->g->store->erased(v);
	}
	free(x);
}

void vol_erase(struct vol *v)
{
	struct erase_job *x;

	CHECK(v->step == VOL_CLOSED && !v->core && !v->replica && v->jobs == 0);
	place_choose(v, false);
	if (!pool_is_usable(v->place.pool->state) && !pool_is_gone(v->place.pool))
		return;
	if (pool_has_errand(v->place.pool, v))
		return;
	x = xcalloc(1, sizeof *x);
	*x = (struct erase_job){.job = {.run = erase_run, .done = erase_done},
				.v = v,
				.is_gone = pool_is_gone(v->place.pool),
				.sets_aside = v->agent.sets_aside,
				.claim = label_claim_of(v),
				.move = v->place.arrival};
	v->jobs++;
	vol_job_begin(v, &x->job);
}

/* ---- at the start ---- */

struct sweep_job {
	struct job job;
	char dir[PATH_BYTES_MAX];
};

/* What a move leaves ends with the name of a pool, which may itself end with GONE. */
static bool is_leftover(const char *name)
{
	return strcmp(name + strcspn(name, "."), GONE) == 0;
}

/* Its volume resumes the work, unless the cluster has forgotten that. */
static bool is_being_overwritten(int parent, const char *name)
{
	char plain[NAME_MAX + sizeof PLAIN + 1];
	struct stat st;

	(void)snprintf(plain, sizeof plain, "%s/" PLAIN, name);
	return fstatat(parent, plain, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
	       llabs((int64_t)(clock_wall() / USEC_PER_SEC) - st.st_ctime) < PLAIN_SEC;
}

void erase_sweep(const char *dir)
{
	int parent = erase_open_parent(dir);
	DIR *d = parent < 0 ? NULL : fdopendir(parent);
	const struct dirent *entry;

	while (d && (entry = readdir(d)))
		if (is_leftover(entry->d_name) && !is_being_overwritten(dirfd(d), entry->d_name) &&
		    erase_folder(dirfd(d), entry->d_name) < 0)
			log_warning("%s/volumes/%s cannot be removed, ignoring it", dir, entry->d_name);
	if (d)
		(void)closedir(d);
	else if (parent >= 0)
		(void)close(parent);
}

static void sweep_run(struct job *j)
{
	erase_sweep(CONTAINER_OF(j, struct sweep_job, job)->dir);
}

static void sweep_done(struct job *j)
{
	free(CONTAINER_OF(j, struct sweep_job, job));
}

/* Knows no engine while it runs: that may end meanwhile. */
void erase_leftovers(struct engine *g)
{
	struct sweep_job *s = xcalloc(1, sizeof *s);

	s->job = (struct job){.run = sweep_run, .done = sweep_done};
	memcpy(s->dir, g->dir, sizeof s->dir);
	job_begin(g, &s->job);
}
