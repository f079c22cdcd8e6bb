/* SPDX-License-Identifier: Apache-2.0
 * The export through which a restore fills a volume that is in use (proto/fetch.h). */
#include "volume/views/fetch.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define LISTEN_AGAIN (5 * USEC_PER_SEC)

static int open_cb(void *ctx, const char *name, bool, struct nbd_export *ret)
{
	const struct engine *g = ctx;
	uint8_t id[VOLUME_ID_BYTES];

	if (!volume_id_parse(name, id))
		return -ENOENT;
	for (struct vol *v = g->vols; v; v = v->next) {
		if (memcmp(v->id, id, sizeof id) != 0 || v->step == VOL_ERASED || !fetch_is_unfinished(v->agent.fetch))
			continue;
		if (!v->fetch || (v->agent.fetch != FETCH_PREPARING && v->fetch->step < MAP_IDLE))
			return v->row.primary == g->node ? -EAGAIN : -EPERM;
		*ret = (struct nbd_export){.volume = v,
					   .size = fetch_map_end(v->agent.client_size) + VOLUME_SECTOR_BYTES};
		return 0;
	}
	return -ENOENT;
}

static bool list_cb(void *, size_t, char ret[NAME_BYTES_MAX])
{
	ret[0] = '\0';
	return false;
}

static int answer(struct fetch *f, const struct volume_request *q, bool is_data, bool is_map)
{
	if (q->kind == VOLUME_TRIM && is_data)
		fetch_note_damage(f, q->offset, q->length);
	else if (q->kind == VOLUME_ZERO && is_data)
		fetch_note_zeroes(f, q->offset, q->length);
	else if (q->kind == VOLUME_READ && is_map)
		memcpy(q->data, f->absent + (q->offset - f->map_offset), q->length);
	else if (q->kind == VOLUME_READ && q->offset == f->map_offset + f->map_bytes)
		fetch_list_wanted(f, q->data);
	else
		return -EPERM;
	return 0;
}

static void submit_cb(void *, struct nbd_request *r)
{
	const struct volume_request *q = &r->req;
	const struct vol *v = r->volume;
	struct fetch *f = v->fetch;
	bool is_data, is_map;

	if (!f || v->step != VOL_OPEN || (v->agent.fetch != FETCH_PREPARING && f->step < MAP_IDLE)) {
		nbd_request_dropped(r);
		return;
	}
	is_data = q->offset + q->length <= f->map_offset && q->offset % FETCH_BLOCK_BYTES == 0;
	is_map = q->offset >= f->map_offset && q->offset + q->length <= f->map_offset + f->map_bytes;
	if (v->agent.fetch == FETCH_PREPARING && (q->kind == VOLUME_FLUSH || (q->kind == VOLUME_WRITE && is_map)))
		fetch_prepare(f, r);
	else if (v->agent.fetch == FETCH_PREPARING)
		nbd_request_done(r, -EPERM);
	else if (q->kind == VOLUME_WRITE && is_data)
		fetch_fill(f, r);
	else
		nbd_request_done(r, answer(f, q, is_data, is_map));
}

static void gone_cb(void *, void *, uint64_t)
{
	/* Its fills are valid, and continue. */
}

static void extents_cb(void *, struct nbd_request *r)
{
	nbd_extents_done(r, 0, &(struct nbd_extent){.length = r->req.length}, 1);
}

void fetch_listen(struct engine *g)
{
	const struct nbd_callbacks callbacks = {.ctx = g,
						.open = open_cb,
						.list = list_cb,
						.submit = submit_cb,
						.gone = gone_cb,
						.extents = extents_cb};
	char path[PATH_BYTES_MAX + 32];
	struct err e = {0};

	if (g->fetch_nbd || g->closing || clock_boottime() < g->fetch_listen_at)
		return;
	g->fetch_listen_at = clock_boottime() + LISTEN_AGAIN;
	(void)snprintf(path, sizeof path, "%s/" FETCH_SOCKET, g->dir);
	if (nbd_server_new(g->loop, path, &callbacks, NULL, &g->fetch_nbd, &e) < 0)
		log_error("restores cannot continue: %s", e.text);
}
