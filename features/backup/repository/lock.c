/* SPDX-License-Identifier: Apache-2.0
 * Writes and checks restic's lock files (B11). A lock keeps restic and prunes from disturbing a running operation.
 * Locks do not protect against a former owner; the commits to the store do that (B9). */
#include "features/backup/repository/internal.h"

#include "base/codec.h"

#include <errno.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define REFRESH_INTERVAL (300 * USEC_PER_SEC)
#define STALE_AFTER      (1800 * USEC_PER_SEC)
#define READERS_WAIT_SEC 20 /* how long a prune waits for readers; short, since no backup can run meanwhile */
#define READERS_POLL     (500 * USEC_PER_MS)

struct host {
	char name[256];
};

static struct host this_host(void)
{
	struct host host = {{0}};

	if (gethostname(host.name, sizeof host.name - 1) < 0 || text_mistake(host.name))
		host.name[0] = '\0';
	return host;
}

/* Returns the host name to write into the lock. Kedge and restic consider a lock abandoned if it has their own host
 * name and its process is gone. Hosts of different clusters often have the same name, so a reader from another cluster
 * appends that cluster to the name. */
static struct host holder_name(const struct repository *r)
{
	struct host host = this_host(), qualified;

	if (!r->request.reader[0])
		return host;
	(void)snprintf(qualified.name, sizeof qualified.name, "%.128s of cluster %s", host.name, r->request.reader);
	return qualified;
}

static void remove_lock(struct repository *r, const struct id *id)
{
	(void)r->target.driver->remove(&r->target, target_name("locks", id).text, NULL);
}

static int write_lock(struct repository *r, struct id *ret, struct err *e)
{
	struct host host = holder_name(r);
	struct buf json = {0};
	char now[32];
	int rc;

	clock_format(clock_wall(), now, sizeof now);
	document_print(json_pack("{ss sb ss ss si s{sb sI}}", "time", now, "exclusive", r->lock.is_exclusive,
				 "hostname", host.name, "username", "kedge", "pid", (int)getpid(), "kedge", "owner",
				 r->is_owner, "generation", (json_int_t)r->request.generation),
		       &json);
	rc = repository_write(r, "locks", &json, ret, e);
	r->lock.refresh_at = clock_boottime() + REFRESH_INTERVAL;
	buf_free(&json);
	return rc;
}

/* Returns whether @lock has not been refreshed for 30 minutes, or has no valid time. */
static bool is_stale(const json_t *lock)
{
	usec_t written;

	return !document_time(json_string_value(json_object_get(lock, "time")), &written) ||
	       written + STALE_AFTER < clock_wall();
}

/* Returns whether @lock, which Kedge wrote, may be removed: it is stale, its reader has exited on this host, or it is
 * an owner's lock of this or an earlier generation. Operations of one generation never overlap. */
static bool is_abandoned(const struct repository *r, const json_t *lock)
{
	const json_t *own = json_object_get(lock, "kedge");
	const char *host = json_string_value(json_object_get(lock, "hostname"));
	json_int_t pid = json_integer_value(json_object_get(lock, "pid"));

	if (is_stale(lock))
		return true;
	if (json_is_true(json_object_get(own, "owner")))
		return (uint64_t)json_integer_value(json_object_get(own, "generation")) <= r->request.generation;
	return host && strcmp(host, this_host().name) == 0 && pid > 0 && kill((pid_t)pid, 0) < 0 && errno == ESRCH;
}

/* Returns a number that identifies the process holding @lock. It stays the same when the lock is refreshed. */
static uint64_t holder_of(const json_t *lock)
{
	const char *host = json_string_value(json_object_get(lock, "hostname"));

	return fnv64(FNV64_START, host ? host : "", host ? strlen(host) : 0) +
	       (uint64_t)json_integer_value(json_object_get(lock, "pid"));
}

/* Checks another process's lock @id, and removes it if it is abandoned. Returns -EBUSY if it conflicts with this
 * process's lock. A conflict with a Kedge reader only sets @e, adds the reader to @readers, and returns 0. */
static int check_lock(struct repository *r, const struct id *id, struct buf *readers, struct err *e)
{
	const char *host, *when;
	json_t *lock;
	int rc = repository_read(r, "locks", id, &lock, e);
	bool is_own = json_object_get(lock, "kedge") != NULL;

	if (rc < 0)
		return rc == -ENOENT || rc == -EBADMSG ? 0 : rc;
	host = json_string_value(json_object_get(lock, "hostname"));
	when = json_string_value(json_object_get(lock, "time"));
	if (is_own && is_abandoned(r, lock))
		remove_lock(r, id);
	else if (!is_stale(lock) && (r->lock.is_exclusive || json_is_true(json_object_get(lock, "exclusive"))))
		rc = err_set(e, -EBUSY, "the repository is locked by %s on %s (last seen %.19s); wait until it is done",
			     is_own ? "another operation" : "restic", host ? host : "?", when);
	if (rc == -EBUSY && is_own && !json_is_true(json_object_get(json_object_get(lock, "kedge"), "owner"))) {
		buf_append(readers, &(uint64_t){holder_of(lock)}, sizeof(uint64_t));
		rc = 0;
	}
	json_decref(lock);
	return rc;
}

/* Checks all locks of other processes, and replaces @ret_readers by the readers that conflict. */
static int check_other_locks(struct repository *r, struct buf *ret_readers, struct err *e)
{
	struct buf locks = {0};
	int rc = target_list(&r->target, "locks", &locks, e);

	ret_readers->len = 0;
	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &locks); i++)
		if (!id_equal(&ITEMS(struct target_file, &locks)[i].id, &r->lock.id))
			rc = check_lock(r, &ITEMS(struct target_file, &locks)[i].id, ret_readers, e);
	buf_free(&locks);
	return rc;
}

static bool have_one_in_common(const struct buf *a, const struct buf *b)
{
	for (size_t i = 0; i < COUNT(uint64_t, a); i++)
		for (size_t k = 0; k < COUNT(uint64_t, b); k++)
			if (ITEMS(uint64_t, a)[i] == ITEMS(uint64_t, b)[k])
				return true;
	return false;
}

/* Checks the other locks, and waits for conflicting readers to finish. Readers never wait, so short readers could
 * overlap forever. Therefore only a reader that stays for the whole second half of the wait causes -EBUSY. Later
 * readers are treated like readers that start during the prune: they retry if a pack disappears. */
static int await_readers(struct repository *r, struct err *e)
{
	usec_t wait = (r->request.patience_sec ? r->request.patience_sec : READERS_WAIT_SEC) * USEC_PER_SEC;
	usec_t began = clock_boottime();
	struct buf readers = {0}, earlier = {0};
	int rc = check_other_locks(r, &readers, e);

	while (rc == 0 && readers.len > 0) {
		if (earlier.len == 0 || clock_boottime() < began + wait / 2) {
			earlier.len = 0;
			buf_append(&earlier, readers.data, readers.len);
		} else if (clock_boottime() >= began + wait) {
			rc = have_one_in_common(&earlier, &readers) ? -EBUSY : 0;
			break;
		}
		supervisor_sleep(READERS_POLL);
		rc = check_other_locks(r, &readers, e);
	}
	buf_free(&readers);
	buf_free(&earlier);
	return rc;
}

/* Returns whether the operation goes on if the target is too full for its lock. It then only deletes (B12, B14). */
static bool may_delete_without_lock(const struct repository *r)
{
	bool is_builtin = r->location.target == REPOSITORY_COPIES;

	if (r->request.operation == REPOSITORY_COLLECT)
		return is_builtin || r->location.lists_in_state;
	return r->request.operation == REPOSITORY_DESTROY && !is_builtin;
}

int lock_acquire(struct repository *r, bool is_exclusive, struct err *e)
{
	int rc;

	(void)pthread_mutex_lock(&r->lock.mutex);
	r->lock.is_exclusive = is_exclusive;
	rc = write_lock(r, &r->lock.id, e);
	r->lock.is_held = rc == 0;
	(void)pthread_mutex_unlock(&r->lock.mutex);
	if (!r->is_owner)
		return 0;
	if (rc == -ENOSPC && may_delete_without_lock(r))
		rc = 0;
	return rc < 0 ? rc : await_readers(r, e);
}

/* Checks that this process's lock file still exists, and was never found missing. The caller holds the mutex. */
static int check_own_lock(struct repository *r, struct err *e)
{
	struct buf content = {0};
	int rc = target_get(&r->target, target_name("locks", &r->lock.id).text, 0, 0, &content, e);

	buf_free(&content);
	r->lock.is_lost |= rc == -ENOENT;
	if (r->lock.is_lost)
		return err_set(e, -EAGAIN, "the repository's lock was removed during the run; the next run continues");
	return rc;
}

int lock_confirm(struct repository *r, struct err *e)
{
	int rc;

	(void)pthread_mutex_lock(&r->lock.mutex);
	rc = check_own_lock(r, e);
	(void)pthread_mutex_unlock(&r->lock.mutex);
	return rc;
}

void lock_refresh_cb(void *repository)
{
	struct repository *r = repository;
	struct id fresh;

	if (pthread_mutex_trylock(&r->lock.mutex) != 0)
		return;
	if (r->lock.is_held && clock_boottime() >= r->lock.refresh_at && write_lock(r, &fresh, NULL) == 0) {
		/* The repository stayed locked without a gap only if the old lock still exists now that the new lock is
		 * written. */
		r->lock.is_lost |= check_own_lock(r, NULL) < 0;
		remove_lock(r, &r->lock.id);
		r->lock.id = fresh;
	}
	(void)pthread_mutex_unlock(&r->lock.mutex);
}

void lock_release_cb(void *repository)
{
	struct repository *r = repository;

	(void)pthread_mutex_lock(&r->lock.mutex);
	if (r->lock.is_held && !r->lock.outlasts)
		remove_lock(r, &r->lock.id);
	r->lock.is_held = false;
	(void)pthread_mutex_unlock(&r->lock.mutex);
}
