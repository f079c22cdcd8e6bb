/* SPDX-License-Identifier: Apache-2.0
 * Keeps the watermark file in step with the log. A worker writes it before an append is acknowledged, and another
 * syncs it later, so that a commit still waits for only one sync. Those syncs also measure the disk. */
#include "consensus/watermark.h"

#include "consensus/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SYNC_PAUSE_MS 100
#define SLOW_PROBE_MS 2000
#define STRAIN_LASTS  (60 * USEC_PER_SEC)

/* Where the log will end once a write has completed, unless it is truncated meanwhile. */
struct end {
	struct watermark_writer *writer;
	uint64_t truncations, term, index, command;
};

struct append {
	struct raft_io_append req, *outer;
	raft_io_append_cb cb;
	struct end end;
	struct append *next;
	int status;
	uint64_t version; /* of the watermark that has it */
};

struct watermark_writer {
	struct raft_io inner; /* the wrapped functions */
	struct disk *disk;    /* until it is detached */
	struct consensus_callbacks cb;
	char path[PATH_BYTES_MAX + 32], log_dir[PATH_BYTES_MAX + 32];
	int fd;
	struct watermark mark;
	uint64_t last_index, last_command; /* including appends in flight */
	uint64_t truncations;
	uv_work_t work;
	uv_timer_t pause;
	int sync_error;
	unsigned sync_ms, probe_ms;
	bool is_dirty, is_syncing, is_pausing, is_probing, is_detached;
	bool has_leader;            /* at the beginning of this sync */
	struct timespec had_leader; /* the file keeps this modification time without one */
	struct log_pace pace;
	struct {
		struct append *first, *last; /* in the log, but not acknowledged */
		unsigned n;                  /* including those on their way to the log */
		bool is_closing;
	} appends;
	struct {
		uv_work_t work;
		bool is_busy;
		struct watermark_record record;
		uint64_t version, wanted; /* of @record, and of @mark */
		int error;
		pthread_mutex_t lock; /* of the file and of the next */
		uint64_t in_file;
	} write;
};

/* ---- writing and syncing ---- */

static void fail(struct watermark_writer *w, int error)
{
	char why[sizeof w->path + 100];

	(void)snprintf(why, sizeof why, "write '%s': %s", w->path, strerror(error));
	w->cb.fatal(w->cb.ctx, why);
}

static void note_time(struct watermark_writer *w, usec_t time)
{
	if (time >= DISK_STRAIN)
		w->pace.strained_until = clock_boottime() + STRAIN_LASTS;
}

static void closed_cb(uv_handle_t *handle)
{
	struct watermark_writer *w = handle->data;

	if (w->fd >= 0)
		(void)close(w->fd);
	free(w);
}

static void sync_step(struct watermark_writer *w);

static void pause_cb(uv_timer_t *timer)
{
	struct watermark_writer *w = timer->data;

	w->is_probing = !w->is_pausing;
	w->is_pausing = false;
	sync_step(w);
}

static void note_modification(struct watermark_writer *w)
{
	struct stat st;

	if (fstat(w->fd, &st) == 0)
		w->had_leader = st.st_mtim;
}

/* [worker] A probe changes only the file's times: with nothing to write, a sync need not reach the device. */
static void sync_cb(uv_work_t *work)
{
	struct watermark_writer *w = work->data;
	usec_t began = clock_boottime();

	if (!w->has_leader)
		(void)futimens(w->fd, (struct timespec[]){w->had_leader, w->had_leader});
	else if (w->is_probing)
		(void)futimens(w->fd, NULL);
	if (w->has_leader)
		note_modification(w);
	w->sync_error = (w->is_probing ? fsync(w->fd) : fdatasync(w->fd)) < 0 ? errno : 0;
	w->sync_ms = (unsigned)((clock_boottime() - began) / USEC_PER_MS);
}

static void synced_cb(uv_work_t *work, int)
{
	struct watermark_writer *w = work->data;

	if (w->sync_error)
		fail(w, w->sync_error);
	note_time(w, w->sync_ms * USEC_PER_MS);
	w->is_syncing = w->is_probing = false;
	w->is_pausing = true;
	if (!w->is_detached && w->disk->synced)
		w->probe_ms = w->disk->synced(w->disk, w->sync_ms) ? SLOW_PROBE_MS : WATERMARK_PROBE_MS;
	CHECK(uv_timer_start(&w->pause, pause_cb, w->is_detached ? 0 : SYNC_PAUSE_MS, 0) == 0);
}

static void sync_step(struct watermark_writer *w)
{
	if (w->is_syncing || w->is_pausing || (w->is_detached && w->write.is_busy))
		return;
	if (w->is_dirty || w->is_probing) {
		CHECK(uv_timer_stop(&w->pause) == 0);
		w->is_dirty = false;
		w->is_syncing = true;
		if (!w->is_detached && w->probe_ms)
			w->has_leader = w->disk->has_leader(w->disk);
		CHECK(uv_queue_work(w->pause.loop, &w->work, sync_cb, synced_cb) == 0);
	} else if (w->is_detached) {
		uv_close((uv_handle_t *)&w->pause, closed_cb);
	} else if (w->probe_ms) {
		CHECK(uv_timer_start(&w->pause, pause_cb, w->probe_ms, 0) == 0);
	}
}

/* [any] Unless a later version is there. Returns an errno. */
static int write_record(struct watermark_writer *w, const struct watermark_record *r, uint64_t version)
{
	unsigned tries = 0;
	int error = 0;

	CHECK(pthread_mutex_lock(&w->write.lock) == 0);
	if (version > w->write.in_file) {
		w->write.in_file = version;
		do
			error = pwrite(w->fd, r, sizeof *r, 0) < 0 ? errno : 0;
		while (room_retry(-error, sizeof *r, &tries));
	}
	CHECK(pthread_mutex_unlock(&w->write.lock) == 0);
	return error;
}

static void overwrite(struct watermark_writer *w)
{
	const struct watermark_record r = watermark_encode(&w->mark);
	int error = write_record(w, &r, ++w->write.wanted);

	if (error)
		fail(w, error);
}

static void save(struct watermark_writer *w)
{
	overwrite(w);
	w->is_dirty = true;
	sync_step(w);
}

static void acknowledge(struct watermark_writer *w, uint64_t version)
{
	for (struct append *a; (a = w->appends.first) && a->version <= version; free(a)) {
		usec_t now = clock_boottime();

		w->appends.first = a->next;
		note_time(w, now - w->pace.waits_since);
		w->pace.waits_since = --w->appends.n ? now : 0;
		w->pace.stored = a->end.index;
		a->cb(a->outer, a->status);
	}
}

static void save_and_acknowledge(struct watermark_writer *w)
{
	save(w);
	acknowledge(w, w->write.wanted);
}

/* [worker] */
static void write_cb(uv_work_t *work)
{
	struct watermark_writer *w = work->data;

	w->write.error = write_record(w, &w->write.record, w->write.version);
}

static void save_soon(struct watermark_writer *w);

static void written_cb(uv_work_t *work, int)
{
	struct watermark_writer *w = work->data;

	if (w->write.error)
		fail(w, w->write.error);
	acknowledge(w, w->write.version);
	w->write.is_busy = false;
	w->is_dirty = true;
	if (w->write.version < w->write.wanted)
		save_soon(w);
	sync_step(w);
}

/* Even a write to the page cache can wait for a busy disk. */
static void save_soon(struct watermark_writer *w)
{
	w->write.wanted++;
	if (w->write.is_busy)
		return;
	w->write.is_busy = true;
	w->write.record = watermark_encode(&w->mark);
	w->write.version = w->write.wanted;
	CHECK(uv_queue_work(w->pause.loop, &w->write.work, write_cb, written_cb) == 0);
}

static uint64_t at_most(uint64_t value, uint64_t limit)
{
	return value < limit ? value : limit;
}

/* The log is about to end at @index. This is rare, and blocks like the term change that precedes it. */
static void lower(struct watermark_writer *w, uint64_t index)
{
	w->truncations++;
	w->last_index = index;
	w->last_command = at_most(w->last_command, index);
	w->mark.last_index = at_most(w->mark.last_index, index);
	w->mark.last_command = at_most(w->mark.last_command, index);
	overwrite(w);
	if (fdatasync(w->fd) < 0)
		fail(w, errno);
}

/* ---- raft_io ---- */

static struct watermark_writer *writer_of(struct raft_io *io)
{
	return CONTAINER_OF(io, struct disk, io)->writer;
}

static bool has_metadata(const struct watermark_writer *w, int number)
{
	char path[sizeof w->log_dir + 32];

	(void)snprintf(path, sizeof path, "%s/metadata%d", w->log_dir, number);
	return access(path, F_OK) == 0;
}

/* libraft writes its two metadata files in turn, and creates each at its first use. That can be during an election,
 * where a lack of inodes is fatal. Storing the same vote again creates them now. libraft's other files, which are
 * segments and snapshots, are retried. */
static void create_metadata(struct watermark_writer *w, struct raft_io *io, raft_id vote)
{
	for (int i = 0; i < 2 && !(has_metadata(w, 1) && has_metadata(w, 2)); i++)
		if (w->inner.set_vote(io, vote) != 0)
			return; /* the node can still follow the present leader */
}

static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot, raft_index *start,
		struct raft_entry *entries[], size_t *n)
{
	struct watermark_writer *w = writer_of(io);
	int rv = w->inner.load(io, term, vote, snapshot, start, entries, n);
	struct err e = {0};

	if (rv != 0)
		return rv;
	create_metadata(w, io, *vote);
	w->mark = watermark_of(w->mark.server, &(struct log_content){*term, *vote, *snapshot, *start, *entries, *n});
	w->last_index = w->mark.last_index;
	w->last_command = w->mark.last_command;
	if (watermark_read(w->path).server != w->mark.server && watermark_write(w->path, &w->mark, &e) < 0)
		w->cb.fatal(w->cb.ctx, e.text);
	w->fd = open(w->path, O_WRONLY | O_CLOEXEC);
	note_modification(w);
	if (w->fd < 0)
		fail(w, errno);
	else
		save(w);
	return 0;
}

static int set_term(struct raft_io *io, raft_term term)
{
	struct watermark_writer *w = writer_of(io);
	int rv = w->inner.set_term(io, term);

	if (rv == 0) {
		w->mark.term = term;
		w->mark.vote = 0;
		save(w);
	}
	return rv;
}

static int set_vote(struct raft_io *io, raft_id id)
{
	struct watermark_writer *w = writer_of(io);
	int rv = w->inner.set_vote(io, id);

	if (rv == 0) {
		w->mark.vote = id;
		save(w);
	}
	return rv;
}

static int truncate_log(struct raft_io *io, raft_index index)
{
	struct watermark_writer *w = writer_of(io);

	if (index <= w->last_index)
		lower(w, index - 1);
	return w->inner.truncate(io, index);
}

static struct end end_of(struct watermark_writer *w, raft_term term)
{
	return (struct end){w, w->truncations, term, w->last_index, w->last_command};
}

static void raise_to(const struct end *end)
{
	struct watermark *mark = &end->writer->mark;

	if (end->truncations != end->writer->truncations || end->index < mark->last_index)
		return;
	mark->last_term = end->term;
	mark->last_index = end->index;
	mark->last_command = end->command;
}

static void append_cb(struct raft_io_append *req, int status)
{
	struct append *a = req->data;
	struct watermark_writer *w = a->end.writer;

	if (status == 0)
		raise_to(&a->end);
	a->status = status;
	a->version = w->write.wanted + 1;
	*(w->appends.first ? &w->appends.last->next : &w->appends.first) = a;
	w->appends.last = a;
	(status != 0 || w->appends.is_closing ? save_and_acknowledge : save_soon)(w);
}

static int append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[], unsigned n,
		  raft_io_append_cb cb)
{
	struct watermark_writer *w = writer_of(io);
	struct append *a = xcalloc(1, sizeof *a);
	int rv;

	CHECK(n > 0);
	for (unsigned i = 0; i < n; i++) {
		w->last_index++;
		if (entries[i].type == RAFT_COMMAND)
			w->last_command = w->last_index;
	}
	*a = (struct append){.req.data = a, .outer = req, .cb = cb, .end = end_of(w, entries[n - 1].term)};
	rv = w->inner.append(io, &a->req, entries, n, append_cb);
	if (rv != 0)
		free(a);
	else if (w->appends.n++ == 0)
		w->pace.waits_since = clock_boottime();
	return rv;
}

/* libraft expects the callbacks of all appends first. */
static void close_log(struct raft_io *io, raft_io_close_cb cb)
{
	struct watermark_writer *w = writer_of(io);

	w->appends.is_closing = true;
	if (w->appends.first)
		save_and_acknowledge(w);
	w->inner.close(io, cb);
}

struct checksum {
	const struct raft_snapshot *snapshot; /* NULL: the operation has failed */
	int status;
	uint32_t crc;
};

/* [any] */
static void checksum_cb(struct consensus *, void *checksum)
{
	struct checksum *sum = checksum;

	sum->crc = sum->snapshot ? watermark_snapshot_crc(sum->snapshot) : 0;
}

static void checksum_begin(struct watermark_writer *w, struct checksum *sum, work_function done)
{
	if (sum->snapshot && sum->snapshot->bufs[0].len > FRAME_BYTES_MAX && consensus_of_io(&w->disk->io)->started) {
		work_start(consensus_of_io(&w->disk->io), checksum_cb, done, sum);
	} else {
		checksum_cb(NULL, sum);
		done(NULL, sum);
	}
}

struct put {
	struct raft_io_snapshot_put req, *outer;
	raft_io_snapshot_put_cb cb;
	struct end end;
	const struct raft_snapshot *snapshot;
	bool replaces_log;
	struct checksum sum;
};

static void put_summed_cb(struct consensus *, void *sum)
{
	struct put *p = CONTAINER_OF(sum, struct put, sum);
	struct watermark_writer *w = p->end.writer;

	if (p->sum.status == 0) {
		if (p->replaces_log)
			raise_to(&p->end);
		w->mark.snapshot_index = p->snapshot->index;
		w->mark.snapshot_crc = p->sum.crc;
		(p->replaces_log ? save_and_acknowledge : save_soon)(w);
	}
	p->cb(p->outer, p->sum.status);
	free(p);
}

static void put_cb(struct raft_io_snapshot_put *req, int status)
{
	struct put *p = req->data;

	p->sum = (struct checksum){status == 0 ? p->snapshot : NULL, status, 0};
	checksum_begin(p->end.writer, &p->sum, put_summed_cb);
}

static int put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
	       const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct watermark_writer *w = writer_of(io);
	struct put *p = xcalloc(1, sizeof *p);
	int rv;

	if (trailing == 0) { /* the leader's snapshot replaces the log */
		w->mark.snapshot_index = w->mark.snapshot_crc = 0;
		w->last_command = watermark_snapshot_last_command(snapshot);
		lower(w, snapshot->index);
	}
	*p = (struct put){{.data = p}, req, cb, end_of(w, snapshot->term), snapshot, trailing == 0, {0}};
	rv = w->inner.snapshot_put(io, trailing, &p->req, snapshot, put_cb);
	if (rv != 0)
		free(p);
	return rv;
}

struct get {
	struct raft_io_snapshot_get req, *outer;
	raft_io_snapshot_get_cb cb;
	struct watermark_writer *writer;
	struct raft_snapshot *snapshot;
	struct checksum sum;
};

/* A snapshot that was damaged since the start must not spread to a follower. The next start detects the damage. */
static void get_summed_cb(struct consensus *, void *sum)
{
	struct get *g = CONTAINER_OF(sum, struct get, sum);
	struct watermark_writer *w = g->writer;

	if (g->sum.status == RAFT_CORRUPT ||
	    (g->snapshot && g->snapshot->index == w->mark.snapshot_index && g->sum.crc != w->mark.snapshot_crc))
		w->cb.fatal(w->cb.ctx, "the Raft snapshot is damaged");
	g->cb(g->outer, g->snapshot, g->sum.status);
	free(g);
}

static void get_cb(struct raft_io_snapshot_get *req, struct raft_snapshot *snapshot, int status)
{
	struct get *g = req->data;

	g->snapshot = status == 0 ? snapshot : NULL;
	g->sum = (struct checksum){g->snapshot, status, 0};
	checksum_begin(g->writer, &g->sum, get_summed_cb);
}

static int get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct get *g = xcalloc(1, sizeof *g);
	int rv;

	*g = (struct get){{.data = g}, req, cb, writer_of(io), NULL, {0}};
	rv = g->writer->inner.snapshot_get(io, &g->req, get_cb);
	if (rv != 0)
		free(g);
	return rv;
}

void watermark_attach(struct disk *d, const struct consensus_config *config, const struct consensus_callbacks *cb)
{
	struct watermark_writer *w = xcalloc(1, sizeof *w);

	*w = (struct watermark_writer){.inner = d->io, .disk = d, .cb = *cb, .fd = -1, .mark.server = config->server};
	(void)snprintf(w->path, sizeof w->path, "%s", config->watermark);
	(void)snprintf(w->log_dir, sizeof w->log_dir, "%s", config->dir);
	CHECK(config->server != 0 && uv_timer_init(config->loop, &w->pause) == 0);
	w->work.data = w->write.work.data = w->pause.data = w;
	CHECK(pthread_mutex_init(&w->write.lock, NULL) == 0);
	d->writer = w;
	d->io.close = close_log;
	d->io.load = load;
	d->io.set_term = set_term;
	d->io.set_vote = set_vote;
	d->io.truncate = truncate_log;
	d->io.append = append;
	d->io.snapshot_put = put;
	d->io.snapshot_get = get;
}

const struct log_pace *watermark_pace(const struct disk *d)
{
	return &d->writer->pace;
}

void watermark_detach(struct disk *d)
{
	if (!d->writer)
		return;
	d->writer->is_detached = true;
	d->writer->is_pausing = false;
	CHECK(uv_timer_stop(&d->writer->pause) == 0);
	sync_step(d->writer);
	d->writer = NULL;
}
