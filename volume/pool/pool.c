/* SPDX-License-Identifier: Apache-2.0
 * Finds the pools of the node, and probes them.
 *
 * Only the workers of a pool wait for it, so one that hangs holds up only its own volumes (V55). */
#include "volume/io/closer.h"
#include "volume/engine/engine_agent.h"
#include "volume/pool/pool_mount.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PROBE_EVERY (2 * USEC_PER_SEC)
#define HUNG_AFTER  (20 * USEC_PER_SEC)
#define STUCK_AFTER (5 * USEC_PER_SEC) /* for an engine that is stopping */
#define DEAD_AFTER  2                  /* probes */
#define MARGIN_MAX  (512ULL << 20)     /* which is promised to no volume */

/* ---- the list ---- */

static struct workers *new_workers(struct engine *g, const char *name)
{
	closer_start(g->dir);
	return workers_new(g->loop, name);
}

static struct pool *new_pool(struct engine *g, const char *name)
{
	struct pool *p = xcalloc(1, sizeof *p);

	p->g = g;
	text_fit(p->name, sizeof p->name, name);
	if (!name[0]) {
		memcpy(p->dir, g->dir, sizeof p->dir);
		p->state = POOL_OK;
		p->is_listed = p->is_prepared = true;
		return p;
	}
	(void)snprintf(p->dir, sizeof p->dir, "%.900s/" POOL_DIRECTORY "/%.63s", g->dir, name);
	p->workers = new_workers(g, name);
	g->pools.next_listing = 0;
	return p;
}

struct pool *pool_named(struct engine *g, const char *name)
{
	struct pool **at = &g->pools.first;

	while (*at && strcmp((*at)->name, name) != 0)
		at = &(*at)->next;
	if (!*at)
		*at = new_pool(g, name);
	return *at;
}

void pools_open(struct engine *g)
{
	(void)pool_named(g, "");
}

unsigned pools_close(struct engine *g, void (*closed)(void *ctx))
{
	unsigned n = 0;

	g->pools.first->workers = g->pools.default_workers;
	buf_free(&g->pools.notes);
	buf_free(&g->pools.saved);
	while (g->pools.first) {
		struct pool *p = g->pools.first;

		g->pools.first = p->next;
		errands_cancel(p, NULL);
		n += p->workers != NULL;
		if (p->workers)
			workers_close(p->workers, closed, g);
		free(p->unused.files);
		free(p);
	}
	return n;
}

/* ---- the state ---- */

bool pool_is_gone(const struct pool *p)
{
	return p->state == POOL_UNMOUNTED && !p->is_listed;
}

bool pool_hangs(const struct pool *p, usec_t now)
{
	return (p->state == POOL_UNRESPONSIVE && p->is_probing) ||
	       (now >= STUCK_AFTER && workers_are_stuck(p->workers, now - STUCK_AFTER));
}

bool pool_problem(const struct pool *p, char ret[REASON_BYTES_MAX])
{
	static const char *const texts[] = {[POOL_CHECKING] = "is being checked",
					    [POOL_UNRESPONSIVE] = "does not respond",
					    [POOL_UNMOUNTED] = "is not mounted",
					    [POOL_DEAD] = "is unreadable or read-only"};

	if (pool_is_usable(p->state))
		return false;
	(void)snprintf(ret, REASON_BYTES_MAX, "pool '%s' %s", pool_shown(p->name),
		       pool_is_gone(p) ? "does not exist" : texts[p->state]);
	return true;
}

bool vol_has_other_copy(const struct vol *v)
{
	for (size_t i = 0; i < v->row.n_members; i++)
		if (v->row.members[i].in_sync && v->row.members[i].node != v->g->node)
			return true;
	return false;
}

/* V13 lets another replica take over. The last one goes on for as long as its open files do, unless the
 * administrator has removed the pool. */
static void notify(struct vol *v, const struct pool *p, bool has_returned)
{
	bool is_lost = p->state == POOL_UNMOUNTED || p->state == POOL_DEAD;

	if (has_returned) {
		v->place.tidied = 0;
		v->place.next_move = 0;
		v->place.is_outdated |= v->place.recorded == p;
	}
	if (v->place.pool == p && has_returned && v->step == VOL_FAILED)
		v->again = 0;
	if (v->place.pool == p && is_lost && v->step == VOL_OPEN && (vol_has_other_copy(v) || pool_is_gone(p)))
		vol_broken(v, -ENODEV);
}

static void set_state(struct pool *p, enum pool_state state)
{
	bool has_returned = pool_is_usable(state) && !pool_is_usable(p->state), is_new = state != p->state;

	p->state = state;
	for (struct vol *v = p->g->vols; v; v = v->next)
		notify(v, p, has_returned);
	if (!is_new)
		return;
	errands_begin(p);
	log_info("pool %s is %s", pool_shown(p->name), pool_state_name(state));
	pools_tell(p->g);
}

/* Replicas are sparse: what they take up already is part of what they were promised. */
static uint64_t room_of(const struct pool *p)
{
	uint64_t room = p->size.free, margin = p->size.total / 16 < MARGIN_MAX ? p->size.total / 16 : MARGIN_MAX;

	for (const struct vol *v = p->g->vols; v; v = v->next)
		room += v->place.pool == p ? v->place.has : move_bytes(v, p);
	room = room < p->size.total ? room : p->size.total;
	return room > margin ? room - margin : p->size.total > 0; /* 0 stands for an unknown size */
}

void pools_tell(struct engine *g)
{
	struct buf all = {0};
	size_t n = 0;

	for (const struct pool *p = g->pools.first->next; p && n < POOLS_MAX; p = p->next) {
		struct engine_pool msg = {.state = p->state,
					  .total = p->size.total,
					  .free = p->size.free,
					  .room = room_of(p),
					  .identity = p->identity,
					  .n_unused = p->unused.n};

		if (!p->is_listed)
			continue;
		memcpy(msg.name, p->name, sizeof msg.name);
		if (msg.n_unused)
			memcpy(msg.unused, p->unused.files->id, sizeof msg.unused);
		message_encode(&engine_pool_type, &msg, &all);
		n++;
	}
	if (g->pools.first->state == POOL_UNMOUNTED)
		message_encode(&engine_pool_type, &(struct engine_pool){.state = POOL_UNMOUNTED}, &all);
	pools_pack_unused(g, &all);
	if (g->pools.first->next || g->pools.default_workers || g->pools.had_unused)
		tell(g, &engine_pools_type, &(struct engine_pools){.pools = {all.data, all.len}});
	buf_free(&all);
}

/* ---- probes ---- */

struct probe_job {
	struct job job;
	struct pool *p;
	struct pool_probe found;
};

static void probe_run(struct job *j)
{
	struct probe_job *x = CONTAINER_OF(j, struct probe_job, job);

	x->found = pool_probe(x->p->dir, x->p->name);
	if (x->found.state != POOL_OK || x->p->is_prepared)
		return;
	if (x->p->g->follows_crash)
		loss_look_at(x->p->dir);
	erase_sweep(x->p->dir);
	x->p->is_prepared = true;
}

static void probe_done(struct job *j)
{
	struct probe_job *x = CONTAINER_OF(j, struct probe_job, job);
	struct pool *p = x->p;

	p->is_probing = false;
	p->size = x->found.room;
	if (x->found.state == POOL_OK && x->found.identity != p->identity) {
		errands_cancel(p, NULL); /* this disk may be another node's, with the last replica */
		p->identity = x->found.identity;
		for (struct vol *v = p->g->vols; v; v = v->next) /* no probe need have seen the pool without a disk */
			v->place.tidied = 0;
	}
	p->is_identified |= x->found.state == POOL_OK;
	p->failures = x->found.state == POOL_DEAD ? p->failures + 1 : 0;
	if (p->workers && (p->failures == 0 || p->failures >= DEAD_AFTER))
		set_state(p, x->found.state);
	pool_find_unused(p, clock_boottime());
	free(x);
}

static void probe(struct pool *p, usec_t now)
{
	struct probe_job *x;

	if (p->is_probing && now - p->probed_at >= HUNG_AFTER)
		set_state(p, POOL_UNRESPONSIVE);
	if (p->is_probing)
		return;
	if (!p->is_listed) {
		set_state(p, POOL_UNMOUNTED);
		return;
	}
	x = xcalloc(1, sizeof *x);
	*x = (struct probe_job){.job = {.run = probe_run, .done = probe_done}, .p = p};
	p->is_probing = true;
	p->probed_at = now;
	workers_begin(p->workers, p->g->loop, &x->job, &p->g->pools.jobs);
}

/* ---- the mount points ---- */

struct list_job {
	struct job job;
	struct engine *g;
	struct buf names; /* NAME_BYTES_MAX each */
	bool has_failed, is_default_apart;
	struct buf cleanup; /* to be saved, unless it is empty */
};

static bool is_default_unmounted(const struct engine *g)
{
	int fd = mount_is_remembered(g->dir) ? erase_open_parent(g->dir) : -ENOENT;

	if (fd >= 0)
		(void)close(fd);
	return fd == -ENODEV;
}

/* Without a named pool, the default pool has no probe that would do this. */
static void remember_default(const struct engine *g)
{
	int fd = erase_open_parent(g->dir);

	if (fd < 0)
		return;
	mount_remember(g->dir, fd);
	(void)close(fd);
}

/* On another file system than the node's state. One that has shut down may refuse to tell. */
static bool is_default_apart(const struct engine *g)
{
	char path[PATH_BYTES_MAX + 16];
	struct stat home, volumes;

	(void)snprintf(path, sizeof path, "%s/volumes", g->dir);
	if (stat(g->dir, &home) < 0)
		return false;
	if (stat(path, &volumes) < 0)
		return errno == EIO;
	return volumes.st_dev != home.st_dev;
}

/* Threads are slower than the loop's own I/O, so the default pool has them only where they protect another pool. */
static void isolate_default(struct engine *g, bool is_isolated)
{
	struct pool *p = g->pools.first;

	if (is_isolated && !g->pools.default_workers)
		g->pools.default_workers = new_workers(g, "");
	if (!is_isolated && p->workers)
		set_state(p, POOL_OK);
	p->workers = is_isolated ? g->pools.default_workers : NULL;
}

/* The entries are not looked at, because that could wait for their file systems. */
static void list_run(struct job *j)
{
	struct list_job *x = CONTAINER_OF(j, struct list_job, job);
	char path[PATH_BYTES_MAX + 16];
	const struct dirent *entry;
	DIR *d;

	(void)snprintf(path, sizeof path, "%s/" POOL_DIRECTORY, x->g->dir);
	d = opendir(path);
	x->has_failed = !d && errno != ENOENT;
	while (d && (entry = readdir(d))) {
		char name[NAME_BYTES_MAX] = "";

		if (!name_is_valid(entry->d_name) || !pool_stored(entry->d_name)[0])
			continue;
		text_fit(name, sizeof name, entry->d_name);
		buf_append(&x->names, name, sizeof name);
	}
	if (d)
		(void)closedir(d);
	if (!x->names.len)
		remember_default(x->g);
	x->is_default_apart = (x->names.len && is_default_apart(x->g)) || is_default_unmounted(x->g);
	if (x->cleanup.len && notes_put_cleanup(x->g->dir, &x->cleanup) < 0)
		x->cleanup.len = 0;
}

static void adopt_listing(struct engine *g, const struct list_job *x, usec_t now)
{
	for (struct pool *p = g->pools.first->next; p; p = p->next)
		p->is_listed = false;
	for (size_t at = 0; at < x->names.len; at += NAME_BYTES_MAX)
		pool_named(g, (char *)x->names.data + at)->is_listed = true;
	isolate_default(g, x->is_default_apart);
	for (struct pool *p = g->pools.first; p && !g->closing; p = p->next)
		if (p->workers)
			probe(p, now);
		else
			pool_find_unused(p, now);
}

static void list_done(struct job *j)
{
	struct list_job *x = CONTAINER_OF(j, struct list_job, job);
	struct engine *g = x->g;

	if (!x->has_failed)
		adopt_listing(g, x, clock_boottime());
	if (x->cleanup.len) {
		g->pools.saved.len = 0;
		buf_append(&g->pools.saved, x->cleanup.data, x->cleanup.len);
	}
	g->pools.is_listing = false;
	pools_tell(g);
	buf_free(&x->names);
	buf_free(&x->cleanup);
	free(x);
}

static struct list_job *new_listing(struct engine *g, usec_t now)
{
	struct list_job *x = xcalloc(1, sizeof *x);

	*x = (struct list_job){.job = {.run = list_run, .done = list_done}, .g = g};
	g->pools.is_listing = true;
	g->pools.next_listing = now + PROBE_EVERY;
	return x;
}

static void list(struct engine *g, usec_t now)
{
	struct list_job *x = new_listing(g, now);
	const struct buf *saved = &g->pools.saved;

	for (const struct pool *p = g->pools.first; p && (p->next || p->name[0]); p = p->next)
		if (p->is_listed)
			errands_note(p, &x->cleanup);
	if (x->cleanup.len == saved->len && saved->len && memcmp(x->cleanup.data, saved->data, saved->len) == 0)
		x->cleanup.len = 0;
	workers_begin(NULL, g->loop, &x->job, &g->pools.jobs);
}

/* The first listing precedes all volumes, so that none waits for its pool on a thread that others need. */
void pools_start(struct engine *g)
{
	struct list_job *x = new_listing(g, clock_boottime());
	struct cleanup_note note;
	struct buf notes = {0};

	notes_read_cleanup(g->dir, &notes);
	for (size_t at = 0; at < notes.len; at += sizeof note) {
		memcpy(&note, notes.data + at, sizeof note);
		pool_named(g, note.pool)->identity = note.identity;
		if (note.has_id)
			errand_restore(pool_named(g, note.pool), note.id);
	}
	buf_free(&notes);
	list_run(&x->job);
	list_done(&x->job);
}

void pools_confirm_rows(struct engine *g, uint64_t owner)
{
	g->pools.owner = owner;
	g->pools.has_all_rows = true;
	for (struct pool *p = g->pools.first; p; p = p->next)
		errands_begin(p);
}

void pools_turn(struct engine *g, usec_t now)
{
	closer_check();
	if (g->agent_store && !g->closing && !g->pools.is_listing && now >= g->pools.next_listing)
		list(g, now);
	if (!g->pools.first->next)
		return;
	for (struct vol *v = g->vols; v && !g->closing; v = v->next)
		place_tidy(v);
	move_turn(g, now);
}
