/* SPDX-License-Identifier: Apache-2.0
 * An export that reads as zeroes and discards writes. It has no volume and no file, so each callback answers for it
 * before the engine could take it for one. */
#include "volume/engine/engine_blank.h"

#include "base/blank_export.h"
#include "volume/engine/engine_internal.h"
#include "volume/engine/engine_preview.h"

#include <string.h>

static char blank; /* its address identifies the export */

static int open_cb(void *ctx, const char *name, bool is_asked, struct nbd_export *ret)
{
	if (strcmp(name, NBD_BLANK_EXPORT) != 0)
		return preview_callbacks().open(ctx, name, is_asked, ret);
	*ret = (struct nbd_export){.volume = &blank, .size = NBD_BLANK_BYTES};
	return 0;
}

static bool may_open_cb(void *ctx, const void *volume, int32_t pid, uint32_t uid)
{
	return volume == &blank || engine_guest_callbacks.may_open(ctx, volume, pid, uid);
}

static void submit_cb(void *ctx, struct nbd_request *r)
{
	if (r->volume != &blank) {
		preview_callbacks().submit(ctx, r);
		return;
	}
	if (r->req.kind == VOLUME_READ)
		memset(r->req.data, 0, r->req.length);
	nbd_request_done(r, 0);
}

static void gone_cb(void *ctx, void *volume, uint64_t client)
{
	if (volume != &blank)
		engine_guest_callbacks.gone(ctx, volume, client);
}

static void extents_cb(void *ctx, struct nbd_request *r)
{
	if (r->volume != &blank)
		engine_guest_callbacks.extents(ctx, r);
	else
		nbd_extents_done(r, 0, &(struct nbd_extent){.length = r->req.length, .is_hole = true}, 1);
}

static bool may_answer_cb(void *ctx, void *volume)
{
	return volume == &blank || engine_guest_callbacks.may_answer(ctx, volume);
}

static const void *pool_cb(void *ctx, const void *volume)
{
	return volume == &blank ? volume : engine_guest_callbacks.pool_of(ctx, volume);
}

struct nbd_callbacks blank_callbacks(void)
{
	return (struct nbd_callbacks){.open = open_cb,
				      .list = engine_guest_callbacks.list,
				      .may_open = may_open_cb,
				      .submit = submit_cb,
				      .gone = gone_cb,
				      .extents = extents_cb,
				      .may_answer = may_answer_cb,
				      .pool_of = pool_cb};
}
