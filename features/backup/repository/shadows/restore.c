/* SPDX-License-Identifier: Apache-2.0
 * Restores a shadow by copying its data. This is the fallback if not all replicas of the volume can reflink the
 * shadow. */
#include "features/backup/repository/device.h"
#include "features/backup/repository/shadows/shadows.h"

#include <stdlib.h>
#include <string.h>

/* The state of a restore. @wanted is the shadow's data for the current piece, and @held is the destination's data. */
struct restore_state {
	struct shadow_reader reader;
	struct device *to;
	uint8_t wanted[SHADOW_PIECE_BYTES], held[SHADOW_PIECE_BYTES];
};

enum need { NEEDS_NOTHING, NEEDS_ZEROES, NEEDS_DATA };

/* Returns true if the destination's allocation map shows data in the range. */
static bool holds_data(const struct restore_state *c, uint64_t offset, uint64_t length)
{
	uint32_t chunk = c->reader.disk->chunk_bytes;

	return c->to->kinds.len > 0 &&
	       memchr(c->to->kinds.data + offset / chunk, CHUNK_DATA, (length + chunk - 1) / chunk);
}

/* Returns what must be written to the block at offset @at of the current piece, whose length is @end. */
static enum need need_at(const struct restore_state *c, size_t at, size_t end)
{
	size_t n = end - at < VOLUME_BLOCK_BYTES ? end - at : VOLUME_BLOCK_BYTES;

	if (memcmp(c->wanted + at, c->held + at, n) == 0)
		return NEEDS_NOTHING;
	return memcmp(c->wanted + at, zeroes(), n) == 0 ? NEEDS_ZEROES : NEEDS_DATA;
}

/* Writes the blocks of c->wanted that differ from the destination at @offset. If the destination is unreadable there,
 * overwrites the whole piece. */
static int write_piece(struct restore_state *c, uint64_t offset, size_t length, struct err *e)
{
	int rc = 0;

	if (holds_data(c, offset, length))
		rc = device_read_at(c->to, offset, c->held, length, e);
	else
		memset(c->held, 0, length);
	if (rc == DEVICE_UNREADABLE)
		return device_write(c->to, offset, c->wanted, length, e);
	for (size_t at = 0, end; rc == 0 && at < length; at = end) {
		enum need need = need_at(c, at, length);

		end = at + VOLUME_BLOCK_BYTES;
		while (end < length && need_at(c, end, length) == need)
			end += VOLUME_BLOCK_BYTES;
		if (need != NEEDS_NOTHING)
			rc = device_write(c->to, offset + at, need == NEEDS_DATA ? c->wanted + at : NULL,
					  (end < length ? end : length) - at, e);
	}
	return rc;
}

int shadow_restore(const struct disk *d, struct device *to, bool writes, struct err *e)
{
	struct restore_state *c = xcalloc(1, sizeof *c);
	int rc = shadow_reader_open(&c->reader, d, e);

	c->to = to;
	if (rc == 0 && writes && to->input->holds != REPOSITORY_HOLDS_ZEROES)
		rc = device_map(to, d, e);
	for (uint64_t offset = 0; rc == 0 && offset < d->bytes; offset += SHADOW_PIECE_BYTES) {
		size_t length = d->bytes - offset < SHADOW_PIECE_BYTES ? d->bytes - offset : SHADOW_PIECE_BYTES;

		progress.done += length;
		if (!shadow_reader_has_data(&c->reader, offset) && !holds_data(c, offset, length))
			continue;
		rc = shadow_reader_read(&c->reader, offset, length, c->wanted, e);
		if (rc == 0 && writes)
			rc = write_piece(c, offset, length, e);
	}
	shadow_reader_close(&c->reader);
	free(c);
	return rc;
}
