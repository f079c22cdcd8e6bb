/* SPDX-License-Identifier: Apache-2.0
 * The history of a busy site: guests, rebuilds and scrubs together, and in the end one fault.
 *
 * F: no replica leaves the in-sync set, and no disk counts as slow, without a fault. B: queues, cached writes and the
 * wait of a database are bounded. L: background work ends, a slow disk is noticed, and the replicas of a faulty node
 * are removed in time. */
#include "tests/volume_sim/site.h"
#include "tests/volume_sim/sim.h"

#include <stdlib.h>
#include <string.h>

#define DEPTH      16
#define CHECKPOINT 4096 /* writes */
#define WORK_MIN   (15 * USEC_PER_SEC)
#define SLOW_FOR   (60 * USEC_PER_SEC)
#define WORK_MAX   (600 * USEC_PER_SEC)

static const struct site_disk disks[] = {{500, 20, 3000}, {150, 5000, 10000}};

/* ---- guests ---- */

static struct volume_request next_request(struct vsim *s, struct site_volume *v)
{
	struct volume_request r = {.kind = VOLUME_WRITE, .offset = v->offset, .length = 2 * SECTOR, .client = 1};

	if (v->work == SITE_DATABASE)
		r.fua = true;
	else if (v->work == SITE_COPY)
		r.length = SITE_REQUEST_MAX;
	else if (++v->since_flush % CHECKPOINT == 0)
		r.kind = VOLUME_FLUSH;
	else
		r.offset = vs_random(s, (3ULL << 30) / r.length) * r.length;
	v->offset = (v->offset + r.length) % v->row.size;
	return r;
}

static void guest_event(struct vsim *s, struct vs_event *e)
{
	struct site_replica *primary = site_replica_of(s, e);
	struct site_volume *v = primary->volume;

	while (v->work != SITE_IDLE && v->in_flight < (v->work == SITE_DATABASE ? 1 : DEPTH)) {
		struct volume_request *r = vs_alloc(s, 1, sizeof *r);

		*r = next_request(s, v);
		r->data = primary->site->zeroes;
		v->in_flight++;
		v->asked_at = s->now;
		if (window_takes(r))
			window_submit(&v->window, r, s->now);
		else
			volume_core_submit(primary->core, r);
	}
}

/* A commit waits for the sockets in both directions, and for a few turns of the disks. */
static usec_t commit_bound(const struct site *site)
{
	bool has_hard_disk = site->nodes[1].speed.seek == disks[1].seek || site->nodes[2].speed.seek == disks[1].seek;

	return (6U << 20) * USEC_PER_MS / site->link_bytes_per_ms + (has_hard_disk ? 5000 : 200) * USEC_PER_MS;
}

static void request_done(void *ctx, struct volume_request *r, int rc)
{
	struct site_replica *primary = ctx;
	struct site_volume *v = primary->volume;
	struct vsim *s = &primary->site->sim;

	CHECK(rc == 0 || primary->site->is_stopping);
	if (v->id[0] == 1 && !primary->site->has_fault && s->now - v->asked_at > commit_bound(primary->site))
		vs_violate(s, "B", "a commit has taken %.3f s", (double)(s->now - v->asked_at) / 1e6);
	v->in_flight--;
	vs_free(r);
	(void)site_after(primary, 10 * USEC_PER_MS, guest_event);
}

static void pass_piece(void *ctx, struct volume_request *piece)
{
	struct site_replica *primary = ctx;

	if (primary->volume->window.in_flight > WINDOW_BYTES_MAX + WINDOW_PIECE_BYTES)
		vs_violate(&primary->site->sim, "B", "volume %u has too much in flight", primary->volume->id[0]);
	volume_core_submit(primary->core, piece);
}

static void fx_reply(void *ctx, struct volume_request *r, int rc)
{
	struct site_replica *primary = ctx;

	if (window_takes(r))
		window_done(&primary->volume->window, r, rc, primary->site->sim.now);
	else
		request_done(ctx, r, rc);
}

/* ---- the store ---- */

static void change_event(struct vsim *s, struct vs_event *e)
{
	struct site_volume *v = site_replica_of(s, e)->volume;
	const struct volume_change *change = e->p;

	vs_log(s, "volume %u: change %d", v->id[0], (int)change->kind);
	if (change->kind != VOLUME_BUMP)
		v->row.members[1].in_sync = change->kind == VOLUME_ADD;
	v->row.version = ++v->row.epoch;
	volume_core_proposed(v->replicas[0].core, change, 0);
	for (unsigned i = 0; i < 2; i++)
		volume_core_row(v->replicas[i].core, &v->row);
}

static void fx_propose(void *ctx, const struct volume_change *change)
{
	struct site_replica *r = ctx;

	if (change->kind == VOLUME_REMOVE && (!r->site->has_fault || change->node != 2))
		vs_violate(&r->site->sim, "F", "volume %u loses its healthy replica", r->volume->id[0]);
	r->volume->was_removed |= change->kind == VOLUME_REMOVE;
	site_after(r, 10 * USEC_PER_MS, change_event)->p = memcpy(xcalloc(1, sizeof *change), change, sizeof *change);
}

/* ---- the history ---- */

static void fx_drop(void *ctx, struct volume_request *r)
{
	CHECK(((struct site_replica *)ctx)->site->is_stopping);
	fx_reply(ctx, r, 0);
}

static void fx_drop_clients(void *ctx)
{
	window_drop_client(&((struct site_replica *)ctx)->volume->window, 1);
}

/* The first volume is a database on node 1, and in sync. */
static void create_volume(struct site *site, unsigned i)
{
	struct vsim *s = &site->sim;
	struct site_volume *v = &site->volumes[i];
	unsigned primary = i > 0 && vs_chance(s, 300) ? 2 : 1;
	bool is_rebuilt = i > 0 && vs_chance(s, 400);

	v->id[0] = (uint8_t)(i + 1);
	v->work = i == 0 ? SITE_DATABASE : (enum site_work)vs_random(s, SITE_WORKS);
	v->data = (1 + vs_random(s, 32)) << 20;
	v->row = (struct volume_row){.version = 2, .epoch = 2, .primary = primary, .primary_since = 1, .n_members = 2};
	v->row.size = v->work == SITE_IDLE && i == 1 ? 8ULL << 40 : 200ULL << 30;
	v->row.fork = v->work == SITE_IDLE;
	v->window = (struct window){.ctx = v->replicas, .pass = pass_piece, .done = request_done};
	for (unsigned k = 0; k < 2; k++) {
		v->replicas[k] = (struct site_replica){.site = site, .volume = v, .node = k ? 3 - primary : primary};
		v->row.members[k] = (struct volume_member){
			.node = v->replicas[k].node, .in_sync = k == 0 || !is_rebuilt, .incarnation = 1, .reported = 1};
	}
	for (unsigned k = 0; k < 2; k++)
		site_open(&v->replicas[k], (struct volume_effects){.propose = fx_propose,
								   .reply = fx_reply,
								   .drop = fx_drop,
								   .drop_clients = fx_drop_clients});
	(void)site_after(v->replicas, USEC_PER_SEC + vs_random(s, USEC_PER_SEC), guest_event);
	vs_log(s, "volume %u: work %d on node %u%s", i + 1, (int)v->work, primary, is_rebuilt ? ", rebuilt" : "");
}

static void create(struct site *site)
{
	static const uint64_t links[] = {1250, 12000, 12000, 120000, 120000, 300000};
	struct vsim *s = &site->sim;

	site->link_bytes_per_ms = links[vs_random(s, ARRAY_LEN(links))];
	for (unsigned n = 1; n <= 2; n++) {
		site->nodes[n] =
			(struct site_node){.budget.rate = 64U << 20, .speed = disks[vs_random(s, 2)], .slowdown = 1};
		(void)vs_after(s, n * USEC_PER_MS, site_tick, n);
		vs_log(s, "node %u: disk %u MB/s, link %u kB/s", n, (unsigned)site->nodes[n].speed.bytes_per_us,
		       (unsigned)site->link_bytes_per_ms);
	}
	site->n_volumes = 2 + (unsigned)vs_random(s, SITE_VOLUMES - 1);
	for (unsigned i = 0; i < site->n_volumes; i++)
		create_volume(site, i);
}

/* Each volume is in sync, and each idle one was scrubbed after that. */
static bool is_work_done(struct site *site)
{
	bool is_done = site->sim.now >= WORK_MIN;

	for (struct site_volume *v = site->volumes; v < site->volumes + site->n_volumes; v++) {
		struct volume_core_status status;

		volume_core_status(v->replicas[0].core, &status);
		if (status.need_blocks)
			vs_log(&site->sim, "volume %u needs %u blocks", v->id[0], (unsigned)status.need_blocks);
		is_done &= v->row.members[1].in_sync;
		if (v->work == SITE_IDLE && v->row.members[1].in_sync && status.scrub.passes == 0) {
			(void)volume_core_scrub(v->replicas[0].core, (struct volume_scrub){0});
			is_done = false;
		}
	}
	return is_done;
}

/* Node 2 dies, its disk hangs, or that becomes 1000 times slower. */
static void fail(struct site *site)
{
	static const usec_t deadlines[] = {900 * USEC_PER_MS, 12 * USEC_PER_SEC, 30 * USEC_PER_SEC};
	struct vsim *s = &site->sim;
	uint64_t fault = vs_random(s, ARRAY_LEN(deadlines));

	vs_log(s, "fault %u", (unsigned)fault);
	site->has_fault = true;
	site->nodes[2].is_dead = fault == 0;
	site->nodes[2].slowdown = fault == 1 ? 1000000 : 1000;
	if (fault == 0)
		s->nodes[2].stopped_until = s->now + 2 * deadlines[0];
	vs_run(s, s->now + deadlines[fault]);
	if (!site->volumes[0].was_removed)
		vs_violate(s, "L", "the database still waits for a node with fault %u", (unsigned)fault);
}

/* The database is alone, and the disk of node 2 begins to take 15 times as long, which no debt reveals. */
static void slow_down(struct site *site)
{
	struct vsim *s = &site->sim;

	for (unsigned i = 1; i < site->n_volumes; i++)
		site->volumes[i].work = SITE_IDLE;
	vs_run(s, s->now + SLOW_FOR);
	site->has_fault = true;
	site->nodes[2].slowdown = 15;
	vs_run(s, s->now + SLOW_FOR);
	if (!site->nodes[2].disk.pace.verdict.is_slow)
		vs_violate(s, "L", "a slow disk is not noticed");
}

/* The cores give their requests back once the disks have finished. */
static void stop(struct site *site)
{
	site->is_stopping = site->has_fault = true;
	for (unsigned i = 0; i < 2 * site->n_volumes; i++) {
		site->volumes[i / 2].work = SITE_IDLE;
		volume_core_end(site->volumes[i / 2].replicas[i % 2].core);
	}
	while (site->sim.n_heap > 0)
		vs_do_next(&site->sim);
	for (unsigned i = 0; i < 2 * site->n_volumes; i++) {
		(void)volume_core_free(site->volumes[i / 2].replicas[i % 2].core);
		backlog_close(&site->volumes[i / 2].replicas[i % 2].backlog);
	}
	vs_end(&site->sim);
}

static void stepped(struct vsim *, unsigned)
{
}

bool site_run(uint64_t seed, bool verbose, struct vsim *ret)
{
	static const struct vs_around around = {.stepped = stepped};
	struct site *site = xcalloc(1, sizeof *site);
	struct vsim *s = &site->sim;

	vs_init(s, seed, &around);
	s->verbose = verbose;
	create(site);
	while (!s->violation && !is_work_done(site)) {
		vs_run(s, s->now + USEC_PER_SEC);
		if (s->now > WORK_MAX * (site->link_bytes_per_ms < 10000 ? 4 : 1))
			vs_violate(s, "L", "a rebuild or a scrub does not end");
	}
	if (!s->violation && seed % 8 == 7)
		slow_down(site);
	else if (!s->violation)
		fail(site);
	ret->seed = seed;
	ret->now = s->now;
	ret->violation = s->violation;
	memcpy(ret->detail, s->detail, sizeof ret->detail);
	stop(site);
	free(site);
	return ret->violation == NULL;
}
