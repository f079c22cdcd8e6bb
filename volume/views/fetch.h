/* SPDX-License-Identifier: Apache-2.0
 * A volume that is used while it is restored (docs/internals/instant-restore.md). Everything is [loop]. */
#ifndef KEDGE_VOLUME_FETCH_H
#define KEDGE_VOLUME_FETCH_H

#include "volume/engine/engine_internal.h"

/* What a primary knows during one term. */
struct fetch {
	struct vol *v;
	enum { MAP_UNREAD, MAP_READING, MAP_IDLE, MAP_FLUSHING, MAP_WRITING, MAP_ERASING, MAP_SYNCING, MAP_EMPTY } step;
	unsigned references; /* the volume, and each request of its own */
	unsigned awaited;    /* requests of this step */
	uint64_t map_offset, map_bytes;
	/* A bit for each block. Each of the first three is a subset of the next. */
	uint8_t *absent;  /* it has no data yet, and reads wait */
	uint8_t *saving;  /* @absent when the last flush began */
	uint8_t *stored;  /* the map on the replicas; writes wait */
	uint8_t *filling; /* its data is being written */
	uint8_t *damaged; /* the target cannot supply it */
	uint64_t n_absent, n_damaged;
	bool is_unsaved; /* @absent differs from @saving */
	usec_t save_at;
	struct held_request *held;
	struct held_request *missed; /* R6: the blocks for which a guest was paused, without their requests */
	uint64_t rate, filled;       /* bytes per second, and bytes since @rate_at */
	usec_t rate_at, filled_at;
};

/* fetch.c */
bool fetch_holds(struct vol *v, struct volume_request *r); /* true: guest_begin() or guest_refuse() follows */
void fetch_drop_client(struct vol *v, uint64_t client);
bool fetch_takes_reply(struct volume_request *r, int rc);
void fetch_step_down(struct vol *v); /* an effect of the core may call it */
void fetch_turn(struct vol *v, usec_t now);
bool fetch_is_stalled(const struct vol *v, usec_t now); /* a client has been waiting for the target */
struct engine_fetch fetch_status(const struct vol *v, usec_t now);

/* For fetch_export.c. These answer @r, and need an open volume with v->fetch. */
void fetch_fill(struct fetch *f, struct nbd_request *r);
void fetch_prepare(struct fetch *f, struct nbd_request *r);
void fetch_note_zeroes(struct fetch *f, uint64_t offset, uint64_t length);
void fetch_note_damage(struct fetch *f, uint64_t offset, uint64_t length);
void fetch_list_wanted(const struct fetch *f, uint64_t ret[FETCH_WANTED_MAX]);

/* fetch_export.c: starts the server when the first volume needs it. */
void fetch_listen(struct engine *g);

#endif
