/* SPDX-License-Identifier: Apache-2.0
 * Tells a damaged log from a torn tail. libraft cannot: it cuts an open segment at the first bad batch, and accepts
 * missing files. So libraft loads the log on a private loop, and the result is compared with the watermark. */
#include "consensus/integrity.h"

#include "consensus/internal.h"
#include "consensus/watermark.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WATERMARK_LEVEL      6                 /* of the first release that kept a watermark */
#define TERM_LEAP_MAX        (1ULL << 32)      /* the metadata files have no checksum */
#define PADDED_SEGMENT_BYTES ((off_t)13 << 20) /* sparse: a full segment and the largest batch header */

static uint64_t larger(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* libraft reports a short file and a full disk with the same code. Only its message tells them apart. */
static bool is_damage(int rv, const char *message)
{
	static const int others[] = {ENOSPC, EDQUOT, EROFS, EACCES, EPERM, EMFILE, ENFILE, ENOMEM};

	for (size_t i = 0; i < ARRAY_LEN(others); i++) {
		char text[80];

		if (strstr(message, uv_strerror_r(-others[i], text, sizeof text)) ||
		    strstr(message, strerror(others[i])))
			return false;
	}
	return rv != RAFT_NOMEM && rv != RAFT_NOSPACE && rv != RAFT_UNAUTHORIZED;
}

static void remove_metadata(const char *dir)
{
	char path[PATH_BYTES_MAX + 64];

	for (int i = 1; i <= 2; i++) {
		(void)snprintf(path, sizeof path, "%s/metadata%d", dir, i);
		(void)unlink(path);
	}
}

int log_session_open(struct log_session *s, const struct consensus_config *config, struct err *e)
{
	struct raft_io *io = &s->disk.io;
	int rv;

	CHECK(uv_loop_init(&s->loop) == 0);
	if (disk_init(&s->disk, &s->loop, config, e) == 0) {
		rv = io->init(io, config->server, config->address);
		if (rv != 0 && (strstr(io->errmsg, "metadata1") || strstr(io->errmsg, "metadata2")) &&
		    is_damage(rv, io->errmsg)) {
			remove_metadata(config->dir); /* the term is now 0, which lost_vote() detects */
			rv = io->init(io, config->server, config->address);
		}
		if (rv == 0)
			return 0;
		(void)err_set(e, -EIO, "open the Raft log in '%s': %s", config->dir, io->errmsg);
		disk_release(&s->disk);
	}
	CHECK(uv_loop_close(&s->loop) == 0);
	return -EIO;
}

void log_session_close(struct log_session *s)
{
	s->disk.io.close(&s->disk.io, NULL);
	(void)uv_run(&s->loop, UV_RUN_DEFAULT);
	disk_release(&s->disk);
	CHECK(uv_loop_close(&s->loop) == 0);
}

/* ---- checking ---- */

/* Two kinds of torn write would make libraft fail. If either affects acknowledged entries, the watermark shows it. */
static void prepare_open_segment(int dir, const char *name, bool has_watermark)
{
	int fd = openat(dir, name, O_RDWR | O_CLOEXEC);
	uint64_t format = 0;

	if (fd < 0)
		return;
	/* The first write to a segment can reach later sectors but not the first one. */
	if (read(fd, &format, sizeof format) >= 0 && format == 0 && has_watermark)
		(void)unlinkat(dir, name, 0);
	/* A batch that extends past the end of the file makes libraft 0.22 free a buffer twice. */
	if (format != 0 && lseek(fd, 0, SEEK_END) < PADDED_SEGMENT_BYTES)
		(void)!ftruncate(fd, PADDED_SEGMENT_BYTES);
	(void)close(fd);
}

static void prepare_open_segments(const char *path, bool has_watermark)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;

	if (!dir)
		return;
	while ((entry = readdir(dir)))
		if (strncmp(entry->d_name, "open-", 5) == 0)
			prepare_open_segment(dirfd(dir), entry->d_name, has_watermark);
	(void)closedir(dir);
}

void log_content_free(struct log_content *log)
{
	for (size_t i = 0; i < log->n; i++) /* the entries of a batch are adjacent */
		if (i == 0 || log->entries[i].batch != log->entries[i - 1].batch)
			raft_free(log->entries[i].batch);
	raft_free(log->entries);
	if (!log->snapshot)
		return;
	raft_configuration_close(&log->snapshot->configuration);
	for (unsigned i = 0; i < log->snapshot->n_bufs; i++)
		raft_free(log->snapshot->bufs[i].base);
	raft_free(log->snapshot->bufs);
	raft_free(log->snapshot);
}

int log_session_load(struct log_session *s, const struct consensus_config *config, struct log_content *ret,
		     struct err *e)
{
	struct raft_io *io = &s->disk.io;
	int rv;

	prepare_open_segments(config->dir, watermark_read(config->watermark).server != 0);
	rv = io->load(io, &ret->term, &ret->vote, &ret->snapshot, &ret->start, &ret->entries, &ret->n);
	if (rv == 0)
		return 0;
	*ret = (struct log_content){.term = ret->term};
	return err_set(e, is_damage(rv, io->errmsg) ? -EUCLEAN : -EIO, "load the Raft log: %s", io->errmsg);
}

static bool is_readable(const struct raft_snapshot *snapshot)
{
	char cluster[40];
	uint64_t index;

	return !snapshot ||
	       store_image_index(snapshot->bufs[0].base, snapshot->bufs[0].len, cluster, &index) != -EBADMSG;
}

static bool is_only_voter(const struct log_content *log, uint64_t server)
{
	for (size_t i = log->n; i-- > 0;) {
		struct raft_configuration conf;
		bool is_alone;

		if (log->entries[i].type != RAFT_CHANGE)
			continue;
		if (raft_configuration_decode(&log->entries[i].buf, &conf) != 0)
			return false; /* libraft will not start */
		is_alone = roles_only_voter(&conf) == server;
		raft_configuration_close(&conf);
		return is_alone;
	}
	return log->snapshot && roles_only_voter(&log->snapshot->configuration) == server;
}

/* Returns the reason, or NULL. */
static const char *lost_entries(const struct watermark *found, const struct watermark *mark)
{
	if (found->snapshot_index < mark->snapshot_index)
		return "the latest snapshot is missing or unreadable";
	if (mark->snapshot_index && found->snapshot_index == mark->snapshot_index &&
	    found->snapshot_crc != mark->snapshot_crc)
		return "the snapshot has a wrong checksum";
	/* A shorter log with a later term was truncated by an earlier release, which does not update the watermark. */
	if (found->last_index < mark->last_index && found->last_term <= mark->last_term)
		return "acknowledged entries are missing or unreadable";
	return NULL;
}

static bool is_plausible(uint64_t term, const struct watermark *mark)
{
	return term < mark->term + TERM_LEAP_MAX;
}

static bool lost_vote(const struct watermark *found, const struct watermark *mark)
{
	return found->term < larger(mark->term, found->last_term) || !is_plausible(found->term, mark) ||
	       (found->term == mark->term && mark->vote && found->vote != mark->vote);
}

/* Without a watermark, the store is the only evidence of how long the log was. */
static struct watermark estimate(const struct consensus_config *config, const struct watermark *found, bool had_entries)
{
	uint64_t applied = store_applied(config->store);

	/* Earlier releases keep no watermark, and can stop with an entry applied but not yet written. */
	if (found->last_index > 0 && store_level(config->store) < WATERMARK_LEVEL)
		applied = found->last_index;
	return (struct watermark){.last_term = applied ? larger(found->term, found->last_term) : 0,
				  .last_index = larger(applied, had_entries),
				  .last_command = UINT64_MAX};
}

static void judge(const struct watermark *found, const struct watermark *mark, const char *reason,
		  struct integrity *ret)
{
	const struct watermark *end = found;

	*ret = (struct integrity){.server = mark->server};
	if (!reason)
		reason = lost_entries(found, mark);
	if (reason) {
		ret->verdict = INTEGRITY_ENTRIES_LOST;
		end = mark;
	} else if (lost_vote(found, mark)) {
		ret->verdict = INTEGRITY_VOTE_LOST;
		reason = "the stored term or vote is missing or wrong";
	}
	(void)snprintf(ret->reason, sizeof ret->reason, "%s", reason ? reason : "");
	ret->last_term = end->last_term;
	ret->last_index = end->last_index;
	ret->term = larger(larger(mark->term, end->last_term), is_plausible(found->term, mark) ? found->term : 0);
}

int integrity_check(const struct consensus_config *config, bool had_entries, struct integrity *ret, struct err *e)
{
	struct watermark mark = watermark_read(config->watermark), found = {0};
	struct log_content log = {0};
	struct log_session s = {0};
	const char *reason = s.disk.io.errmsg;
	struct err failure = {0};
	bool is_alone = false;
	int rc = log_session_open(&s, config, e);

	if (rc < 0)
		return rc;
	rc = log_session_load(&s, config, &log, &failure);
	found.term = log.term;
	if (rc == 0) {
		found = watermark_of(config->server, &log);
		/* A witness's snapshot is encrypted. The watermark has its checksum. */
		reason = config->is_witness || is_readable(log.snapshot) ? NULL : "the snapshot is unreadable";
		is_alone = is_only_voter(&log, config->server);
		log_content_free(&log);
	}
	if (!mark.server)
		mark = estimate(config, &found, had_entries);
	if (rc == 0 || rc == -EUCLEAN) {
		rc = 0;
		judge(&found, &mark, reason, ret);
		ret->is_only_voter = is_alone;
		ret->state_is_complete = store_applied(config->store) >= larger(mark.last_command, 1);
	} else {
		rc = err_set(e, rc, "%s", failure.text);
	}
	log_session_close(&s);
	return rc;
}

/* ---- repairing ---- */

int integrity_reset_term(const struct consensus_config *config, const struct integrity *found, struct err *e)
{
	struct log_session s = {0};
	int rc;

	remove_metadata(config->dir);
	rc = log_session_open(&s, config, e);
	if (rc < 0)
		return rc;
	if (s.disk.io.set_term(&s.disk.io, found->term + 1) != 0)
		rc = err_set(e, -EIO, "repair the log in '%s': %s", config->dir, s.disk.io.errmsg);
	log_session_close(&s);
	return rc;
}

static void put_cb(struct raft_io_snapshot_put *req, int status)
{
	*(int *)req->data = status;
}

static int put_snapshot(const struct consensus_config *config, const struct raft_snapshot *snapshot, struct err *e)
{
	struct log_session s = {0};
	int status = RAFT_IOERR, rc = log_session_open(&s, config, e);
	struct raft_io_snapshot_put req = {.data = &status};

	if (rc < 0)
		return rc;
	if (s.disk.io.snapshot_put(&s.disk.io, 0, &req, snapshot, put_cb) == 0)
		(void)uv_run(&s.loop, UV_RUN_DEFAULT);
	log_session_close(&s);
	return status == 0 ? 0 : err_set(e, -EIO, "rebuild the log in '%s': %s", config->dir, raft_strerror(status));
}

int integrity_rebuild(const struct consensus_config *config, const struct integrity *found, struct err *e)
{
	uint64_t index = larger(found->last_index, store_applied(config->store)) + 1; /* past any earlier snapshot */
	struct raft_buffer image;
	struct raft_snapshot snapshot = {
		.index = index, .term = found->term + 1, .configuration_index = index, .bufs = &image, .n_bufs = 1};
	int rc = integrity_reset_term(config, found, e);

	if (rc < 0)
		return rc;
	raft_configuration_init(&snapshot.configuration);
	CHECK(raft_configuration_add(&snapshot.configuration, config->server, config->address, RAFT_VOTER) == 0);
	store_snapshot(config->store, &image.base, &image.len);
	rc = put_snapshot(config, &snapshot, e);
	free(image.base);
	raft_configuration_close(&snapshot.configuration);
	return rc;
}
