/* SPDX-License-Identifier: Apache-2.0
 * The map that the state's table `specs` has of a resource: the fields that decide nothing in the cluster (struct
 * field: in_specs). What a newer release wrote and this one does not know stays in it. */
#ifndef KEDGE_RESOURCE_NOTE_H
#define KEDGE_RESOURCE_NOTE_H

#include "proto/resource/kind.h"

/* [any] Append the map that is due when @doc is applied over @old, which may be NULL; nothing where nothing is left. A
 * field that @doc does not name stays, and nil empties it. Equal values give equal bytes. -EINVAL, and @m says why. */
[[nodiscard]] int note_make(const struct kind *k, const struct msgpack_object *old, const struct msgpack_object *doc,
			    struct buf *ret, struct mistake *m);

/* [any] Set the members of @spec for which @note stands; NULL: an empty one. What only a newer release can read has its
 * default. */
void note_read(const struct kind *k, const struct msgpack_object *note, void *spec);

/* [any] Into a map that has begun, pack the fields of @spec that were said, as note_make() reads them; with @all also
 * the others, as nil, but for those that stay. */
void note_say(const struct kind *k, const void *spec, bool all, struct pack *p);

/* [any] Into a map that has begun, pack nil for each field that @doc lacks, so that no old value stays. */
void note_reset_missing(const struct kind *k, const struct msgpack_object *doc, struct pack *p);

/* [any] Into a map that has begun, pack every field that may stand in @note, but for those that are live: nil, or an
 * empty list or map, for what does not. */
void note_show(const struct kind *k, const struct msgpack_object *note, struct pack *p);

#endif
