/* SPDX-License-Identifier: Apache-2.0
 * The map of a volume that is used while it is restored, and the export through which it is filled
 * (docs/internals/instant-restore.md). Everything is [any].
 *
 * The export has the volume's ID as its name, and is served by the primary on FETCH_SOCKET:
 *
 *   range     READ                              WRITE                                  TRIM
 *   data      -                                 fills the blocks that are absent       these blocks are damaged
 *   map       a bit for each absent block       only while FETCH_PREPARING             -
 *   wanted    numbers of blocks plus 1, then 0  -                                      -
 *
 * WRITE_ZEROES with NO_HOLE says that blocks of data are zeroes in the point. The new volume needs no write for that.
 *
 * A write of data begins with a block. It ends with one, or where the point's disk ends. */
#ifndef KEDGE_PROTO_FETCH_H
#define KEDGE_PROTO_FETCH_H

#include <stdbool.h>
#include <stdint.h>

#define FETCH_SOCKET         "run/fetch.sock"
#define FETCH_BLOCK_BYTES    (64ULL << 10)
#define FETCH_WANTED_MAX     512        /* one sector of uint64_t, in the node's byte order */
#define FETCH_NOTHING_ABSENT UINT64_MAX /* as the first of them */

/* The numbers are stored. */
enum fetch_stage {
	FETCH_NEVER,
	FETCH_PREPARING, /* the map is being written, and nobody may use the volume */
	FETCH_RUNNING,
	FETCH_ABANDONED, /* an administrator has given up what is absent */
	FETCH_COMPLETE,  /* the map is all zeroes, and is never read again */
};

static inline bool fetch_is_unfinished(uint32_t state)
{
	return state != FETCH_NEVER && state != FETCH_COMPLETE;
}

static inline uint64_t fetch_round_up(uint64_t n, uint64_t unit)
{
	return (n + unit - 1) / unit * unit;
}

/* @size is that of the volume when its restore began. The map has extents of its own. */
static inline uint64_t fetch_map_offset(uint64_t size)
{
	return fetch_round_up(size, 16U << 20);
}

static inline uint64_t fetch_map_bytes(uint64_t size)
{
	return fetch_round_up(fetch_map_offset(size) / FETCH_BLOCK_BYTES / 8, 1U << 20);
}

/* The size of the replicas, and the offset of the wanted blocks in the export. */
static inline uint64_t fetch_map_end(uint64_t size)
{
	return fetch_map_offset(size) + fetch_map_bytes(size);
}

static inline bool fetch_bit(const uint8_t *map, uint64_t block)
{
	return map[block / 8] >> block % 8 & 1;
}

static inline void fetch_set_bit(uint8_t *map, uint64_t block, bool value)
{
	map[block / 8] = (uint8_t)((map[block / 8] & ~(1U << block % 8)) | (unsigned)value << block % 8);
}

#endif
