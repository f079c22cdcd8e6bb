/* SPDX-License-Identifier: Apache-2.0
 * The volumes of this node, between the applied state and the engine: rows go down; reports, changes and states come
 * up. Everything is [loop]. */
#ifndef KEDGE_HOST_VOLUMES_H
#define KEDGE_HOST_VOLUMES_H

#include "agent/host/spawn.h"
#include "net/net.h"
#include "agent/node/node.h"
#include "proto/call.h"
#include "proto/proto.h"

struct uv_loop_s;
struct engine_link;
struct volumes;

struct volumes_config {
	struct uv_loop_s *loop;
	const char *dir; /* the node's folder; this and the texts below must stay */
	node_id_t self;
	const char *listen;
	const char *ca_cert, *cert, *key;           /* paths of PEM files */
	const char *options[SPAWN_OPTIONS_MAX + 1]; /* of an engine that is started; NULL behind the last */
	int memfd;                                  /* of the guard's page, for the engine (L23) */
	uint32_t overcommit;                        /* percent of the disk that volumes may be promised */
	uint64_t history;                           /* for the engine: struct engine_hello */
	struct store *store;
	struct node *node;
	struct net *net;
	/* Refuses a node that the store still has (M18, M20). Called with @ctx; may be NULL. */
	bool (*excludes)(void *ctx, uint32_t number);
	void *ctx;
	struct caller caller;
};

/* Find the engine of this node, or start one. */
[[nodiscard]] int volumes_open(const struct volumes_config *config, struct volumes **ret, struct err *e);

/* Once per turn, after node_step(): what the store says is told, links with those who share a volume are kept. */
void volumes_step(struct volumes *v);

/* L31: is @row a claim that a QEMU of @vm is created without on this node? The next three ignore those. */
bool volumes_leave_out(const struct volumes *v, const struct store_vm *vm, const struct store_volume *row);

/* Would all disks of @vm be served to a QEMU that connects now? */
bool volumes_serve(const struct volumes *v, const struct store_vm *vm);

/* V38: would the incoming QEMU of @vm be able to connect to all its disks? */
bool volumes_stand_by(const struct volumes *v, const struct store_vm *vm);

/* V35: does the store know the present opening of each disk here? Until then an older copy would count. */
bool volumes_seals_are_stored(const struct volumes *v, const struct store_vm *vm);
bool volumes_seal_is_stored(const struct volumes *v, const struct store_volume *row);

/* Would @row be served to a client that connects now? */
bool volumes_serve_one(const struct volumes *v, const struct store_volume *row);

/* Since when requests to @row wait without progress; 0: they do not. */
usec_t volumes_stalled_at(const struct volumes *v, const struct store_volume *row);
/* [loop] R6: its guest needs data that the backup target does not supply. */
bool volumes_await_target(const struct volumes *v, const struct store_volume *row);

/* Bytes of @row that are served to a client that connects now; they follow the row's, a moment later. */
uint64_t volumes_size(const struct volumes *v, const struct store_volume *row);

/* Bytes that the replicas in the default pool may still take, as far as they are not overcommitted. */
uint64_t volumes_reserved(const struct volumes *v);

/* What this node can tell of itself. */
void volumes_info(struct volumes *v, struct peer_node_info *ret);

/* Valid until volumes_close(). */
struct engine_link *volumes_engine(const struct volumes *v);

/* The engine's path for NBD, in the node's folder @dir. */
void volumes_socket(const char *dir, char ret[PATH_BYTES_MAX]);

/* Let the node that leads @row compare all replicas. It may be lost: whoever asked sees by the volume's status. */
void volumes_verify(struct volumes *v, const struct store_volume *row, bool primary_wins, bool zero_lost);

/* A frame of another node that asks for that; true when it was one. */
bool volumes_frame(struct volumes *v, const uint8_t *p, size_t n);

/* From the listener: a socket of a peer that asks for kedge-bulk/1, with what was read from it. Takes @fd. */
void volumes_accept(struct volumes *v, int fd, const uint8_t *first, size_t n);

/* The engine goes on; nothing is told any more. */
void volumes_close(struct volumes *v);
/* Once no request of this node is under way. NULL is allowed; returns NULL. */
struct volumes *volumes_free(struct volumes *v);

struct volumes_health {
	struct new_errors {
		char pool[NAME_BYTES_MAX]; /* "": the default one */
		uint64_t count;            /* since the last call; 0: this row is unused */
	} errors[1 + POOLS_MAX];
	uint64_t fastest_sync; /* in the default pool, since the last call; see struct engine_status */
	uint64_t unchecked;    /* bytes without checksums */
};

/* What follows from the errors of each pool. The first row is the default pool. */
struct volumes_verdict {
	struct pool_verdict {
		char pool[NAME_BYTES_MAX];
		uint64_t identity; /* of the disk that it applies to, as in struct engine_pool */
		uint32_t errors;   /* likewise */
		bool is_failing;
	} pools[1 + POOLS_MAX];
};

/* [loop] Returns what the engine has seen of its disks. */
struct volumes_health volumes_take_health(struct volumes *v);
/* [loop] Sets the verdict that the node's reports to the leader carry. */
void volumes_set_verdict(struct volumes *v, const struct volumes_verdict *verdict);

/* [any loop, with its own store] The key of the encrypted volume @id. False: the cluster has no data key. */
bool volumes_derive_key(struct store *store, const char *id, uint8_t ret[ENGINE_KEY_BYTES]);

#endif
