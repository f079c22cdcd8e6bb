/* SPDX-License-Identifier: Apache-2.0
 * Holds a client's request until its blocks have been fetched, and keeps the map of absent blocks. The map follows the
 * volume's data, and is replicated like it. A block is filled, then flushed, then cleared in the map (R3). It can be
 * read after the first step, and written after the last (R4). Only absent blocks are filled (R2), so nothing that a
 * client wrote is overwritten. A primary forgets everything when it steps down, and the next one reads the map (R5). */
#include "volume/views/fetch.h"

#include "volume/replica/pages.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define CLIENT      (UINT64_MAX - 2) /* no connection has this number */
#define SAVE_EVERY  (2 * USEC_PER_SEC)
#define RATE_EVERY  (2 * USEC_PER_SEC)
#define PATIENCE    (5 * USEC_PER_SEC)  /* until a wait is reported */
#define PAUSE_AFTER (10 * USEC_PER_SEC) /* well before a guest's own timeout of 30 s */
#define MISSED_MAX  64
#define READ_AHEAD  16 /* blocks */
#define WANTED_EACH 128
#define LOAD_BYTES  (1U << 20)

static_assert(FETCH_BLOCK_BYTES == VOLUME_BLOCK_BYTES, "a fill must not share a block with a client's write");

struct held_request {
	struct held_request *next;
	struct volume_request *r;
	uint64_t block, end; /* those that it still needs */
	usec_t since;        /* it last got one */
};

/* A request of the export, which may have several parts. */
struct order {
	struct nbd_request *r;
	unsigned parts;
	int rc;
};

struct own_request {
	struct volume_request r;
	struct job job;
	struct fetch *f;
	struct order *order; /* NULL: it belongs to a step of the map, and owns its data */
	int rc;
};

static void advance(struct fetch *f, usec_t now);

/* ---- life ---- */

static struct fetch *fetch_of(struct vol *v)
{
	uint64_t bytes = fetch_map_bytes(v->agent.client_size);

	if (v->fetch)
		return v->fetch;
	v->fetch = xcalloc(1, sizeof *v->fetch);
	*v->fetch = (struct fetch){.v = v,
				   .references = 1,
				   .map_offset = fetch_map_offset(v->agent.client_size),
				   .map_bytes = bytes,
				   .absent = xcalloc(1, bytes),
				   .saving = xcalloc(1, bytes),
				   .stored = xcalloc(1, bytes),
				   .filling = xcalloc(1, bytes),
				   .damaged = xcalloc(1, bytes),
				   .rate_at = clock_boottime(),
				   .filled_at = clock_boottime()};
	return v->fetch;
}

static void release(struct fetch *f)
{
	if (--f->references > 0)
		return;
	free(f->absent);
	free(f->saving);
	free(f->stored);
	free(f->filling);
	free(f->damaged);
	free(f);
}

static struct volume_request *take(struct held_request **at)
{
	struct held_request *held = *at;
	struct volume_request *r = held->r;

	*at = held->next;
	free(held);
	return r;
}

void fetch_step_down(struct vol *v)
{
	struct fetch *f = v->fetch;

	if (!f)
		return;
	v->fetch = NULL;
	while (f->held)
		guest_refuse(v, take(&f->held), -ECANCELED);
	while (f->missed)
		(void)take(&f->missed);
	if (v->g->fetch_nbd)
		nbd_server_drop(v->g->fetch_nbd, v);
	release(f);
}

static bool is_current(const struct fetch *f)
{
	return f->v->fetch == f && f->v->step == VOL_OPEN && !key_is_missing(f->v);
}

/* ---- requests of its own ---- */

static void reply_run(struct job *)
{
	/* An effect must not call the core, so the reply is handled after this job. */
}

static void end_part(struct order *o, int rc)
{
	o->rc = o->rc < 0 ? o->rc : rc;
	if (--o->parts > 0)
		return;
	if (o->rc == -ECANCELED)
		nbd_request_dropped(o->r);
	else
		nbd_request_done(o->r, o->rc);
	free(o);
}

static void note_present(struct fetch *f, uint64_t block)
{
	fetch_set_bit(f->absent, block, false);
	f->n_absent--;
	f->n_damaged -= fetch_bit(f->damaged, block);
	fetch_set_bit(f->damaged, block, false);
	f->is_unsaved = true;
}

static void end_fill(struct fetch *f, const struct volume_request *r, int rc)
{
	for (uint64_t b = r->offset / FETCH_BLOCK_BYTES; b * FETCH_BLOCK_BYTES < r->offset + r->length; b++) {
		fetch_set_bit(f->filling, b, false);
		if (rc < 0 || !fetch_bit(f->absent, b))
			continue;
		note_present(f, b);
		f->filled += FETCH_BLOCK_BYTES;
	}
}

static void reply_done(struct job *j)
{
	struct own_request *x = CONTAINER_OF(j, struct own_request, job);
	struct fetch *f = x->f;
	struct vol *v = f->v;
	int rc = is_current(f) ? x->rc : -ECANCELED;

	if (x->order && x->r.kind == VOLUME_WRITE && x->r.offset < f->map_offset)
		end_fill(f, &x->r, rc);
	if (rc == 0 && x->r.kind == VOLUME_READ) {
		if (v->cipher)
			cipher_decrypt(v->cipher, x->r.offset, x->r.data, x->r.length);
		memcpy(f->stored + (x->r.offset - f->map_offset), x->r.data, x->r.length);
	}
	if (x->order) {
		end_part(x->order, rc);
	} else {
		pages_put(x->r.data);
		f->awaited--;
	}
	if (v->fetch == f && (rc == -ECANCELED || (rc < 0 && !x->order))) /* the map is not known any more */
		fetch_step_down(v);
	if (is_current(f))
		advance(f, clock_boottime());
	v->jobs--;
	release(f);
	free(x);
}

bool fetch_takes_reply(struct volume_request *r, int rc)
{
	struct own_request *x = CONTAINER_OF(r, struct own_request, r);

	if (r->client != CLIENT)
		return false;
	x->rc = rc;
	x->job = (struct job){.run = reply_run, .done = reply_done};
	x->f->v->jobs++;
	job_begin(x->f->v->g, &x->job);
	return true;
}

static void submit(struct fetch *f, struct order *order, struct volume_request r)
{
	struct own_request *x = xcalloc(1, sizeof *x);
	bool lacks_memory = !r.data && (r.kind == VOLUME_READ || r.kind == VOLUME_WRITE);

	*x = (struct own_request){.r = r, .f = f, .order = order};
	x->r.client = CLIENT;
	f->references++;
	*(order ? &order->parts : &f->awaited) += 1;
	if (!is_current(f) || lacks_memory) {
		(void)fetch_takes_reply(&x->r, -ECANCELED);
		return;
	}
	if (f->v->cipher && r.kind == VOLUME_WRITE)
		cipher_encrypt(f->v->cipher, r.offset, r.data, r.length);
	volume_core_submit(f->v->core, &x->r);
}

static struct order *begin_order(struct nbd_request *r)
{
	struct order *o = xcalloc(1, sizeof *o);

	*o = (struct order){.r = r, .parts = 1};
	return o;
}

void fetch_prepare(struct fetch *f, struct nbd_request *r)
{
	struct order *o = begin_order(r);

	submit(f, o, r->req);
	end_part(o, 0);
}

/* R2 */
void fetch_fill(struct fetch *f, struct nbd_request *r)
{
	const uint64_t end = r->req.offset + r->req.length;
	struct order *o = begin_order(r);

	for (uint64_t from = r->req.offset, to; from < end; from = to + FETCH_BLOCK_BYTES) {
		for (to = from; to < end; to += FETCH_BLOCK_BYTES) {
			uint64_t b = to / FETCH_BLOCK_BYTES;

			if (!fetch_bit(f->absent, b) || fetch_bit(f->filling, b))
				break;
			fetch_set_bit(f->filling, b, true);
		}
		if (to > from)
			submit(f, o,
			       (struct volume_request){.kind = VOLUME_WRITE,
						       .offset = from,
						       .length = (to < end ? to : end) - from,
						       .data = (uint8_t *)r->req.data + (from - r->req.offset)});
	}
	end_part(o, 0);
}

/* ---- clients ---- */

static bool may_begin(const struct fetch *f, struct held_request *held, usec_t now)
{
	const uint8_t *map = held->r->kind == VOLUME_READ ? f->absent : f->stored;

	if (f->step < MAP_IDLE)
		return false;
	for (; held->block < held->end && !fetch_bit(map, held->block); held->block++)
		held->since = now;
	return held->block == held->end;
}

bool fetch_holds(struct vol *v, struct volume_request *r)
{
	struct held_request held = {.r = r,
				    .block = r->offset / FETCH_BLOCK_BYTES,
				    .end = volume_blocks(r->offset + r->length),
				    .since = clock_boottime()};
	struct fetch *f = fetch_of(v);
	struct held_request **at = &f->held;

	if (r->kind == VOLUME_FLUSH || may_begin(f, &held, held.since))
		return false;
	while (*at)
		at = &(*at)->next;
	*at = xcalloc(1, sizeof **at);
	**at = held;
	f->references++;
	if (is_current(f))
		advance(f, held.since);
	release(f);
	return true;
}

void fetch_drop_client(struct vol *v, uint64_t client)
{
	for (struct held_request **at = v->fetch ? &v->fetch->held : NULL; at && *at;)
		if ((*at)->r->client == client)
			guest_refuse(v, take(at), -ECANCELED);
		else
			at = &(*at)->next;
}

static bool awaits_target(const struct fetch *f, const struct held_request *held)
{
	return held->block < held->end && fetch_bit(f->absent, held->block) && !fetch_bit(f->damaged, held->block);
}

/* R6: QEMU pauses its guest on ENOSPC, and repeats the request when it is resumed. The blocks stay wanted. */
static void pause_client(struct fetch *f, struct held_request **at)
{
	unsigned n = 0;

	for (const struct held_request *missed = f->missed; missed; missed = missed->next)
		n++;
	if (n < MISSED_MAX) {
		struct held_request *missed = xcalloc(1, sizeof *missed);

		*missed = (struct held_request){f->missed, NULL, (*at)->block, (*at)->end, (*at)->since};
		f->missed = missed;
	}
	guest_refuse(f->v, take(at), -ENOSPC);
}

static void forget_supplied(struct fetch *f)
{
	for (struct held_request **at = &f->missed; *at;) {
		if (awaits_target(f, *at)) {
			at = &(*at)->next;
			continue;
		}
		(void)take(at);
		f->v->agent.next_status = 0;
	}
}

/* R6. Returns whether a request waits for the map. */
static bool admit(struct fetch *f, usec_t now)
{
	bool needs_map = false;

	for (struct held_request **at = &f->held; *at;) {
		struct held_request *held = *at;

		if (may_begin(f, held, now)) {
			guest_begin(f->v, take(at)); /* a step-down inside it empties the list */
			at = &f->held;
		} else if (f->step < MAP_IDLE || !fetch_bit(f->absent, held->block)) {
			needs_map = true;
			at = &held->next;
		} else if (fetch_bit(f->damaged, held->block)) {
			guest_refuse(f->v, take(at), -EIO);
		} else if (f->v->agent.can_pause && now >= held->since + PAUSE_AFTER) {
			pause_client(f, at);
		} else {
			at = &held->next;
		}
	}
	return needs_map;
}

/* The turn that follows admits their clients. */
void fetch_note_zeroes(struct fetch *f, uint64_t offset, uint64_t length)
{
	for (uint64_t b = offset / FETCH_BLOCK_BYTES, end = volume_blocks(offset + length); b < end; b++)
		if (fetch_bit(f->absent, b) && !fetch_bit(f->filling, b))
			note_present(f, b);
}

void fetch_note_damage(struct fetch *f, uint64_t offset, uint64_t length)
{
	for (uint64_t b = offset / FETCH_BLOCK_BYTES; b < volume_blocks(offset + length); b++)
		if (fetch_bit(f->absent, b) && !fetch_bit(f->damaged, b)) {
			fetch_set_bit(f->damaged, b, true);
			f->n_damaged++;
		}
}

/* Append to the @n blocks in @ret. Returns how many it has then. */
static size_t list_blocks(const struct fetch *f, const struct held_request *held, uint64_t *ret, size_t n)
{
	const uint64_t blocks = f->map_offset / FETCH_BLOCK_BYTES;

	for (; held; held = held->next) {
		size_t limit = n + WANTED_EACH < FETCH_WANTED_MAX ? n + WANTED_EACH : FETCH_WANTED_MAX;

		for (uint64_t b = held->block; b < held->end + READ_AHEAD && b < blocks && n < limit; b++)
			if (fetch_bit(f->absent, b) && !fetch_bit(f->filling, b) && !fetch_bit(f->damaged, b))
				ret[n++] = b + 1;
	}
	return n;
}

void fetch_list_wanted(const struct fetch *f, uint64_t ret[FETCH_WANTED_MAX])
{
	memset(ret, 0, FETCH_WANTED_MAX * sizeof *ret);
	if (f->step == MAP_EMPTY)
		ret[0] = FETCH_NOTHING_ABSENT;
	(void)list_blocks(f, f->missed, ret, list_blocks(f, f->held, ret, 0));
}

/* ---- the map ---- */

static void read_map(struct fetch *f)
{
	f->step = MAP_READING;
	for (uint64_t at = 0; at < f->map_bytes; at += LOAD_BYTES)
		submit(f, NULL,
		       (struct volume_request){.kind = VOLUME_READ,
					       .offset = f->map_offset + at,
					       .length = LOAD_BYTES,
					       .data = pages_get(LOAD_BYTES)});
}

static void adopt_map(struct fetch *f)
{
	memcpy(f->absent, f->stored, f->map_bytes);
	memcpy(f->saving, f->stored, f->map_bytes);
	for (uint64_t i = 0; i < f->map_bytes; i++)
		f->n_absent += (uint64_t)__builtin_popcount(f->absent[i]);
	f->v->agent.next_status = 0;
	f->step = MAP_IDLE;
}

static uint64_t used_bytes(const struct fetch *f)
{
	return fetch_round_up(f->map_offset / FETCH_BLOCK_BYTES / 8, VOLUME_SECTOR_BYTES);
}

/* R3: the flush covers exactly the fills that have ended. */
static void flush_fills(struct fetch *f, usec_t now)
{
	memcpy(f->saving, f->absent, used_bytes(f));
	f->is_unsaved = false;
	f->save_at = now + SAVE_EVERY;
	f->step = MAP_FLUSHING;
	submit(f, NULL, (struct volume_request){.kind = VOLUME_FLUSH});
}

static void write_map(struct fetch *f)
{
	f->step = MAP_WRITING;
	for (uint64_t at = 0; at < used_bytes(f); at += VOLUME_SECTOR_BYTES) {
		void *sector;

		if (memcmp(f->saving + at, f->stored + at, VOLUME_SECTOR_BYTES) == 0)
			continue;
		sector = pages_get(VOLUME_SECTOR_BYTES);
		if (sector)
			memcpy(sector, f->saving + at, VOLUME_SECTOR_BYTES);
		submit(f, NULL,
		       (struct volume_request){.kind = VOLUME_WRITE,
					       .offset = f->map_offset + at,
					       .length = VOLUME_SECTOR_BYTES,
					       .data = sector});
	}
}

/* R7: a volume that grows over its map must find a hole there. */
static void erase_map(struct fetch *f)
{
	f->step = MAP_ERASING;
	submit(f, NULL, (struct volume_request){.kind = VOLUME_TRIM, .offset = f->map_offset, .length = f->map_bytes});
}

static void end_step(struct fetch *f)
{
	if (f->step == MAP_UNREAD && f->v->agent.fetch != FETCH_PREPARING) {
		read_map(f);
	} else if (f->step == MAP_READING) {
		adopt_map(f);
	} else if (f->step == MAP_FLUSHING) {
		write_map(f);
	} else if (f->step == MAP_WRITING) {
		memcpy(f->stored, f->saving, used_bytes(f));
		f->step = MAP_IDLE;
	} else if (f->step == MAP_ERASING) {
		f->step = MAP_SYNCING;
		submit(f, NULL, (struct volume_request){.kind = VOLUME_FLUSH});
	} else if (f->step == MAP_SYNCING) {
		f->step = MAP_EMPTY;
		f->v->agent.next_status = 0;
	}
}

static void abandon(struct fetch *f)
{
	memset(f->absent, 0, f->map_bytes);
	memset(f->damaged, 0, f->map_bytes);
	f->n_absent = f->n_damaged = 0;
	f->is_unsaved = true;
}

/* The caller has a reference. */
static void advance(struct fetch *f, usec_t now)
{
	bool needs_map;

	if (f->awaited == 0)
		end_step(f);
	if (f->v->agent.fetch == FETCH_ABANDONED && f->step == MAP_IDLE && f->n_absent > 0)
		abandon(f);
	needs_map = admit(f, now);
	forget_supplied(f);
	if (f->step != MAP_IDLE)
		return;
	if (f->is_unsaved && (needs_map || now >= f->save_at || f->n_absent == 0))
		flush_fills(f, now);
	else if (f->n_absent == 0)
		erase_map(f);
}

static void measure(struct fetch *f, usec_t now)
{
	uint64_t rate;

	if (now < f->rate_at + RATE_EVERY)
		return;
	rate = f->filled * USEC_PER_SEC / (now - f->rate_at);
	f->filled_at = f->filled ? now : f->filled_at;
	f->rate = f->rate && now < f->filled_at + PATIENCE ? (3 * f->rate + rate) / 4 : rate;
	f->rate_at = now;
	f->filled = 0;
}

/* Requests are still held if the row is the first to say that the map is empty. */
static void finish(struct vol *v)
{
	while (v->fetch && v->fetch->held)
		guest_begin(v, take(&v->fetch->held));
	fetch_step_down(v);
}

void fetch_turn(struct vol *v, usec_t now)
{
	struct fetch *f;

	if (!fetch_is_unfinished(v->agent.fetch)) {
		finish(v);
		return;
	}
	if (v->step != VOL_OPEN || key_is_missing(v)) {
		fetch_step_down(v);
		return;
	}
	fetch_listen(v->g);
	if (!v->fetch && !volume_core_serves(v->core))
		return;
	f = fetch_of(v);
	f->references++;
	measure(f, now);
	advance(f, now);
	release(f);
}

bool fetch_is_stalled(const struct vol *v, usec_t now)
{
	for (const struct held_request *held = v->fetch ? v->fetch->held : NULL; held; held = held->next)
		if (now >= held->since + PATIENCE && fetch_bit(v->fetch->absent, held->block))
			return true;
	return v->fetch && v->fetch->missed;
}

struct engine_fetch fetch_status(const struct vol *v, usec_t now)
{
	const struct fetch *f = v->fetch;

	if (!f || f->step < MAP_IDLE)
		return (struct engine_fetch){0};
	return (struct engine_fetch){.is_known = true,
				     .is_complete = f->step == MAP_EMPTY,
				     .is_stalled = fetch_is_stalled(v, now),
				     .absent = f->n_absent * FETCH_BLOCK_BYTES,
				     .damaged = f->n_damaged * FETCH_BLOCK_BYTES,
				     .bytes_per_sec = f->rate,
				     .idle_us = f->filled || now < f->filled_at ? 0 : now - f->filled_at};
}
