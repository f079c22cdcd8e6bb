/* SPDX-License-Identifier: Apache-2.0
 * V53: the primary gives a volume the content of a shadow, by a CLONE or TRIM for each extent that may differ. */
#include "volume/views/shadow_engine.h"
#include "volume/replica/blocks.h"
#include "volume/replica/sectors.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define RESTORE_CLIENT (UINT64_MAX - 1)
#define REQUESTS_MAX   16 /* even fragmented extents must not keep a replica busy for 5 s */
#define VERIFY_BYTES   (1U << 20)
#define INSPECT_FOR    (50 * USEC_PER_MS) /* in one job */

struct shadow_restore {
	struct job job;
	struct vol *v;
	char *spec;
	void (*done)(struct vol *v, int rc);
	struct shadow source;
	uint8_t *has_data;  /* a bit for each extent of the source */
	uint8_t *is_shared; /* likewise: this replica still has its blocks */
	uint64_t since;
	uint32_t primary_since, inspected, next;
	unsigned running;
	bool verifies, is_flushed, is_cancelled;
	int rc;
};

struct restore_request {
	struct job job;
	struct shadow_restore *restore;
	struct volume_request request;
};

static void submit(struct shadow_restore *r, struct volume_request request)
{
	struct restore_request *x = xcalloc(1, sizeof *x);

	*x = (struct restore_request){.restore = r, .request = request};
	r->v->views.written = sectors_free(r->v->views.written); /* B23 */
	x->request.client = RESTORE_CLIENT;
	r->running++;
	volume_core_submit(r->v->core, &x->request);
}

static void restore_extent(struct shadow_restore *r, uint32_t extent)
{
	bool has_data = extent < r->source.extents && volume_bit(r->has_data, extent), blocks[VOLUME_EXTENT_BLOCKS];
	bool is_changed =
		volume_core_changed(r->v->core, extent, volume_ballot_unpack(r->since ? r->since : 1), blocks);
	uint64_t offset = (uint64_t)extent * VOLUME_EXTENT_BYTES, left = vol_size(r->v) - offset;

	if (is_changed || (has_data && !volume_bit(r->is_shared, extent)))
		submit(r, (struct volume_request){.kind = has_data ? VOLUME_CLONE : VOLUME_TRIM,
						  .offset = offset,
						  .length = left < VOLUME_EXTENT_BYTES ? left : VOLUME_EXTENT_BYTES,
						  .data = has_data ? r->spec : NULL});
}

static void close_run(struct job *j)
{
	const struct shadow_restore *r = CONTAINER_OF(j, struct shadow_restore, job);

	if (r->source.fd >= 0)
		(void)close(r->source.fd);
}

static void close_done(struct job *j)
{
	struct shadow_restore *r = CONTAINER_OF(j, struct shadow_restore, job);

	r->v->shadows.restore = NULL;
	r->done(r->v, r->rc);
	free(r->has_data);
	free(r->is_shared);
	free(r);
}

/* These requests bypass the gate, so they must not meet a view. */
static bool may_write(const struct shadow_restore *r)
{
	const struct vol *v = r->v;

	return !r->is_cancelled && v->step == VOL_OPEN && v->g->store->allows(v) &&
	       v->row.primary_since == r->primary_since && !v->views.first;
}

static void advance(struct shadow_restore *r)
{
	if (r->rc == 0 && !may_write(r))
		r->rc = -ECANCELED;
	while (r->rc == 0 && r->running < REQUESTS_MAX && r->next < volume_extents(vol_size(r->v)))
		restore_extent(r, r->next++);
	if (r->running > 0)
		return;
	if (r->rc == 0 && !r->is_flushed) {
		r->is_flushed = true;
		submit(r, (struct volume_request){.kind = VOLUME_FLUSH});
		return;
	}
	r->job = (struct job){.run = close_run, .done = close_done};
	vol_job_begin(r->v, &r->job);
}

static void reply_run(struct job *)
{
	/* An effect must not call the core, so the next request follows this job. */
}

static void reply_done(struct job *j)
{
	struct restore_request *x = CONTAINER_OF(j, struct restore_request, job);

	x->restore->running--;
	advance(x->restore);
	free(x);
}

bool restore_takes_reply(struct volume_request *r, int rc)
{
	struct restore_request *x;

	if (r->client != RESTORE_CLIENT)
		return false;
	x = CONTAINER_OF(r, struct restore_request, request);
	if (rc < 0)
		x->restore->rc = rc;
	x->job = (struct job){.run = reply_run, .done = reply_done};
	job_begin(x->restore->v->g, &x->job);
	return true;
}

/* ---- before the first write ---- */

static int verify_extent(const struct shadow *s, uint32_t extent)
{
	uint64_t start = (uint64_t)extent * VOLUME_EXTENT_BYTES;
	void *piece = xcalloc(1, VERIFY_BYTES);
	int rc = 0;

	for (uint64_t at = start; rc == 0 && at < start + VOLUME_EXTENT_BYTES; at += VERIFY_BYTES)
		rc = shadow_read(s, at, VERIFY_BYTES, piece);
	(void)posix_fadvise(s->fd, (off_t)start, VOLUME_EXTENT_BYTES, POSIX_FADV_DONTNEED);
	free(piece);
	return rc;
}

static void delete_source(const struct shadow_restore *r)
{
	char file[VOLUME_SPEC_BYTES];
	int directory = shadow_spec_directory(r->v->g, r->spec, false, file);

	if (directory < 0)
		return;
	(void)unlinkat(directory, file, 0);
	(void)close(directory);
}

/* Stamps show what was written, but not what has decayed in blocks that the replica has to itself. */
static void inspect_run(struct job *j)
{
	struct shadow_restore *r = CONTAINER_OF(j, struct shadow_restore, job);
	usec_t end = clock_boottime() + INSPECT_FOR;

	for (; r->rc == 0 && r->inspected < r->source.extents && clock_boottime() < end; r->inspected++) {
		if (!volume_bit(r->has_data, r->inspected))
			continue;
		if (r->verifies)
			r->rc = verify_extent(&r->source, r->inspected);
		if (r->since && blocks_are_shared(r->source.fd, volume_replica_data(r->v->replica), r->inspected))
			volume_bit_set(r->is_shared, r->inspected, true);
	}
	if (r->rc < 0) /* B19: the image itself is used instead */
		delete_source(r);
}

static void inspect_next(struct job *j)
{
	struct shadow_restore *r = CONTAINER_OF(j, struct shadow_restore, job);

	if (r->rc < 0 || r->inspected == r->source.extents || !may_write(r)) {
		advance(r);
		return;
	}
	r->job = (struct job){.run = inspect_run, .done = inspect_next};
	vol_job_begin(r->v, &r->job);
}

/* The file stays open, because the last replica would repeat a failed write for ever (V13). */
static void open_run(struct job *j)
{
	struct shadow_restore *r = CONTAINER_OF(j, struct shadow_restore, job);

	r->rc = shadow_spec_open(r->v->g, r->spec, &r->source);
	if (r->rc < 0)
		return;
	r->has_data = xcalloc(1, r->source.extents / 8 + 1);
	r->is_shared = xcalloc(1, r->source.extents / 8 + 1);
	r->rc = shadow_map(&r->source, r->has_data);
}

void restore_begin(struct vol *v, char *spec, bool is_only_replica, void (*done)(struct vol *v, int rc))
{
	struct shadow_restore *r = v->shadows.restore = xcalloc(1, sizeof *r);

	*r = (struct shadow_restore){.job = {.run = open_run, .done = inspect_next},
				     .v = v,
				     .spec = spec,
				     .done = done,
				     .source.fd = -1,
				     .verifies = is_only_replica && shadow_spec_is_image(spec),
				     .since = shadow_name_since(v, spec),
				     .primary_since = v->row.primary_since};
	vol_job_begin(v, &r->job);
}

void restore_cancel(struct vol *v)
{
	v->shadows.restore->is_cancelled = true;
}

const struct shadow *restore_source(const struct vol *v, const struct volume_io *io)
{
	const struct shadow_restore *r = v->shadows.restore;

	return r && io->data == r->spec ? &r->source : NULL;
}
