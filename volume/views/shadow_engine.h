/* SPDX-License-Identifier: Apache-2.0
 * Shadows in the engine (docs/internals/snapshots.md, V50 to V54). Everything is [loop] unless it is marked otherwise.
 *
 * A *spec* names a shadow on several nodes: its file name, a space, and places as in proto/engine.h. */
#ifndef KEDGE_VOLUME_SHADOW_ENGINE_H
#define KEDGE_VOLUME_SHADOW_ENGINE_H

#include "volume/engine/engine_internal.h"
#include "volume/views/shadow.h"

/* shadow_name.c */
/* Of a new shadow of @v, which is about to be marked. */
void shadow_name_new(const struct vol *v, char ret[DIGEST_BYTES_MAX]);
/* V53: the blocks of @v whose stamps are below the result are as in the shadow; 0: nothing is known. */
uint64_t shadow_name_since(const struct vol *v, const char *spec);
/* By the store, or by what the primary has not reported yet. */
bool shadow_volume_is_damaged(const struct vol *v);
/* Whether the shadow's bytes mean the same in @v: both are plain, or have one key. */
bool shadow_name_fits(const struct vol *v, const char *spec);
/* The nodes that @spec names; @all stands for node 0. */
uint64_t shadow_spec_nodes(const char *spec, uint64_t all);
bool shadow_spec_is_image(const char *spec);
/* [worker] Open this node's directory. Returns the descriptor or a negative errno. */
int shadow_spec_directory(const struct engine *g, const char *spec, bool creates, char ret_file[VOLUME_SPEC_BYTES]);
/* [worker] */
[[nodiscard]] int shadow_spec_open(const struct engine *g, const char *spec, struct shadow *ret);

/* shadow_order.c: at the primary. Each order takes @fd, and writes one line to it when it has ended. */
/* At a mark, before volume_core_mark(). */
void order_at_mark(struct vol *v, const char *places, int fd);
/* "shadow" or "restore" at run/volctl.sock. False: @line is neither. @fd stays the caller's. */
bool order_request(struct engine *g, const char *line, int fd);
/* The outcome of a SHADOW or PROBE here, for the primary @node. -EINPROGRESS: it is still running. */
void order_answer(struct vol *v, node_id_t node, uint64_t seq, int rc);
/* False: @f is for the core. Its data stays the caller's. */
bool shadows_frame(struct vol *v, node_id_t node, const struct volume_frame *f);
void shadows_turn(struct vol *v, usec_t now);

/* shadow_take.c: on each replica */
void take_begin(struct vol *v, node_id_t primary, const struct volume_frame *f);
/* V51. True: @io waits, and goes to vol_io_admit() later. */
bool take_holds(struct vol *v, struct volume_io *io);
void take_turn(struct vol *v, usec_t now);

/* shadow_clone.c: on each replica */
void clone_probe(struct vol *v, node_id_t primary, const struct volume_frame *f);

/* shadow_restore.c: at the primary. @spec must stay valid until @done, which is never called from inside. */
void restore_begin(struct vol *v, char *spec, bool is_only_replica, void (*done)(struct vol *v, int rc));
void restore_cancel(struct vol *v);
/* The open shadow, if @io is a part of this node's restore. */
const struct shadow *restore_source(const struct vol *v, const struct volume_io *io);
/* False: the request that the core gives back is not a restore's. */
bool restore_takes_reply(struct volume_request *r, int rc);

/* shadow_space.c: V54 */
void space_opened(struct vol *v);
/* Any block of @v may be shared from now on. */
void space_share_all(struct vol *v);
/* Whether all volumes could still be overwritten if @v shared everything. */
bool space_allows_shadow(const struct vol *v, uint32_t extents, bool is_optional);
void space_turn(struct vol *v, usec_t now);

#endif
