/* SPDX-License-Identifier: Apache-2.0
 * Serves the disks of a restore point over NBD, read-only, using the volume engine's NBD server. */
#include "features/backup/repository/internal.h"

#include "features/backup/repository/shadows/shadows.h"
#include "volume/volume.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define RECENT_CHUNKS 32

struct exported {
	struct cursor cursor;
	struct zero_ids zero;
	struct shadow_reader shadow; /* used instead of the cursor if shadow.disk is set */
};

/* A slot in the cache of recently read chunks. */
struct recent {
	struct id id;
	struct buf content; /* empty if the slot is unused */
};

struct export {
	struct repository *r;
	struct manifest manifest;
	struct exported disks[REPOSITORY_DISKS_MAX];
	struct recent recent[RECENT_CHUNKS];
	struct nbd_server *server;
	struct inputs inputs;
	uv_poll_t listener;
};

/* Opens the disk @name for an NBD client. An empty name selects the first disk. */
static int open_cb(void *ctx, const char *name, bool is_asked, struct nbd_export *ret)
{
	struct export *x = ctx;

	(void)is_asked;
	for (size_t i = 0; i < x->manifest.n_disks; i++)
		if (!name[0] || strcmp(x->manifest.disks[i].name, name) == 0) {
			uint64_t sectors = x->manifest.disks[i].bytes / VOLUME_SECTOR_BYTES;

			*ret = (struct nbd_export){
				.volume = &x->disks[i], .size = sectors * VOLUME_SECTOR_BYTES, .read_only = true};
			return 0;
		}
	return -ENOENT;
}

static bool list_cb(void *ctx, size_t i, char ret[NAME_BYTES_MAX])
{
	const struct export *x = ctx;

	if (i < x->manifest.n_disks)
		memcpy(ret, x->manifest.disks[i].name, NAME_BYTES_MAX);
	return i < x->manifest.n_disks;
}

/* Sets @ret to the content of @chunk, which is valid until the next call. */
static int load_chunk(struct export *x, struct exported *d, uint64_t chunk, const uint8_t **ret, struct err *e)
{
	struct recent *recent = &x->recent[chunk % RECENT_CHUNKS];
	struct id id;
	int rc = cursor_chunk(&d->cursor, chunk, &id, e);

	*ret = zeroes();
	if (rc < 0 || id_equal(&id, zero_id(&d->zero, chunk)))
		return rc;
	if (recent->content.len == 0 || !id_equal(&recent->id, &id)) {
		recent->id = id;
		rc = read_blob(x->r, false, &id, &recent->content, e);
	}
	*ret = recent->content.data;
	return rc < 0 || recent->content.len == disk_chunk_length(d->cursor.disk, chunk) ? rc
											 : err_missing_blob(&id, e);
}

static int read_range(struct export *x, struct exported *d, const struct volume_request *q, struct err *e)
{
	uint32_t chunk_bytes = d->cursor.disk->chunk_bytes;

	if (d->shadow.disk)
		return shadow_reader_read(&d->shadow, q->offset, q->length, q->data, e);
	for (uint64_t done = 0; done < q->length;) {
		uint64_t within = (q->offset + done) % chunk_bytes, n = chunk_bytes - within;
		const uint8_t *chunk;
		int rc = load_chunk(x, d, (q->offset + done) / chunk_bytes, &chunk, e);

		if (rc < 0)
			return rc;
		if (n > q->length - done)
			n = q->length - done;
		memcpy((uint8_t *)q->data + done, chunk + within, n);
		done += n;
		progress.done += n;
	}
	return 0;
}

static void submit_cb(void *ctx, struct nbd_request *request)
{
	struct export *x = ctx;
	struct err e = {0};
	int rc = request->req.kind == VOLUME_FLUSH ? 0 : -EPERM;

	supervisor_set_idle(false);
	if (request->req.kind == VOLUME_READ)
		rc = read_range(x, request->volume, &request->req, &e);
	/* A prune that began before this export may have moved the blob to another pack, so reload the index. */
	if (rc == -EREMCHG && index_load(x->r, &e) == 0)
		rc = read_range(x, request->volume, &request->req, &e);
	supervisor_set_idle(true);
	if (rc < 0)
		log_warning("export of point %.12s: %s", x->r->result.point, e.text);
	nbd_request_done(request, rc < 0 ? -EIO : 0);
}

/* Answers an NBD block status request, and reports all-zero chunks as holes. */
static void extents_cb(void *ctx, struct nbd_request *request)
{
	struct exported *d = request->volume;
	uint64_t offset = request->req.offset, end = offset + request->req.length;
	uint32_t chunk_bytes = d->cursor.disk->chunk_bytes;
	struct nbd_extent extents[NBD_EXTENTS_MAX];
	struct err e = {0};
	size_t n = 0;
	int rc = 0;

	(void)ctx;
	while (offset < end && n < NBD_EXTENTS_MAX) {
		uint64_t chunk = offset / chunk_bytes, length = (chunk + 1) * chunk_bytes - offset;
		bool is_hole;
		struct id id;

		rc = d->shadow.disk ? 0 : cursor_chunk(&d->cursor, chunk, &id, &e);
		if (rc < 0)
			break;
		is_hole = d->shadow.disk ? !shadow_reader_has_data(&d->shadow, offset)
					 : id_equal(&id, zero_id(&d->zero, chunk));
		if (n == 0 || extents[n - 1].is_hole != is_hole)
			extents[n++] = (struct nbd_extent){.is_hole = is_hole};
		extents[n - 1].length += length;
		offset += length;
	}
	nbd_extents_done(request, rc < 0 ? -EIO : 0, extents, n);
}

static void gone_cb(void *ctx, void *volume, uint64_t client)
{
	(void)ctx;
	(void)volume;
	(void)client;
}

static void listener_cb(uv_poll_t *poll, int status, int events)
{
	struct export *x = CONTAINER_OF(poll, struct export, listener);

	(void)status;
	(void)events;
	nbd_server_take_over(x->server, x->inputs.start_fd);
}

/* Runs the NBD server until the process is cancelled. Clients connect to the listening socket that the supervisor sent.
 * The server's own socket is in the cache directory, and is not used. */
static int serve(struct export *x, struct err *e)
{
	const struct nbd_callbacks callbacks = {.ctx = x,
						.open = open_cb,
						.list = list_cb,
						.submit = submit_cb,
						.gone = gone_cb,
						.extents = extents_cb};
	struct nbd_limits limits = nbd_limits_default;
	uv_loop_t *loop = uv_default_loop();

	limits.shared_bytes = limits.connection_bytes;
	limits.connections = 16;
	limits.handshake = limits.stall =
		REPOSITORY_HANG_TIMEOUT; /* generous, as the event loop blocks on the target */
	if (!loop || x->inputs.start_fd < 0 || uv_poll_init(loop, &x->listener, x->inputs.start_fd) < 0)
		return err_set(e, -EINVAL, "an export needs a listening socket");
	if (nbd_server_new(loop, cache_path(x->r->cache, "nbd").text, &callbacks, &limits, &x->server, e) < 0)
		return -EIO;
	CHECK(uv_poll_start(&x->listener, UV_READABLE, listener_cb) == 0);
	supervisor_set_idle(true);
	(void)uv_run(loop, UV_RUN_DEFAULT);
	return err_set(e, -EIO, "the export has stopped");
}

int export_run(struct repository *r, struct err *e)
{
	static struct export x;
	const struct point *p;
	int rc = repository_load(r, false, e);

	if (rc < 0)
		return rc;
	p = points_find(r, r->request.point, e);
	if (!p)
		return -ENOENT;
	x.r = r;
	memcpy(r->result.point, p->info.id, sizeof r->result.point);
	rc = read_point(r, p, &x.manifest, NULL, e);
	for (size_t i = 0; rc == 0 && i < x.manifest.n_disks; i++) {
		const struct disk *disk = &x.manifest.disks[i];

		x.disks[i] = (struct exported){.cursor = {.r = r, .disk = disk}, .zero = zero_ids(disk)};
		if (disk->is_shadow)
			rc = shadow_reader_open(&x.disks[i].shadow, disk, e);
	}
	if (rc == 0)
		rc = inputs_receive((struct repository_ready){0}, &x.inputs, e);
	return rc < 0 ? rc : serve(&x, e);
}
