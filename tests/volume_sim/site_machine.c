/* SPDX-License-Identifier: Apache-2.0
 * The links and disks of a site. Each does one thing at a time, in order, and takes as long as real hardware. */
#include "tests/volume_sim/site.h"

#include <string.h>

#define TICK         (20 * USEC_PER_MS)
#define HEADER_BYTES 128
#define SOCKET_BYTES (512U << 10)
#define LATENCY      200
#define DIRTY_MAX    (2 * USEC_PER_SEC)

struct site_frame {
	struct fair_item item;
	struct site_replica *to;
	struct volume_frame f;
};

struct vs_event *site_after(struct site_replica *r, usec_t delay, vs_event_fn fn)
{
	struct vs_event *e = vs_after(&r->site->sim, delay, fn, r->node);

	e->a = (uint64_t)(r->volume - r->site->volumes) * 2 + (uint64_t)(r - r->volume->replicas);
	return e;
}

struct site_replica *site_replica_of(struct vsim *s, const struct vs_event *e)
{
	return &CONTAINER_OF(s, struct site, sim)->volumes[e->a / 2].replicas[e->a % 2];
}

static struct site_node *node_of(const struct site_replica *r)
{
	return &r->site->nodes[r->node];
}

/* ---- disks ---- */

static struct vs_event *use_disk(struct site_replica *r, usec_t cost, vs_event_fn fn)
{
	struct site_node *n = node_of(r);
	usec_t now = r->site->sim.now;

	n->disk_free_at = (n->disk_free_at > now ? n->disk_free_at : now) + cost * n->slowdown;
	return site_after(r, n->disk_free_at - now, fn);
}

static usec_t sync_cost(const struct site_replica *r)
{
	return node_of(r)->speed.seek + node_of(r)->speed.flush;
}

static usec_t transfer_cost(struct site_replica *r, const struct volume_io *io)
{
	usec_t seek = io->offset == r->head ? 0 : node_of(r)->speed.seek;

	r->head = io->offset + io->length;
	return seek + io->length / node_of(r)->speed.bytes_per_us;
}

static usec_t take_dirty(struct site_replica *r)
{
	usec_t dirty = r->dirty;

	r->dirty = r->head = 0;
	return dirty;
}

static void io_event(struct vsim *s, struct vs_event *e)
{
	struct site_replica *r = site_replica_of(s, e);
	struct volume_io *io = *(struct volume_io **)e->p;

	backlog_io_done(&r->backlog, io, s->now);
	volume_core_io_done(r->core, io, 0);
	window_step(&r->volume->window, s->now);
}

static void begin_io(void *ctx, struct volume_io *io)
{
	struct site_replica *r = ctx;
	struct vs_event *e;

	io->hash[0] = 1;
	if (io->kind == VOLUME_IO_HASH && io->offset >= r->volume->data && r->volume->work == SITE_IDLE)
		io->hole_end = UINT64_MAX;
	if (io->kind == VOLUME_IO_WRITE) {
		r->dirty += transfer_cost(r, io);
		e = site_after(r, 50, io_event);
	} else {
		e = use_disk(r, io->kind == VOLUME_IO_SYNC ? take_dirty(r) + sync_cost(r) : transfer_cost(r, io),
			     io_event);
	}
	e->p = xcalloc(1, sizeof(struct volume_io *));
	*(struct volume_io **)e->p = io;
	if (r->dirty > DIRTY_MAX)
		vs_violate(&r->site->sim, "B", "the cache of node %u has over 2 s of writes of one volume", r->node);
}

static void written_event(struct vsim *s, struct vs_event *e)
{
	backlog_written(&site_replica_of(s, e)->backlog, s->now);
}

static bool write_back(void *ctx)
{
	(void)use_disk(ctx, take_dirty(ctx), written_event);
	return true;
}

static void fx_io(void *ctx, struct volume_io *io)
{
	struct site_replica *r = ctx;

	backlog_submit(&r->backlog, &node_of(r)->disk, io, false, r->site->sim.now);
}

static void state_event(struct vsim *s, struct vs_event *e)
{
	volume_core_state_written(site_replica_of(s, e)->core, e->b, 0);
}

static void fx_state_write(void *ctx, const struct volume_state *, uint64_t seq)
{
	use_disk(ctx, sync_cost(ctx), state_event)->b = seq;
}

static void intents_event(struct vsim *s, struct vs_event *e)
{
	volume_core_intents_written(site_replica_of(s, e)->core, 0);
}

static void fx_intents_write(void *ctx, const uint8_t *)
{
	(void)use_disk(ctx, sync_cost(ctx), intents_event);
}

static void map_event(struct vsim *s, struct vs_event *e)
{
	volume_core_map_written(site_replica_of(s, e)->core, (uint32_t)e->b, 0);
}

/* Maps lie close together, and share a sync. */
static void fx_map_write(void *ctx, uint32_t extent, const struct volume_ballot *)
{
	use_disk(ctx, sync_cost(ctx) / 16, map_event)->b = extent;
}

/* ---- links ---- */

static void frame_event(struct vsim *s, struct vs_event *e)
{
	struct site_replica *r = site_replica_of(s, e);

	if (r->site->nodes[3 - r->node].is_dead)
		return;
	node_of(r)->heard_at = s->now;
	volume_core_frame(r->core, 3 - r->node, e->p);
	window_step(&r->volume->window, s->now);
}

static void pump(struct vsim *s, struct vs_event *e)
{
	struct site *site = CONTAINER_OF(s, struct site, sim);
	struct site_node *n = &site->nodes[e->node];
	usec_t socket = SOCKET_BYTES * USEC_PER_MS / site->link_bytes_per_ms;

	if (n->link_free_at < s->now)
		n->link_free_at = s->now;
	while (n->queue.bytes && n->link_free_at <= s->now + socket) {
		struct site_frame *frame = CONTAINER_OF(fair_queue_pop(&n->queue), struct site_frame, item);

		n->link_free_at += frame->item.bytes * USEC_PER_MS / site->link_bytes_per_ms;
		site_after(frame->to, n->link_free_at + LATENCY - s->now, frame_event)->p =
			memcpy(xcalloc(1, sizeof frame->f), &frame->f, sizeof frame->f);
		vs_free(frame);
	}
	n->is_pumping = n->queue.bytes > 0;
	if (n->is_pumping)
		(void)vs_after(s, n->link_free_at - socket - s->now, pump, e->node);
}

static void fx_send(void *ctx, node_id_t, const struct volume_frame *f)
{
	struct site_replica *r = ctx;
	struct site_node *n = node_of(r);
	struct site_frame *frame = vs_alloc(&r->site->sim, 1, sizeof *frame);

	*frame = (struct site_frame){.item = {.bytes = HEADER_BYTES + (f->data ? f->length : 0),
					      .is_copy = f->kind == VOLUME_F_COPY && f->data},
				     .to = &r->volume->replicas[r == r->volume->replicas],
				     .f = *f};
	fair_queue_push(&n->queue, r->volume->id, &frame->item);
	if (!n->is_pumping)
		(void)vs_after(&r->site->sim, 0, pump, r->node);
	n->is_pumping = true;
}

static void link_event(struct vsim *s, struct vs_event *e)
{
	volume_core_link_up(site_replica_of(s, e)->core, 3 - e->node);
}

static void fx_unlink(void *ctx, node_id_t)
{
	(void)site_after(ctx, 50 * USEC_PER_MS, link_event);
}

/* A node hears the bytes of a frame before that is complete, and keep-alives while its own data arrives. */
static bool hears(const struct site *site, unsigned node)
{
	const struct site_node *own = &site->nodes[node], *other = &site->nodes[3 - node];
	usec_t now = site->sim.now;

	return !other->is_dead && (now - own->heard_at <= TICK || other->link_free_at > now ||
				   (own->link_free_at > now + TICK && now / TICK % 6 == 0));
}

/* ---- the engine ---- */

void site_tick(struct vsim *s, struct vs_event *e)
{
	struct site *site = CONTAINER_OF(s, struct site, sim);
	struct site_node *n = &site->nodes[e->node];

	for (struct site_volume *v = site->volumes; v < site->volumes + site->n_volumes; v++) {
		struct site_replica *r = &v->replicas[v->row.primary != e->node];

		volume_core_disk_load(r->core, backlog_load(&r->backlog, &n->disk, s->now));
		if (hears(site, e->node))
			volume_core_link_heard(r->core, 3 - e->node, fair_queue_has_data(&n->queue, v->id));
		volume_core_tick(r->core, s->now);
		window_step(&v->window, s->now);
	}
	if (s->now % PACE_PERIOD < TICK && s->now >= PACE_PERIOD)
		pace_disk_judge(&n->disk.pace, 0, PACE_PERIOD, s->now);
	if (n->disk.pace.verdict.is_slow && n->slowdown == 1)
		vs_violate(s, "F", "the healthy disk of node %u counts as slow", e->node);
	if (!site->is_stopping)
		(void)vs_after(s, TICK, site_tick, e->node);
}

static void *fx_buffer(void *ctx, uint64_t)
{
	return ((struct site_replica *)ctx)->site->zeroes;
}

static void fx_buffer_free(void *, void *, uint64_t)
{
}

static void fx_data_free(void *, void *)
{
}

static bool fx_is_zero(void *, const void *, uint64_t, uint64_t)
{
	return false;
}

void site_open(struct site_replica *r, struct volume_effects fx)
{
	const struct site_volume *v = r->volume;
	struct volume_config config = {.self = r->node,
				       .size = v->row.size,
				       .state.incarnation = 1,
				       .intents = r->site->zeroes,
				       .stamps = volume_stamps_new(volume_extents(v->row.size)),
				       .copies_max = 128,
				       .intents_cap = 256,
				       .flush_habit = 8,
				       .clear_after = 5 * USEC_PER_SEC,
				       .budget = &node_of(r)->budget};

	if (v->row.members[r - v->replicas].in_sync)
		volume_stamps_set(config.stamps, 0, volume_blocks(v->data), (struct volume_ballot){1, 0});
	fx.ctx = r;
	fx.state_write = fx_state_write;
	fx.intents_write = fx_intents_write;
	fx.map_write = fx_map_write;
	fx.io = fx_io;
	fx.send = fx_send;
	fx.unlink = fx_unlink;
	fx.buffer = fx_buffer;
	fx.buffer_free = fx_buffer_free;
	fx.data_free = fx_data_free;
	fx.is_zero = fx_is_zero;
	r->backlog = (struct backlog){.ctx = r, .begin = begin_io, .write_back = write_back};
	r->core = volume_core_new(&config, &fx, r->site->sim.now);
	volume_core_row(r->core, &v->row);
	volume_core_link_up(r->core, 3 - r->node);
}
