/* SPDX-License-Identifier: Apache-2.0
 * A view as an NBD export. Each has its own server, so that a reader cannot take the guests' connections or buffers.
 *
 * A reader holds no range. What it learns from the volume's file is valid if the block is still live afterwards, since
 * no write to it has begun then. */
#include "volume/io/scratch.h"
#include "volume/views/view.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define READ_BLOCKS   16   /* in one read of the volume; the kernel may copy them on the loop's thread */
#define STATUS_BLOCKS 4096 /* that are examined at a time; whole extents */
#define BUFFER_BYTES  (NBD_PAYLOAD_MAX + (1u << 20))

static bool is_live(enum view_block state)
{
	return state == VIEW_LIVE || state == VIEW_COPYING;
}

/* ---- READ ---- */

/* One piece after the other. The request keeps the server open, and so the view. */
struct reading {
	struct scratch_io s;
	struct nbd_request *r;
	uint64_t at;
};

static void read_next(struct reading *x);

/* How far the volume has the view's content, from @at on and at most to @end. */
static uint64_t live_until(struct view *w, uint64_t at, uint64_t end)
{
	for (unsigned n = 0; n < READ_BLOCKS && at < end && is_live(view_state(w, at / VOLUME_BLOCK_BYTES)); n++)
		at += VOLUME_BLOCK_BYTES - at % VOLUME_BLOCK_BYTES;
	return at < end ? at : end;
}

static void data_read_cb(void *ctx, struct volume_io *io, int rc)
{
	struct reading *x = CONTAINER_OF(io, struct reading, s.io);
	struct view *w = x->r->volume;

	view_read_ended(ctx);
	if (rc == -EIO && w->request.skips_lost) {
		nbd_request_done(x->r, rc);
		free(x);
		return;
	}
	if (rc < 0)
		view_break(w, "cannot read it: %s; run kedge volume verify", strerror(-rc));
	if (w->v)
		x->at = live_until(w, x->at, x->at + io->length);
	read_next(x);
}

static void scratch_read_cb(struct scratch_io *io, int rc)
{
	struct reading *x = CONTAINER_OF(io, struct reading, s);

	if (rc < 0)
		view_break(x->r->volume, "cannot read its scratch file: %s", strerror(-rc));
	x->at += io->io.length;
	read_next(x);
}

/* -EINPROGRESS: a callback continues. */
static int read_piece(struct view *w, struct reading *x, uint64_t end)
{
	uint64_t block = x->at / VOLUME_BLOCK_BYTES, inside = x->at % VOLUME_BLOCK_BYTES;
	enum view_block state = view_state(w, block);
	struct volume_io *io = &x->s.io;

	*io = (struct volume_io){.kind = VOLUME_IO_READ,
				 .offset = x->at,
				 .length = end - x->at < VOLUME_BLOCK_BYTES - inside ? end - x->at
										     : VOLUME_BLOCK_BYTES - inside,
				 .data = (uint8_t *)x->r->req.data + (x->at - x->r->req.offset)};
	if (is_live(state)) {
		io->length = live_until(w, x->at, end) - x->at;
		view_read_data(w, io, data_read_cb);
		return -EINPROGRESS;
	}
	if (state == VIEW_STORED) {
		io->offset = view_scratch_offset(w, block) + inside;
		x->s.done = scratch_read_cb;
		scratch_begin(w->store.scratch, &x->s);
		return -EINPROGRESS;
	}
	if (state == VIEW_RELEASED || (state == VIEW_SKIPPED && !w->is_full))
		return -EINVAL;
	memset(io->data, 0, io->length);
	x->at += io->length;
	return 0;
}

static void read_next(struct reading *x)
{
	struct view *w = x->r->volume;
	uint64_t end = x->r->req.offset + x->r->req.length;
	int rc = w->v ? 0 : -EIO;

	while (rc == 0 && x->at < end)
		rc = read_piece(w, x, end);
	if (rc == -EINPROGRESS)
		return;
	if (rc == 0 && w->v->cipher) /* B17: only here, so that the scratch file holds ciphertext */
		cipher_decrypt(w->v->cipher, x->r->req.offset, x->r->req.data, x->r->req.length);
	nbd_request_done(x->r, rc);
	free(x);
}

/* ---- TRIM ---- */

static void release(struct view *w, const struct volume_request *req)
{
	uint64_t end = req->offset + req->length;
	uint64_t stop = end == w->size ? volume_blocks(end) : end / VOLUME_BLOCK_BYTES;

	for (uint64_t block = volume_blocks(req->offset); block < stop; block++)
		view_release(w, block);
}

static void submit_cb(void *ctx, struct nbd_request *r)
{
	struct view *w = ctx;

	w->used_at = clock_boottime();
	if (!w->v) {
		nbd_request_done(r, -EIO);
	} else if (r->req.kind == VOLUME_READ) {
		struct reading *x = xcalloc(1, sizeof *x);

		*x = (struct reading){.r = r, .at = r->req.offset};
		read_next(x);
	} else if (r->req.kind == VOLUME_TRIM) {
		release(w, &r->req);
		nbd_request_done(r, 0);
	} else {
		nbd_request_done(r, r->req.kind == VOLUME_FLUSH ? 0 : -EPERM);
	}
}

/* ---- BLOCK_STATUS ---- */

struct survey {
	struct job job;
	struct nbd_request *r;
	struct vol *v;
	struct sums *sums;
	int fd;
	uint64_t first, n;           /* blocks; whole chunks, but for the last of the view */
	bool is_hole[STATUS_BLOCKS]; /* at first: may be one */
};

/* [worker] */
static void find_holes(struct job *j)
{
	struct survey *s = CONTAINER_OF(j, struct survey, job);
	off_t data = -1; /* where the next begins; -1: not known */

	for (uint64_t i = 0; i < s->n; i++) {
		off_t at = (off_t)((s->first + i) * VOLUME_BLOCK_BYTES);

		if (!s->is_hole[i])
			continue;
		if (data < at)
			data = (off_t)sums_next_data(s->sums, s->fd, (uint64_t)at,
						     (s->first + s->n) * VOLUME_BLOCK_BYTES);
		s->is_hole[i] = data >= at + (off_t)VOLUME_BLOCK_BYTES;
	}
}

static struct nbd_extent describe_chunk(struct view *w, const struct survey *s, uint64_t from, uint64_t to)
{
	struct nbd_extent extent = {.length = (to - from) * VOLUME_BLOCK_BYTES, .is_hole = true};

	if (view_state(w, s->first + from) == VIEW_SKIPPED) {
		extent.is_backed = !w->is_full;
		return extent;
	}
	for (uint64_t i = from; i < to && extent.is_hole; i++) {
		enum view_block state = view_state(w, s->first + i);

		extent.is_hole = state == VIEW_ZERO || (is_live(state) && s->is_hole[i]);
	}
	return extent;
}

struct extent_list {
	struct nbd_extent v[NBD_EXTENTS_MAX];
	size_t n;
	uint64_t before; /* bytes that precede the request */
};

static void add_extent(struct extent_list *l, struct nbd_extent next)
{
	uint64_t cut = l->before < next.length ? l->before : next.length;

	l->before -= cut;
	next.length -= cut;
	if (l->n > 0 && l->v[l->n - 1].is_hole == next.is_hole && l->v[l->n - 1].is_backed == next.is_backed)
		l->v[l->n - 1].length += next.length;
	else if (next.length > 0)
		l->v[l->n++] = next;
}

/* B23 */
static void add_sectors(struct extent_list *l, uint16_t written)
{
	for (unsigned i = 0; i < SECTORS_PER_BLOCK; i++)
		add_extent(l, (struct nbd_extent){.length = VOLUME_SECTOR_BYTES,
						  .is_hole = !(written >> i & 1),
						  .is_backed = !(written >> i & 1)});
}

static void answer_survey(struct survey *s)
{
	struct view *w = s->r->volume;
	uint64_t per_chunk = w->request.chunk_bytes / VOLUME_BLOCK_BYTES;
	struct extent_list l = {.before = s->r->req.offset - s->first * VOLUME_BLOCK_BYTES};

	for (uint64_t i = 0; w->v && i < s->n && l.n + SECTORS_PER_BLOCK <= NBD_EXTENTS_MAX; i += per_chunk) {
		struct nbd_extent next = describe_chunk(w, s, i, i + per_chunk < s->n ? i + per_chunk : s->n);

		if (w->written && per_chunk == 1 && !next.is_hole)
			add_sectors(&l, sectors_of(w->written, s->first + i));
		else
			add_extent(&l, next);
	}
	nbd_extents_done(s->r, w->v ? 0 : -EIO, l.v, l.n);
	free(s);
}

static void holes_found(struct job *j)
{
	struct survey *s = CONTAINER_OF(j, struct survey, job);
	struct view *w = s->r->volume;

	s->v->jobs--;
	for (uint64_t i = 0; w->v && i < s->n; i++) /* they need no copy when the guest discards them again */
		if (s->is_hole[i] && view_state(w, s->first + i) == VIEW_LIVE)
			view_set(w, s->first + i, VIEW_ZERO);
	answer_survey(s);
}

static void survey_blocks(struct view *w, struct nbd_request *r, uint64_t end)
{
	struct survey *s = xcalloc(1, sizeof *s);
	uint64_t chunk = w->request.chunk_bytes;
	bool any_live = false;

	s->r = r;
	s->first = r->req.offset / chunk * chunk / VOLUME_BLOCK_BYTES;
	s->n = volume_blocks(end < w->size ? end : w->size) - s->first;
	if (s->n > STATUS_BLOCKS)
		s->n = STATUS_BLOCKS;
	for (uint64_t i = 0; i < s->n; i++) {
		s->is_hole[i] = is_live(view_state(w, s->first + i));
		any_live |= s->is_hole[i];
	}
	if (!any_live) {
		answer_survey(s);
		return;
	}
	s->job = (struct job){.run = find_holes, .done = holes_found};
	s->v = w->v;
	s->sums = w->v->checksums.sums;
	s->fd = volume_replica_data(w->v->replica);
	s->v->jobs++;
	vol_job_begin(s->v, &s->job);
}

/* Where the extents from @at on that are all wanted, or all not, end; at most at @end. */
static uint64_t run_until(struct view *w, uint64_t at, uint64_t end, bool is_wanted)
{
	while (at < end && at < w->size && view_wants_any(w, (uint32_t)(at / VOLUME_EXTENT_BYTES)) == is_wanted)
		at += VOLUME_EXTENT_BYTES - at % VOLUME_EXTENT_BYTES;
	return at < end ? at : end;
}

/* Deltas ask every second, so the work on the guests' loop must follow the changes, and not the size of the volume. */
static void extents_cb(void *ctx, struct nbd_request *r)
{
	struct view *w = ctx;
	uint64_t at = r->req.offset, chunk = w->request.chunk_bytes;
	uint64_t end = (at + r->req.length + chunk - 1) / chunk * chunk;
	struct nbd_extent skipped = {.is_hole = true, .is_backed = !w->is_full};

	w->used_at = clock_boottime();
	if (w->v)
		skipped.length = run_until(w, at, end, false) - at;
	if (!w->v || skipped.length > 0)
		nbd_extents_done(r, w->v ? 0 : -EIO, &skipped, 1);
	else
		survey_blocks(w, r, run_until(w, at, end, true));
}

/* ---- the server ---- */

static int open_cb(void *ctx, const char *, bool, struct nbd_export *ret)
{
	struct view *w = ctx;

	*ret = (struct nbd_export){.volume = w, .size = w->size};
	return 0;
}

static bool list_cb(void *, size_t i, char ret[NAME_BYTES_MAX])
{
	ret[0] = '\0';
	return i == 0;
}

static void gone_cb(void *, void *, uint64_t)
{
	/* views_turn() notices it, also if it happens during the handshake. */
}

struct nbd_server *view_export(struct view *w, int fd)
{
	const struct nbd_callbacks callbacks = {.ctx = w,
						.open = open_cb,
						.list = list_cb,
						.submit = submit_cb,
						.gone = gone_cb,
						.extents = extents_cb};
	struct nbd_limits limits = nbd_limits_default;

	limits.requests = 64;
	limits.connection_bytes = limits.own_bytes = BUFFER_BYTES;
	limits.handshake = USEC_INFINITY;
	return nbd_server_adopt(w->g->loop, fd, &callbacks, &limits);
}
