/* SPDX-License-Identifier: Apache-2.0
 * The part of apply that is about the pool of a volume. Everything is [loop]. */
#ifndef KEDGE_API_APPLY_POOL_H
#define KEDGE_API_APPLY_POOL_H

#include "agent/api/apply/apply_place.h"

/* Set the pool of @w from its document, its existing volume, or the backup that it is restored from. */
[[nodiscard]] int pool_read(struct api *api, const struct apply_places *places, const char *where, struct wanted *w,
			    struct err *e);

/* A backup must be restorable where the pool of its original is missing or full, so @w then gets the default pool. Call
 * it again when @places has changed. */
void pool_settle(struct api *api, const struct apply_places *places, struct wanted *w);

/* After the body that creates the volume. */
void pool_create(const struct wanted *w, struct change *c);

/* Begin a move, if @w has another pool than @old. */
[[nodiscard]] int pool_change(struct api *api, const struct wanted *w, const char *where,
			      const struct store_volume *old, struct apply_places *places, struct change *c,
			      struct err *e);

#endif
