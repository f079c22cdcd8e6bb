/* SPDX-License-Identifier: Apache-2.0
 * One volume of the engine: its replica opened and closed. */
#include "base/backoff.h"
#include "volume/engine/engine_agent.h"
#include "volume/engine/engine_stamps.h"
#include "volume/views/shadow_engine.h"
#include "volume/views/view.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FLUSH_HABIT 8
#define CLEAR_AFTER (5 * USEC_PER_SEC)  /* per ENGINE_ACTIVE_SIZE */
#define LOCK_WAIT   (3 * USEC_PER_SEC)  /* for the last I/O of an engine that was killed (V28) */
#define OPEN_AGAIN  (USEC_PER_SEC)      /* doubling, up to */
#define OPEN_MAX    (16 * USEC_PER_SEC) /* where it cannot be opened, or */
#define BREAK_MAX   (64 * USEC_PER_SEC) /* where it can, and then fails */
#define GREETED_FOR (2 * OPEN_MAX)

/* Nothing the @n-th time, then OPEN_AGAIN, doubling up to @max. */
static usec_t back_off(unsigned n, usec_t max)
{
	return n ? backoff_delay(OPEN_AGAIN, max, n - 1) : 0;
}

/* ---- opening ---- */

struct open_job {
	struct job job;
	struct vol *v;
	bool in_sync;   /* as of the row when it began: a newer one may come meanwhile */
	bool is_known;  /* likewise: which replica is in sync here; another one would be none (V25) */
	bool is_spared; /* another replica is whole, and linked: what is here may go, and is made anew */
	bool is_forced; /* an administrator said that whatever is here is the right one (V31) */
	uint64_t size;  /* likewise */
	uint64_t size_max;
	uint64_t history;
	uint32_t forgotten_from;
	uint64_t accepted; /* the seal of a copy that goes on (V35); 0: none */
	struct volume_encryption encryption;
	struct vol_seal seal;
	struct label_claim claim;
	struct buf label;
	struct move_name move;
	struct volume_replica *replica;
	struct volume_stamps *stamps;
	struct sums *sums;
	int rc;
	struct err e;
};

void vol_path(const struct vol *v, char ret[PATH_BYTES_MAX + 64])
{
	char id[VOLUME_ID_TEXT];

	volume_id_text(v->id, id);
	(void)snprintf(ret, PATH_BYTES_MAX + 64, "%s/volumes/%s", v->place.pool->dir, id);
}

uint64_t vol_size(const struct vol *v)
{
	uint64_t size = v->core ? volume_core_client_size(v->core) : v->row.size;

	return v->agent.client_size && v->agent.client_size < size ? v->agent.client_size : size;
}

const struct volume_member *vol_member(const struct vol *v)
{
	for (size_t i = 0; i < v->row.n_members; i++)
		if (v->row.members[i].node == v->g->node)
			return &v->row.members[i];
	return NULL;
}

/* P3: what is here is worth nothing only while another node leads with a whole replica. Its HELLO proves that (V2); the
 * row alone does not, since all may be damaged. One that was never opened for this row has nothing. */
static bool is_spared(const struct vol *v)
{
	const struct volume_member *own = vol_member(v);

	if (!own || own->in_sync)
		return false;
	return own->reported == 0 ||
	       (v->greeted_by == v->row.primary && clock_boottime() - v->greeted_at < GREETED_FOR);
}

void vol_greeted(struct vol *v, node_id_t node, uint32_t epoch)
{
	usec_t now = clock_boottime();

	if (epoch < v->row.epoch || node != v->row.primary)
		return;
	if (v->step == VOL_FAILED && (v->greeted_by != node || now - v->greeted_at >= GREETED_FOR))
		v->again = now;
	v->greeted_by = node;
	v->greeted_at = now;
}

static bool is_damaged(int rc)
{
	return rc == -EBADMSG || rc == -EIO || rc == -ENODATA || rc == -ENOENT;
}

static int make(struct open_job *o, const char *path)
{
	if (label_check_disk(o->v, &o->claim, &o->e) < 0)
		return o->e.code;
	if (o->in_sync && o->is_known)
		return err_set(&o->e, -ENOENT,
			       "its files are missing; mount their file system, or if they are lost, see kedge volume "
			       "force --help");
	/* It gets more room once it is open. */
	return volume_replica_create_as(path, o->v->id, o->size, &o->encryption, NULL, &o->e);
}

/* V58. Neither source suffices: the state can lag behind the engine, and an earlier release keeps no note. */
static uint32_t first_forgotten_epoch(const struct open_job *o)
{
	uint32_t noted;

	if (!o->forgotten_from || !notes_read_epoch(o->v->g->dir, o->v->id, &noted))
		return 0;
	return noted >= o->forgotten_from ? noted + 1 : o->forgotten_from;
}

static int locate(struct open_job *o)
{
	int rc = o->v->place.is_rebuilding ? label_check_files(o->v, &o->claim, &o->e) : 0;

	rc = rc != 0 ? rc : place_locate(o->v, o->claim.owner, &o->move, &o->e);
	return rc != 0 ? rc : label_check_files(o->v, &o->claim, &o->e);
}

static int open_or_make(struct open_job *o)
{
	struct volume_replica_options options = {.wait = LOCK_WAIT,
						 .force = o->v->force,
						 .history = o->history,
						 .forgotten_from = first_forgotten_epoch(o)};
	char path[PATH_BYTES_MAX + 64];
	int rc = locate(o);

	if (rc != 0)
		return rc;
	label_adopt(o->v, &o->claim, &o->label);
	vol_path(o->v, path);
	rc = volume_replica_open(path, &options, &o->replica, &o->e);
	if (is_damaged(rc) && (o->is_spared || o->is_forced) && access(path, F_OK) == 0) {
		if (o->is_spared)
			log_warning("%s: %s; rebuilding it from another replica", o->v->name, o->e.text);
		else
			log_warning("%s: %s; moved aside to %s" ERASE_ASIDE, o->v->name, o->e.text, path);
		rc = erase_aside(o->v->place.pool->dir, o->v->id);
		rc = rc < 0 ? err_set(&o->e, rc, "move the damaged replica '%s' aside: %s", path, strerror(-rc))
			    : -ENOENT;
	}
	if (rc != -ENOENT)
		return rc;
	if (o->is_spared)
		erase_make_room(o->v->place.pool->dir, o->v->id);
	rc = make(o, path);
	if (rc == 0 && o->is_spared)
		erase_reuse_data(o->v->place.pool->dir, o->v->id);
	return rc < 0 ? rc : volume_replica_open(path, &options, &o->replica, &o->e);
}

/* V25: the files are others than those that were in sync. */
static int blank_if_lost(struct open_job *o)
{
	const struct volume_state *s = volume_replica_state(o->replica);

	if (!s->lost)
		return 0;
	if (closed_accept(o->v, o->replica))
		return 0;
	if (seal_find(o->replica, o->accepted, &o->seal))
		return volume_replica_accept_sealed(o->replica, &o->e);
	if (o->is_forced && s->active.epoch > 0) /* 0: it was being blanked */
		return volume_replica_drop_sums(o->replica, &o->e) < 0 ? -EIO
								       : volume_replica_accept(o->replica, &o->e);
	if (o->in_sync)
		return err_set(
			&o->e, -ESTALE,
			"its files are a copy and may be stale; if they are the newest, see kedge volume force --help");
	if (!o->is_spared)
		return err_set(&o->e, -ESTALE,
			       "its files are a copy; they are kept until another replica becomes the primary");
	return volume_replica_drop_sums(o->replica, &o->e) < 0 ? -EIO : volume_replica_blank(o->replica, &o->e);
}

static void note_epoch(const struct open_job *o)
{
	notes_put_epoch(o->v->g->dir, o->v->id, volume_replica_state(o->replica)->promised.epoch);
}

/* V58: only the first attempt sees a power loss. A later one must not take the outdated note for a restore. */
static int open_and_note(struct open_job *o)
{
	int rc = open_or_make(o);

	if (rc == 0 && o->v->g->agent_store && volume_replica_losses(o->replica) != VOLUME_LOSS_NEWER)
		note_epoch(o);
	return rc;
}

static int write_notes(struct open_job *o)
{
	note_epoch(o);
	return place_settle(o->v, &o->e);
}

static void open_run(struct job *j)
{
	struct open_job *o = CONTAINER_OF(j, struct open_job, job);
	struct vol *v = o->v;

	if (!v->place.pool->name[0])
		loss_look(v->g);
	closed_look(v->g);
	o->rc = open_and_note(o);
	if (o->rc == 0)
		o->rc = key_verify_replica(&o->encryption, o->replica, &o->e);
	if (o->rc == 0 && volume_replica_super(o->replica)->size > o->size_max) {
		unsigned long long kib = volume_replica_super(o->replica)->size >> 10;
		unsigned shift = kib % 1024 ? 0 : 10;

		o->rc = err_set(&o->e, -EINVAL, "its files are larger than the volume; set the size to %llu%ciB",
				kib >> shift, "KM"[shift / 10]);
	}
	if (o->rc == 0)
		o->rc = blank_if_lost(o);
	if (o->rc == 0)
		o->rc = checksums_open(v, o->replica, &o->sums, &o->e);
	if (o->rc == 0) /* only now: the intents that it sets say nothing against the checksums */
		o->rc = stamps_open(v, o->replica, o->sums, &o->stamps, &o->e);
	if (o->rc == 0)
		o->rc = v->g->store->report(v, o->replica, &o->e);
	if (o->rc == 0)
		scrub_prepare(v);
	if (o->rc == 0)
		o->rc = seal_make(v, o->replica, &o->seal, &o->e);
	if (o->rc == 0)
		closed_set(v->g, v->id, 0);
	if (o->rc == 0 && v->g->agent_store)
		o->rc = write_notes(o);
}

static uint64_t least_active_size(const struct engine *g)
{
	return g->config.active_size ? g->config.active_size : ENGINE_ACTIVE_SIZE;
}

/* V80 */
static uint32_t active_limit(const struct vol *v)
{
	uint64_t limit = least_active_size(v->g);

	if (v->agent.active_size)
		limit = v->agent.active_size;
	else if (v->agent.is_adaptive && limit < ENGINE_ACTIVE_LIMIT)
		limit = ENGINE_ACTIVE_LIMIT;
	return volume_extents(limit < VOLUME_SIZE_MAX ? limit : VOLUME_SIZE_MAX);
}

static void core_begin(struct vol *v, struct open_job *o)
{
	uint32_t intents = volume_extents(least_active_size(v->g));
	struct volume_effects fx = vol_effects;
	struct volume_config config = {.self = v->g->node,
				       .size = volume_replica_super(o->replica)->size,
				       .state = *volume_replica_state(o->replica),
				       .intents = volume_replica_intents(o->replica),
				       .stamps = o->stamps,
				       .copies_max = VOL_COPIES_MAX,
				       .intents_cap = intents,
				       .flush_habit = FLUSH_HABIT,
				       .clear_after = CLEAR_AFTER * intents / volume_extents(ENGINE_ACTIVE_SIZE),
				       .budget = &v->g->budget};

	memcpy(config.replica, volume_replica_super(o->replica)->replica, sizeof config.replica);
	fx.ctx = v;
	v->incarnation = config.state.incarnation;
	v->found = (struct engine_found){.known = true,
					 .active_epoch = config.state.active.epoch,
					 .promised_epoch = config.state.promised.epoch,
					 .closed_incarnation = volume_replica_closed(o->replica)->incarnation,
					 .closed_seal = volume_replica_closed(o->replica)->seal};
	v->is_forgotten = volume_replica_losses(o->replica) == VOLUME_LOSS_NEWER;
	memcpy(v->replica_id, config.replica, sizeof v->replica_id);
	v->replica = o->replica;
	place_opened(v);
	v->room = config.size;
	v->growing = 0;
	direct_begin(v);
	space_opened(v);
	v->force = false;
	meta_init(v);
	v->core = volume_core_new(&config, &fx, clock_boottime());
	checksums_attach(v, o->sums);
	v->step = VOL_OPEN;
	volume_core_set_aside(v->core, v->agent.aside);
	if (v->row.version)
		volume_core_row(v->core, &v->row);
	links_introduce(v->g->links, v);
}

/* Without the path: whoever reads it knows of which volume it is, and has little room. */
static const char *why(const char *text)
{
	const char *end = strncmp(text, "open replica '", 14) == 0 ? strstr(text, "': ") : NULL;

	return end ? end + 3 : text;
}

/* Said once, however often it is tried. */
static void open_failed(struct vol *v, struct open_job *o)
{
	char problem[REASON_BYTES_MAX];

	(void)snprintf(problem, sizeof problem, "%.*s", (int)sizeof problem - 1, why(o->e.text));
	if (strcmp(problem, v->problem) != 0 && v->place.pool->state != POOL_CHECKING)
		log_error("%s: %s", v->name, o->e.text);
	memcpy(v->problem, problem, sizeof v->problem);
	v->replica = volume_replica_close(o->replica);
	v->step = VOL_FAILED;
	v->fails++;
	place_search(v, o->rc);
	v->again = clock_boottime() + back_off(v->fails < VOL_FAILS ? 1 : v->fails - VOL_FAILS + 1, OPEN_MAX);
}

static void open_done(struct job *j)
{
	struct open_job *o = CONTAINER_OF(j, struct open_job, job);
	struct vol *v = o->v;
	bool is_outdated = o->history != v->g->history || !key_is_same(&o->encryption, &v->encryption);

	v->jobs--;
	v->seal = o->seal;
	v->label.is_foreign = o->rc == -EREMOTE;
	v->label.written = NULL;
	if (o->rc < 0) {
		o->stamps = volume_stamps_free(o->stamps);
		o->sums = sums_free(o->sums);
		open_failed(v, o);
	} else if (o->rc > 0) {
		place_follow(v, &o->move);
		v->step = VOL_FAILED;
		v->again = clock_boottime();
	} else {
		v->problem[0] = '\0';
		v->fails = 0;
		core_begin(v, o);
		v->g->store->opened(v);
	}
	v->place.is_known &= o->history == v->g->history;
	buf_free(&o->label);
	free(o);
	if (v->g->closing || v->agent.dropping || is_outdated)
		vol_end(v);
	v->g->store->moved(v);
}

struct vol *vol_new(struct engine *g, const uint8_t id[VOLUME_ID_BYTES])
{
	struct vol *v = xcalloc(1, sizeof *v);

	v->g = g;
	v->step = VOL_CLOSED;
	memcpy(v->id, id, sizeof v->id);
	memcpy(v->key_id, id, sizeof v->key_id);
	place_begin(v);
	guest_init(v);
	v->backlog = (struct backlog){.ctx = v, .begin = vol_io_perform, .write_back = vol_write_back};
	v->next = g->vols;
	g->vols = v;
	return v;
}

void vol_free(struct vol *v)
{
	(void)cipher_free(v->cipher);
	buf_free(&v->label.content);
	free(v);
}

static bool is_zero_id(const uint8_t id[VOLUME_ID_BYTES])
{
	static const uint8_t none[VOLUME_ID_BYTES];

	return memcmp(id, none, sizeof none) == 0;
}

static bool has_pool(struct vol *v)
{
	struct open_job o = {0};

	place_choose(v, is_spared(v) && (v->breaks > 0 || v->fails >= VOL_FAILS));
	if (!place_problem(v, o.e.text))
		return true;
	open_failed(v, &o);
	v->fails -= v->place.pool->state == POOL_CHECKING;
	return false;
}

void vol_open(struct vol *v)
{
	const struct volume_member *m = vol_member(v);
	struct open_job *o;

	if (v->place.move || !has_pool(v))
		return;
	if (v->place.awaits_row || pool_has_errand(v->place.pool, v)) {
		v->step = VOL_FAILED; /* until the next turn */
		return;
	}
	o = xcalloc(1, sizeof *o);
	*o = (struct open_job){.job = {.run = open_run, .done = open_done}, .v = v, .move = v->place.arrival};
	v->step = VOL_OPENING;
	v->is_reported = false;
	o->in_sync = m && m->in_sync;
	o->is_known = m && !is_zero_id(m->replica);
	o->claim = label_claim_of(v);
	buf_append(&o->label, v->label.content.data, v->label.content.len);
	o->is_spared = is_spared(v);
	o->is_forced = o->in_sync && !o->is_known && v->row.fork > 0;
	o->history = v->g->history;
	o->forgotten_from = v->incarnation ? 0 : v->agent.forgotten_from; /* this engine may have raised the epoch */
	o->encryption = v->encryption;
	o->accepted = o->in_sync && v->agent.is_accepted ? v->agent.seal : 0;
	o->size = v->row.size;
	o->size_max = v->row.grow_to > v->row.size ? v->row.grow_to : v->row.size;
	v->jobs++;
	vol_job_begin(v, &o->job);
}

/* ---- life ---- */

bool vol_serves(const struct vol *v)
{
	return v->step == VOL_OPEN && volume_core_serves(v->core) && !key_is_missing(v) && v->g->store->allows(v);
}

/* The core does nothing more; the memory goes when all that is under way has ended. */
void vol_end(struct vol *v)
{
	if (v->step == VOL_OPEN) {
		v->step = VOL_ENDING;
		volume_core_end(v->core);
	} else if (v->step == VOL_FAILED) {
		v->step = VOL_CLOSED;
		v->again = 0;
	}
}

static void close_ended(struct vol *v, usec_t now)
{
	if (!checksums_close(v) || !closed_leave(v))
		return;
	seal_closing(v);
	v->core = volume_core_free(v->core);
	(void)disk_io_forget(v->g->disk, volume_replica_data(v->replica));
	v->replica = volume_replica_close(v->replica);
	v->room = 0;
	meta_free(v);
	backlog_close(&v->backlog);
	v->step = v->g->closing || v->agent.dropping ? VOL_CLOSED : VOL_FAILED;
	v->again = v->step == VOL_FAILED && v->force ? now + back_off(v->breaks, BREAK_MAX) : now;
}

static void tick_core(struct vol *v, usec_t now)
{
	const struct pool *p = v->place.pool;

	volume_core_disk_load(v->core,
			      backlog_load(&v->backlog, &p->disk, now) | (room_is_short(p) ? VOLUME_LOAD_SHORT : 0));
	links_tell(v->g->links, v, now);
	volume_core_limit_active(v->core, active_limit(v));
	volume_core_tick(v->core, now);
	v->window.is_lifted = volume_core_waits_for_room(v->core);
}

void vol_step(struct vol *v, usec_t now)
{
	if (v->step == VOL_OPEN)
		tick_core(v, now);
	if (v->step == VOL_OPEN) { /* still */
		meta_grow(v, now);
		label_turn(v, now);
		scrub_turn(v, now);
		checksums_turn(v, now);
	}
	if (v->step == VOL_ENDING && v->ios == 0 && v->jobs == 0 && v->backlog.state == BACKLOG_OPEN)
		close_ended(v, now);
	if (v->step == VOL_FAILED && now >= v->again && !v->g->closing)
		vol_open(v);
	if (v->step == VOL_CLOSED && v->agent.dropping && v->jobs == 0 && now >= v->again && !v->g->closing)
		vol_erase(v);
}
