/* SPDX-License-Identifier: Apache-2.0
 * A bitmap of written sectors, allocated by extents. */
#include "volume/replica/sectors.h"

#include <stdlib.h>

static_assert(SECTORS_PER_BLOCK == 16, "a block's bits fit into uint16_t");

struct sectors {
	uint64_t mark;
	uint64_t blocks; /* that were complete at the mark; the volume may grow */
	bool has_old_stamps;
	uint16_t *extents[];
};

static size_t count_extents(uint64_t blocks)
{
	return (size_t)((blocks + VOLUME_EXTENT_BLOCKS - 1) / VOLUME_EXTENT_BLOCKS);
}

struct sectors *sectors_new(uint64_t mark, uint64_t volume_bytes, bool has_old_stamps)
{
	uint64_t blocks = volume_bytes / VOLUME_BLOCK_BYTES;
	struct sectors *s = xcalloc(1, sizeof *s + count_extents(blocks) * sizeof(uint16_t *));

	s->mark = mark;
	s->blocks = blocks;
	s->has_old_stamps = has_old_stamps;
	return s;
}

struct sectors *sectors_free(struct sectors *s)
{
	for (size_t i = 0; s && i < count_extents(s->blocks); i++)
		free(s->extents[i]);
	free(s);
	return NULL;
}

void sectors_add(struct sectors *s, uint64_t offset, uint64_t length)
{
	uint64_t at = offset / VOLUME_SECTOR_BYTES;
	uint64_t end = (offset + length + VOLUME_SECTOR_BYTES - 1) / VOLUME_SECTOR_BYTES;

	while (s && at < end && at / SECTORS_PER_BLOCK < s->blocks) {
		uint64_t block = at / SECTORS_PER_BLOCK, first = at % SECTORS_PER_BLOCK;
		uint64_t n = end - at < SECTORS_PER_BLOCK - first ? end - at : SECTORS_PER_BLOCK - first;
		uint16_t **extent = &s->extents[block / VOLUME_EXTENT_BLOCKS];

		if (!*extent)
			*extent = xcalloc(VOLUME_EXTENT_BLOCKS, sizeof **extent);
		(*extent)[block % VOLUME_EXTENT_BLOCKS] |= (uint16_t)(((1U << n) - 1) << first);
		at += n;
	}
}

struct sectors *sectors_since(struct sectors *s, uint64_t mark)
{
	return s && s->mark == mark ? s : sectors_free(s);
}

/* A block that has a new stamp without a write was repaired by a scrub (B7). */
uint16_t sectors_of(const struct sectors *s, uint64_t block)
{
	const uint16_t *extent;
	uint16_t written;

	if (!s || block >= s->blocks)
		return SECTORS_ALL;
	extent = s->extents[block / VOLUME_EXTENT_BLOCKS];
	written = extent ? extent[block % VOLUME_EXTENT_BLOCKS] : 0;
	return written || s->has_old_stamps ? written : SECTORS_ALL;
}
