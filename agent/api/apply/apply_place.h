/* SPDX-License-Identifier: Apache-2.0
 * Chooses the nodes for a volume's replicas while a request is planned. Everything is [loop]. */
#ifndef KEDGE_API_APPLY_PLACE_H
#define KEDGE_API_APPLY_PLACE_H

#include "agent/api/apply/apply_volume.h"

#define FULL " (provisioned space counts as used; see overcommit in kedge.conf)"

/* A volume as a document specifies it. */
struct wanted {
	char name[NAME_BYTES_MAX];
	uint64_t size;
	uint32_t replicas;
	bool has_replicas; /* specified, not the default */
	bool has_nodes;    /* `nodes` is specified: some or all of the nodes, followed by 0 */
	uint32_t nodes[REPLICAS_MAX];
	char image[NAME_BYTES_MAX]; /* "": none */
	bool encrypted, has_encrypted;
	char pool[NAME_BYTES_MAX]; /* "": the default one. If it is not specified, the one that the volume has */
	bool is_pool_optional;     /* it is that of a backup's original */
	const struct msgpack_object *doc;
};

/* Returns PROTO_E_INVALID. @field is relative to the volume or the disk. */
int wanted_refuse(struct err *e, const char *where, const char *name, const char *field, const char *what);
/* apply_wanted.c. @ret has its name already. */
int wanted_read(struct api *api, const struct msgpack_object *doc, const char *where, struct wanted *ret,
		struct err *e);

/* Choose nodes for a new volume, preferring those in @beside, and account for them in @places. */
[[nodiscard]] int place_replicas(struct api *api, const struct wanted *w, const char *where, const uint32_t *beside,
				 struct apply_places *places, uint32_t ret[REPLICAS_MAX], struct err *e);
/* Check that each node named in @w has a replica of @old or can accept one. */
[[nodiscard]] int place_check_named(struct api *api, const struct wanted *w, const char *where,
				    const struct store_volume *old, struct apply_places *places, struct err *e);
/* Check that each node with a replica of @old has room for @more bytes in the pool of @w. */
[[nodiscard]] int place_check_room(struct api *api, const struct wanted *w, const struct store_volume *old,
				   uint64_t more, const char *where, struct apply_places *places, struct err *e);
/* Check that each replica of @old that stays can move to the pool of @w. */
[[nodiscard]] int place_check_move(struct api *api, const struct wanted *w, const char *where,
				   const struct store_volume *old, struct apply_places *places, struct err *e);
/* Do enough nodes have room for the new volume @w, and the other pools of its VM? */
bool place_is_possible(struct api *api, const struct apply_places *places, const struct wanted *w);
/* The nodes that cannot store replicas in @pool. */
node_set_t place_lacking(struct api *api, const char *pool);
/* Check that some node has all pools of @vm, which gets a new disk. */
[[nodiscard]] int place_check_pools(struct api *api, const char *vm, const char *where, struct apply_places *places,
				    struct err *e);
/* Append @node to a list of nodes, unless that has it or is full. */
void place_add_beside(uint32_t ret[REPLICAS_MAX], node_id_t node);
uint32_t place_count_named(const uint32_t nodes[REPLICAS_MAX]);

/* [loop] Is it too early to refuse a change for lack of nodes? After a start or an election, a healthy node is
 * unavailable until it has a lease and has reported its volume engine. @deadline is the caller's state, at first 0. */
bool place_awaits_node(struct api *api, usec_t *deadline);
/* Let a request that placed volumes with its own @places be planned again shortly, as an apply is while nodes start. */
void place_repeat_if_awaiting(const struct apply_places *places, struct change *c);

#endif
