/* SPDX-License-Identifier: Apache-2.0
 * The life of a replica's checksums in the engine: they are opened with it or once the cluster allows them, missing
 * ones are learned in the background, and they are saved when it closes. */
#include "base/backoff.h"
#include "volume/engine/engine_internal.h"
#include "volume/replica/pages.h"
#include "volume/replica/sums.h"

#include <errno.h>
#include <stdlib.h>

#define LEARN_BYTES (1U << 20) /* at most once per turn of the engine, for all volumes together: 50 MiB/s */
#define TIDY_EVERY  (5 * USEC_PER_SEC)
#define RELEARN_MAX (600 * USEC_PER_SEC)
#define RETRY_AFTER (10 * USEC_PER_SEC)

struct sums_job {
	struct job job;
	struct vol *v;
	struct volume_io io; /* of learning */
	uint64_t size;
};

int checksums_open(const struct vol *v, struct volume_replica *r, struct sums **ret, struct err *e)
{
	uint64_t id = volume_replica_state(r)->sums;
	int rc;

	if (v->g->config.no_checksums)
		return volume_replica_drop_sums(r, e);
	rc = volume_replica_open_sums(r, true, ret, e);
	if (rc == -ENOSPC || rc == -EDQUOT) /* they are begun later */
		return volume_replica_drop_sums(r, e);
	if (rc == 0 && id && id != volume_replica_state(r)->sums)
		log_warning("%s: its checksum file was missing or damaged; computing the checksums again", v->name);
	return rc;
}

void checksums_attach(struct vol *v, struct sums *sums)
{
	v->checksums.sums = sums;
	v->checksums.retry_at = 0;
	if (sums)
		volume_core_has_checksums(v->core, sums_status(sums).has_stale);
}

uint64_t checksums_missing(const struct vol *v)
{
	uint64_t bytes = v->checksums.sums ? sums_status(v->checksums.sums).unknown_bytes : UINT64_MAX;

	return bytes < vol_size(v) ? bytes : vol_size(v);
}

/* ---- jobs, one at a time per volume ---- */

static void job_end(struct job *j)
{
	struct sums_job *x = CONTAINER_OF(j, struct sums_job, job);

	x->v->jobs--;
	x->v->checksums.has_job = false;
	free(x);
}

static void begin(struct vol *v, void (*run)(struct job *j), void (*done)(struct job *j))
{
	struct sums_job *x = xcalloc(1, sizeof *x);

	*x = (struct sums_job){.job = {.run = run, .done = done}, .v = v, .size = v->room};
	x->io = (struct volume_io){.kind = VOLUME_IO_READ, .offset = v->checksums.learn_at};
	v->jobs++;
	v->checksums.has_job = true;
	vol_job_begin(v, &x->job);
}

static void tidy_run(struct job *j)
{
	sums_tidy(CONTAINER_OF(j, struct sums_job, job)->v->checksums.sums);
}

static void leave_run(struct job *j)
{
	const struct vol *v = CONTAINER_OF(j, struct sums_job, job)->v;

	(void)sums_leave(v->checksums.sums, v->incarnation); /* otherwise, as after a crash */
}

static void leave_done(struct job *j)
{
	struct vol *v = CONTAINER_OF(j, struct sums_job, job)->v;

	v->checksums.sums = sums_free(v->checksums.sums);
	job_end(j);
}

bool checksums_close(struct vol *v)
{
	if (v->checksums.sums && !v->force && !v->agent.dropping) {
		begin(v, leave_run, leave_done);
		return false;
	}
	(void)sums_free(v->checksums.sums);
	v->checksums = (struct vol_checksums){0};
	return true;
}

/* ---- learning: a read does it ---- */

static void search_run(struct job *j)
{
	struct sums_job *x = CONTAINER_OF(j, struct sums_job, job);
	uint64_t first = x->io.offset / VOLUME_SECTOR_BYTES, end = x->size / VOLUME_SECTOR_BYTES;

	x->io.offset = sums_next_unknown(x->v->checksums.sums, first, end) * VOLUME_SECTOR_BYTES;
	x->io.length = x->size - x->io.offset < LEARN_BYTES ? x->size - x->io.offset : LEARN_BYTES;
}

/* An unreadable range stays unknown until it is repaired, and is read again less and less often. */
static void learned(void *ctx, struct volume_io *io, int rc)
{
	struct sums_job *x = ctx;
	struct vol_checksums *c = &x->v->checksums;

	if (rc < 0)
		loss_say(x->v, io, rc);
	c->learn_at = io->length ? io->offset + io->length : 0;
	if (io->length == 0 && c->has_failed && checksums_missing(x->v))
		c->retry_at = clock_boottime() + backoff_delay(USEC_PER_SEC, RELEARN_MAX, c->failed_passes++);
	c->has_failed = io->length && (c->has_failed || rc < 0);
	pages_put(io->data);
	x->v->ios--;
	x->v->g->is_learning = false;
	job_end(&x->job);
}

static void search_done(struct job *j)
{
	struct sums_job *x = CONTAINER_OF(j, struct sums_job, job);

	x->v->ios++;
	x->io.data = x->io.length ? pages_get(x->io.length) : NULL;
	if (x->io.data)
		vol_io_begin(x->v, &x->io, learned, x);
	else
		learned(x, &x->io, 0);
}

void checksums_turn(struct vol *v, usec_t now)
{
	struct vol_checksums *c = &v->checksums;
	struct sums_status status;

	if (!c->sums && now >= c->retry_at && !v->g->config.no_checksums && !v->meta.busy) {
		c->retry_at = now + RETRY_AFTER;
		meta_begin_sums(v);
	}
	if (!c->sums || c->has_job)
		return;
	status = sums_status(c->sums);
	if (status.needs_tidy && now >= c->tidy_at) {
		c->tidy_at = now + TIDY_EVERY;
		begin(v, tidy_run, job_end);
	} else if (status.unknown_bytes && now >= c->retry_at && !v->g->is_learning) {
		v->g->is_learning = true;
		begin(v, search_run, search_done);
	}
}
