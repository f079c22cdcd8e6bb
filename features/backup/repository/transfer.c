/* SPDX-License-Identifier: Apache-2.0
 * Copies a repository to another target, file by file (B30). The sender and the receiver are two processes of one
 * node, with a stream socket between them.
 *
 *   sender                                   receiver
 *   master key, `config`               ->    writes a key file for its own password, and `config`
 *   for each directory, its files      ->
 *                                      <-    for each of these files, whether it is wanted
 *   the content of each wanted file    ->
 *
 * The directories are listed from the snapshot files down to the packs, and copied in the opposite order. So every
 * point in the copy is complete at any time, although backups continue. The receiver deletes nothing, and wants only
 * what it lacks, so a later run continues an interrupted one. */
#include "features/backup/repository/transfer.h"

#include "features/backup/repository/lookup.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

static const char *const directories[] = {"snapshots", DELETION_LISTS, "index", LOOKUP_DIRECTORY, "data"};

struct transfer {
	struct repository *r;
	int socket;
	struct buf files[ARRAY_LEN(directories)];  /* struct target_file: what the sender has */
	struct buf wanted[ARRAY_LEN(directories)]; /* a bool for each of them */
	struct buf content;
	unsigned damaged;
};

/* Reads or writes all @n bytes at @p. The other process has the target that may hang, so this one counts as idle. */
static int move_bytes(const struct transfer *t, bool writes, void *p, size_t n, struct err *e)
{
	supervisor_set_idle(true);
	for (size_t done = 0; done < n;) {
		ssize_t step = writes ? write(t->socket, (uint8_t *)p + done, n - done)
				      : read(t->socket, (uint8_t *)p + done, n - done);

		if (step == 0 || (step < 0 && errno != EINTR))
			return err_set(e, -ENOLINK, "the other end of the copy has stopped");
		done += step > 0 ? (size_t)step : 0;
	}
	supervisor_set_idle(false);
	return 0;
}

static int write_buffer(const struct transfer *t, const struct buf *b, struct err *e)
{
	int rc = move_bytes(t, true, &(uint64_t){b->len}, sizeof(uint64_t), e);

	return rc < 0 ? rc : move_bytes(t, true, b->data, b->len, e);
}

/* Replaces the content of @ret by the next buffer of the stream. */
static int read_buffer(const struct transfer *t, struct buf *ret, struct err *e)
{
	uint64_t n = 0;
	int rc = move_bytes(t, false, &n, sizeof n, e);

	ret->len = 0;
	if (rc == 0 && n > TARGET_FILE_BYTES_MAX)
		rc = err_set(e, -EINVAL, "the repository has too many files to be copied");
	if (rc == 0 && n > 0)
		rc = move_bytes(t, false, buf_reserve(ret, n), n, e);
	ret->len = rc == 0 ? n : 0;
	return rc;
}

/* Calls @copy for each wanted file, the packs first, and counts the progress. */
static int copy_wanted(struct transfer *t,
		       int (*copy)(struct transfer *, const char *, const struct id *, struct err *), struct err *e)
{
	int rc = 0;

	for (size_t d = 0; d < ARRAY_LEN(directories); d++) {
		CHECK(COUNT(bool, &t->wanted[d]) == COUNT(struct target_file, &t->files[d]));
		for (size_t i = 0; i < COUNT(bool, &t->wanted[d]); i++) {
			uint64_t bytes = ITEMS(struct target_file, &t->files[d])[i].bytes;

			progress.total += bytes;
			progress.done += ITEMS(bool, &t->wanted[d])[i] ? 0 : bytes;
		}
	}
	for (size_t d = ARRAY_LEN(directories); d-- > 0;) {
		for (size_t i = 0; rc == 0 && i < COUNT(bool, &t->wanted[d]); i++) {
			const struct target_file *file = ITEMS(struct target_file, &t->files[d]) + i;

			if (!ITEMS(bool, &t->wanted[d])[i])
				continue;
			rc = copy(t, directories[d], &file->id, e);
			progress.done += file->bytes;
		}
	}
	return rc;
}

/* Waits for the socket, runs @side with it, and frees what that has allocated. */
static int run_side(struct repository *r, int (*side)(struct transfer *t, struct err *e), struct err *e)
{
	struct transfer t = {.r = r};
	struct inputs inputs;
	int rc = inputs_receive((struct repository_ready){0}, &inputs, e);

	if (rc < 0)
		return rc;
	t.socket = inputs.start_fd;
	rc = side(&t, e);
	for (size_t d = 0; d < ARRAY_LEN(directories); d++) {
		buf_free(&t.files[d]);
		buf_free(&t.wanted[d]);
	}
	buf_free(&t.content);
	return rc;
}

/* ---- the sender ---- */

/* Sends one file. A damaged file is sent as it is, because it may have intact blobs. A lookup file or a deletion list
 * that has gone is not needed, and is sent as empty. */
static int send_file(struct transfer *t, const char *directory, const struct id *id, struct err *e)
{
	int rc = repository_get(t->r, directory, id, &t->content, e);
	bool is_optional = strcmp(directory, LOOKUP_DIRECTORY) == 0 || strcmp(directory, DELETION_LISTS) == 0;

	if (rc == -ENOENT && !is_optional)
		return err_set(e, -EAGAIN, "a prune has deleted a file during the copy; try again");
	if (rc < 0 && rc != -ENOENT && rc != -EBADMSG)
		return rc;
	if (rc < 0 && is_optional)
		t->content.len = 0;
	t->damaged += rc < 0 && !is_optional;
	return write_buffer(t, &t->content, e);
}

static int send_repository(struct transfer *t, struct err *e)
{
	struct repository *r = t->r;
	int rc = lock_acquire(r, false, e);

	if (rc == 0)
		rc = target_get(&r->target, "config", 0, 0, &t->content, e);
	if (rc == 0)
		rc = move_bytes(t, true, &r->key, sizeof r->key, e);
	if (rc == 0)
		rc = write_buffer(t, &t->content, e);
	for (size_t d = 0; rc == 0 && d < ARRAY_LEN(directories); d++)
		rc = target_list(&r->target, directories[d], &t->files[d], e);
	for (size_t d = 0; rc == 0 && d < ARRAY_LEN(directories); d++) {
		rc = write_buffer(t, &t->files[d], e);
		if (rc == 0)
			rc = read_buffer(t, &t->wanted[d], e);
	}
	if (rc == 0)
		rc = copy_wanted(t, send_file, e);
	if (rc == 0 && t->damaged > 0)
		return err_set(e, -EBADMSG, "%s/%s is damaged (files: %u); check its storage, and run a backup",
			       r->location.url, r->location.path, t->damaged);
	return rc;
}

int send_run(struct repository *r, struct err *e)
{
	return run_side(r, send_repository, e);
}

/* ---- the receiver ---- */

static int receive_file(struct transfer *t, const char *directory, const struct id *id, struct err *e)
{
	int rc = read_buffer(t, &t->content, e);

	if (rc < 0 || t->content.len == 0)
		return rc;
	return target_put(&t->r->target, target_name(directory, id).text, &t->content, e);
}

/* Reads the sender's list of the directory number @d, and answers which of these files the target lacks. */
static int choose_files(struct transfer *t, size_t d, struct err *e)
{
	struct buf present = {0};
	int rc = read_buffer(t, &t->files[d], e);

	if (rc == 0)
		rc = target_list(&t->r->target, directories[d], &present, e);
	for (size_t i = 0; rc == 0 && i < COUNT(struct target_file, &t->files[d]); i++) {
		const struct target_file *file = ITEMS(struct target_file, &t->files[d]) + i;
		const struct target_file *own = target_find(&present, &file->id);

		/* Only a longer file replaces one, so a file that the source has lost a part of stays intact here. */
		buf_append(&t->wanted[d], &(bool){!own || own->bytes < file->bytes}, sizeof(bool));
	}
	buf_free(&present);
	return rc < 0 ? rc : write_buffer(t, &t->wanted[d], e);
}

static int receive_repository(struct transfer *t, struct err *e)
{
	struct key key;
	int rc = move_bytes(t, false, &key, sizeof key, e);

	if (rc == 0)
		rc = read_buffer(t, &t->content, e);
	if (rc == 0)
		rc = repository_install(t->r, &key, &t->content, e);
	for (size_t d = 0; rc == 0 && d < ARRAY_LEN(directories); d++)
		rc = choose_files(t, d, e);
	return rc < 0 ? rc : copy_wanted(t, receive_file, e);
}

int receive_run(struct repository *r, struct err *e)
{
	return run_side(r, receive_repository, e);
}
