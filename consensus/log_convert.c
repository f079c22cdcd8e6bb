/* SPDX-License-Identifier: Apache-2.0
 * Replaces a plaintext Raft log by an encrypted one with the same content.
 *
 * The new files are built in a subdirectory, because the log's directory may be a mount point. Its name tells the next
 * start how to continue after a crash:
 *
 *   convert.1  is being written; the old files are valid.    Discard it and start again.
 *   convert.2  is complete; the old files are being removed.  Remove the rest.
 *   convert.3  is being emptied into the log's directory.     Move the rest.
 *
 * The term and the vote stay in their files, and the watermark applies to both logs. */
#include "consensus/watermark.h"
#include "base/storage/storage.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define WRITING  "convert.1"
#define COMPLETE "convert.2"
#define MOVING   "convert.3"
#define DAMAGED  "damaged." /* prefix of the files of a log that could not be loaded */

#define BATCH_BYTES        (4u << 20)
#define SEGMENT_BYTES_MIN  (64u << 10)
#define SEGMENT_BYTES_MAX  (8u << 20)
#define ENTRY_OVERHEAD_MAX 128
#define BATCH_ENTRIES      4096
#define FILE_BYTES_MAX     ((size_t)2 << 30)
#define FULL_DISK_BYTES    (32u << 20)
#define STATUS_IN_FLIGHT   (-1)

struct path {
	char text[PATH_BYTES_MAX + 600];
};

static struct path path_of(const char *dir, const char *name)
{
	struct path path;

	(void)snprintf(path.text, sizeof path.text, "%.1200s/%s", dir, name);
	return path;
}

static bool exists(const char *dir, const char *name)
{
	return access(path_of(dir, name).text, F_OK) == 0;
}

static int failed(struct err *e, const char *action, const char *path)
{
	return err_set(e, -errno, "%s '%s': %s", action, path, strerror(errno));
}

/* ---- directories ---- */

typedef int (*file_action)(const struct consensus_config *config, const char *dir, const char *name, struct err *e);

/* Apply @action to everything in @dir but subdirectories, and sync it. */
static int for_each_file(const struct consensus_config *config, const char *dir, file_action action, struct err *e)
{
	struct dirent **names;
	int n = scandir(dir, &names, NULL, alphasort), rc = 0;

	if (n < 0)
		return failed(e, "list", dir);
	for (int i = 0; i < n; i++) {
		struct stat st;

		if (rc == 0 && lstat(path_of(dir, names[i]->d_name).text, &st) < 0)
			rc = failed(e, "list", dir);
		else if (rc == 0 && !S_ISDIR(st.st_mode))
			rc = action(config, dir, names[i]->d_name, e);
		free(names[i]);
	}
	free(names);
	return rc < 0 ? rc : storage_sync_directory(dir, e);
}

static bool is_kept(const char *name)
{
	return strcmp(name, "metadata1") == 0 || strcmp(name, "metadata2") == 0 ||
	       strncmp(name, DAMAGED, strlen(DAMAGED)) == 0;
}

static int remove_file(const struct consensus_config *, const char *dir, const char *name, struct err *e)
{
	return unlink(path_of(dir, name).text) < 0 ? failed(e, "remove", path_of(dir, name).text) : 0;
}

static int remove_old_file(const struct consensus_config *config, const char *dir, const char *name, struct err *e)
{
	return is_kept(name) ? 0 : remove_file(config, dir, name, e);
}

static int move_up(const struct consensus_config *config, const char *dir, const char *name, struct err *e)
{
	const struct path from = path_of(dir, name);

	return rename(from.text, path_of(config->dir, name).text) < 0 ? failed(e, "move", from.text) : 0;
}

static int advance(const char *dir, const char *from, const char *to, struct err *e)
{
	if (rename(path_of(dir, from).text, path_of(dir, to).text) < 0)
		return failed(e, "rename", path_of(dir, from).text);
	return storage_sync_directory(dir, e);
}

/* The parent is synced first, so that a moved file is there before its old directory is gone. */
static int empty_and_remove(const struct consensus_config *config, const char *name, file_action action, struct err *e)
{
	const struct path path = path_of(config->dir, name);
	int rc = for_each_file(config, path.text, action, e);

	if (rc == 0)
		rc = storage_sync_directory(config->dir, e);
	if (rc == 0 && rmdir(path.text) < 0)
		rc = failed(e, "remove", path.text);
	return rc < 0 ? rc : storage_sync_directory(config->dir, e);
}

/* The first sync covers a rename that an earlier process did not get to sync. */
static int finish(const struct consensus_config *config, struct err *e)
{
	int rc = storage_sync_directory(config->dir, e);

	if (rc == 0 && exists(config->dir, COMPLETE)) {
		rc = for_each_file(config, config->dir, remove_old_file, e);
		if (rc == 0)
			rc = advance(config->dir, COMPLETE, MOVING, e);
	}
	return rc < 0 ? rc : empty_and_remove(config, MOVING, move_up, e);
}

/* ---- writing the new log ---- */

struct writer {
	struct log_session session;
	const char *dir;
	int status;
	struct raft_io_snapshot_put put;
	struct raft_io_append append;
};

static void put_cb(struct raft_io_snapshot_put *req, int status)
{
	CONTAINER_OF(req, struct writer, put)->status = status;
}

static void append_cb(struct raft_io_append *req, int status)
{
	CONTAINER_OF(req, struct writer, append)->status = status;
}

static void find_timer_cb(uv_handle_t *handle, void *ret_found)
{
	*(bool *)ret_found |= handle->type == UV_TIMER && uv_is_active(handle);
}

/* libraft does not report a failed write, but starts a timer and retries forever. It has no other timers before it is
 * started. */
static bool is_retrying(struct writer *w)
{
	bool found = false;

	uv_walk(&w->session.loop, find_timer_cb, &found);
	return found;
}

/* @rv is the result of submitting a request. */
static int await(struct writer *w, int rv)
{
	struct room_size room;

	if (rv != 0)
		return rv;
	w->status = STATUS_IN_FLIGHT;
	while (w->status == STATUS_IN_FLIGHT && !is_retrying(w))
		(void)uv_run(&w->session.loop, UV_RUN_ONCE);
	if (w->status != STATUS_IN_FLIGHT)
		return w->status;
	return room_look(w->dir, &room) && room.free < FULL_DISK_BYTES ? RAFT_NOSPACE : RAFT_IOERR;
}

static unsigned batch_length(const struct raft_entry *entries, size_t n)
{
	size_t bytes = entries[0].buf.len;
	unsigned length = 1;

	while (length < n && length < BATCH_ENTRIES && bytes + entries[length].buf.len <= BATCH_BYTES)
		bytes += entries[length++].buf.len;
	return length;
}

/* As after a snapshot from the leader, the entries that the snapshot covers are dropped. */
static int write_content(struct writer *w, const struct log_content *log)
{
	struct raft_io *io = &w->session.disk.io;
	size_t next = log->snapshot ? (size_t)(log->snapshot->index + 1 - log->start) : 0;
	int rv = log->snapshot ? await(w, io->snapshot_put(io, 0, &w->put, log->snapshot, put_cb)) : 0;

	while (rv == 0 && next < log->n) {
		unsigned n = batch_length(log->entries + next, log->n - next);

		rv = await(w, io->append(io, &w->append, log->entries + next, n, append_cb));
		next += n;
	}
	return rv;
}

/* libraft allocates spare segments, which would be most of the work for a short log. */
static size_t segment_bytes(const struct log_content *log)
{
	size_t needed = 0, bytes = SEGMENT_BYTES_MIN;

	for (size_t i = 0; i < log->n; i++)
		needed += log->entries[i].buf.len + ENTRY_OVERHEAD_MAX;
	while (bytes < needed && bytes < SEGMENT_BYTES_MAX)
		bytes *= 2;
	return bytes;
}

static int write_log(const struct consensus_config *staged, const struct log_content *log, struct err *e)
{
	struct writer w = {.dir = staged->dir};
	int rv, rc = log_session_open(&w.session, staged, e);

	if (rc < 0)
		return rc;
	raft_uv_set_segment_size(&w.session.disk.io, segment_bytes(log));
	rv = write_content(&w, log);
	if (rv != 0)
		rc = err_set(e, rv == RAFT_NOSPACE ? -ENOSPC : -EIO, "write the Raft log in '%s': %s", staged->dir,
			     raft_strerror(rv));
	log_session_close(&w.session);
	return rc;
}

/* -EUCLEAN: the log is damaged. */
static int read_log(const struct consensus_config *config, bool accepts_plaintext, struct log_content *ret,
		    struct err *e)
{
	struct log_session s = {0};
	int rc = log_session_open(&s, config, e);

	if (rc < 0)
		return rc;
	s.disk.cipher.accepts_plaintext = accepts_plaintext;
	rc = log_session_load(&s, config, ret, e);
	log_session_close(&s);
	return rc;
}

static bool is_same_entry(const struct raft_entry *a, const struct raft_entry *b)
{
	return a->term == b->term && a->type == b->type && a->buf.len == b->buf.len &&
	       (a->buf.len == 0 || memcmp(a->buf.base, b->buf.base, a->buf.len) == 0);
}

static bool is_same_log(const struct log_content *old, const struct log_content *copy)
{
	const struct watermark a = watermark_of(1, old), b = watermark_of(1, copy);

	if (a.last_index != b.last_index || a.snapshot_index != b.snapshot_index || a.snapshot_crc != b.snapshot_crc ||
	    copy->n > old->n)
		return false;
	for (size_t i = 0; i < copy->n; i++)
		if (!is_same_entry(&old->entries[old->n - copy->n + i], &copy->entries[i]))
			return false;
	return true;
}

static int copy_log(const struct consensus_config *config, const char *dir, const struct log_content *log,
		    struct err *e)
{
	struct consensus_config staged = *config;
	struct log_content copy = {0};
	int rc;

	staged.dir = dir;
	rc = write_log(&staged, log, e);
	if (rc == 0)
		rc = read_log(&staged, false, &copy, e);
	if (rc < 0)
		return rc;
	if (!is_same_log(log, &copy))
		rc = err_set(e, -EIO, "the encrypted Raft log in '%s' differs from the original", dir);
	log_content_free(&copy);
	return rc;
}

/* The node never uses a damaged log, but it may be the last copy of a change. */
static int keep_damaged_file(const struct consensus_config *config, const char *dir, const char *name, struct err *e)
{
	char kept[sizeof WRITING "/" DAMAGED + 256];
	struct buf file = {0};
	int rc;

	if (is_kept(name))
		return 0;
	(void)snprintf(kept, sizeof kept, WRITING "/" DAMAGED "%s", name);
	rc = file_read(path_of(dir, name).text, FILE_BYTES_MAX, &file, e);
	if (rc == 0)
		rc = storage_file_protect(config->storage_key, path_of(dir, kept).text, file.data, file.len, e);
	buf_free(&file);
	return rc;
}

/* A damaged log becomes an empty one, which integrity_check() reports as lost. */
static int stage(const struct consensus_config *config, struct err *e)
{
	const struct path dir = path_of(config->dir, WRITING);
	struct log_content log = {0};
	int rc = read_log(config, true, &log, e);

	if (rc == -EUCLEAN) /* an I/O error looks the same, and may be transient */
		rc = read_log(config, true, &log, e);
	if (rc < 0 && rc != -EUCLEAN)
		return rc;
	if (mkdir(dir.text, 0700) < 0)
		rc = failed(e, "create", dir.text);
	else if (rc == -EUCLEAN)
		rc = for_each_file(config, config->dir, keep_damaged_file, e);
	else
		rc = copy_log(config, dir.text, &log, e);
	log_content_free(&log);
	if (rc == 0)
		rc = storage_sync_directory(dir.text, e);
	return rc < 0 ? rc : advance(config->dir, WRITING, COMPLETE, e);
}

int integrity_encrypt_log(const struct consensus_config *config, struct err *e)
{
	int rc = 0;

	CHECK(config->storage_key != NULL);
	if (exists(config->dir, WRITING))
		rc = empty_and_remove(config, WRITING, remove_file, e);
	if (rc == 0 && !exists(config->dir, COMPLETE) && !exists(config->dir, MOVING))
		rc = stage(config, e);
	return rc < 0 ? rc : finish(config, e);
}
