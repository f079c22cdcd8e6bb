/* SPDX-License-Identifier: Apache-2.0
 * Storage pools: the file systems of a node that hold replicas (docs/internals/pools.md).
 *
 * In rows and messages the default pool has the name "". Users, and commands of the log, call it POOL_DEFAULT. */
#ifndef KEDGE_PROTO_POOL_H
#define KEDGE_PROTO_POOL_H

#include "proto/message.h"

#include <string.h>

#define POOLS_MAX      8 /* of a node, besides the default one */
#define POOL_DEFAULT   "default"
#define POOL_DIRECTORY "pools"      /* in the data directory; it has a mount point for each pool */
#define POOL_MARKER    "kedge-pool" /* at the root of a pool: its name and a line feed */

enum pool_state : uint32_t {
	POOL_CHECKING, /* its first probe has not ended */
	POOL_OK,
	POOL_FAILING,      /* it has had many errors */
	POOL_UNRESPONSIVE, /* a probe has not returned */
	POOL_UNMOUNTED,    /* or its marker is missing */
	POOL_DEAD,         /* unreadable or read-only */
};

/* A named pool, as its engine sees it. kedged adds @errors and POOL_FAILING before it passes this on. */
struct engine_pool {
	char name[NAME_BYTES_MAX];
	enum pool_state state;
	uint64_t total, free;        /* bytes */
	uint64_t room;               /* bytes that volumes may take up in all */
	uint32_t errors;             /* bad blocks and failed writes, if one is recent or the pool is failing */
	uint32_t n_unused;           /* directories of replicas that no volume uses */
	char unused[NAME_BYTES_MAX]; /* the first of them */
	uint64_t identity;           /* of the disk that was mounted last; 0: none */
};

/* All named pools of a node. Never sent by an engine that has had neither those nor unused files. kedged
 * answers with an empty one if its state is current, and it has sent all rows. Each engine gets one such answer
 * unasked. */
struct engine_pools {
	struct message_bin pools; /* struct engine_pool, one after the other, and then struct unused_files */
	uint64_t owner;           /* in the answer: replica_label_owner() for this node, or 0 */
};

extern const struct message_type engine_pool_type, engine_pools_type;

static inline const char *pool_shown(const char *pool)
{
	return pool[0] ? pool : POOL_DEFAULT;
}

static inline const char *pool_stored(const char *shown)
{
	return strcmp(shown, POOL_DEFAULT) == 0 ? "" : shown;
}

/* Can its files be used? */
static inline bool pool_is_usable(uint32_t state)
{
	return state == POOL_OK || state == POOL_FAILING;
}

static inline const char *pool_state_name(uint32_t state)
{
	static const char *const names[] = {"checking", "ok", "failing", "unresponsive", "unmounted", "dead"};

	return state < ARRAY_LEN(names) ? names[state] : "unknown";
}

#endif
