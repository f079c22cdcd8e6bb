/* SPDX-License-Identifier: Apache-2.0
 * Keeps each pool's usual flush times (V77) in a note, so that a disk that is slow after a restart is still noticed.
 *
 * While a pool is written, one of its workers regularly identifies the disk. For a disk that the engine has not seen
 * before, it reads the note, which counts only if it names that disk. Otherwise it rewrites the note if the times have
 * changed clearly. The note is not synced: without one, the times are learned again. */
#include "volume/engine/engine_internal.h"

#include <stdlib.h>
#include <string.h>

#define LOOK_EVERY (60 * USEC_PER_SEC)

struct speeds_job {
	struct job job;
	struct pool *p;
	struct speeds_note note; /* the engine's; afterwards, the disk's if @is_new_disk */
	bool has_changed, is_new_disk, is_saved;
};

static bool differs(const usec_t a[PACE_CLASSES], const usec_t b[PACE_CLASSES])
{
	for (size_t i = 0; i < PACE_CLASSES; i++)
		if (a[i] > b[i] + b[i] / 2 || b[i] > a[i] + a[i] / 2)
			return true;
	return false;
}

static void speeds_run(struct job *j)
{
	struct speeds_job *x = CONTAINER_OF(j, struct speeds_job, job);
	uint64_t identity = pool_volumes_identity(x->p->dir);

	if (identity == 0)
		return;
	x->is_new_disk = identity != x->note.identity;
	if (x->is_new_disk)
		x->note = notes_read_speeds(x->p->g->dir, x->p->name, identity);
	else if (x->has_changed)
		x->is_saved = notes_put_speeds(x->p->g->dir, x->p->name, &x->note) == 0;
}

static void speeds_done(struct job *j)
{
	struct speeds_job *x = CONTAINER_OF(j, struct speeds_job, job);
	struct pool_speeds *s = &x->p->speeds;
	static const usec_t unknown[PACE_CLASSES];

	CHECK(s->next_look == USEC_INFINITY && !(x->is_new_disk && x->is_saved));
	if (x->is_new_disk &&
	    (s->noted.identity || differs(x->note.usual, unknown))) /* a previous disk's times are void */
		memcpy(x->p->disk.pace.usual, x->note.usual, sizeof x->note.usual);
	if (x->is_new_disk || x->is_saved)
		s->noted = x->note;
	s->next_look = x->is_new_disk ? 0 : clock_boottime() + LOOK_EVERY;
	free(x);
}

void speeds_step(struct pool *p, usec_t now)
{
	struct speeds_job *x;

	if (!p->g->agent_store || p->g->closing || !pool_is_usable(p->state) || now < p->speeds.next_look)
		return;
	x = xcalloc(1, sizeof *x);
	*x = (struct speeds_job){.job = {.run = speeds_run, .done = speeds_done},
				 .p = p,
				 .note.identity = p->speeds.noted.identity,
				 .has_changed = differs(p->disk.pace.usual, p->speeds.noted.usual)};
	memcpy(x->note.usual, p->disk.pace.usual, sizeof x->note.usual);
	p->speeds.next_look = USEC_INFINITY;
	workers_begin(p->workers, p->g->loop, &x->job, &p->g->pools.jobs);
}
