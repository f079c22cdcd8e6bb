/* SPDX-License-Identifier: Apache-2.0
 * Sends shadows to the copies that lack them.
 *
 * A shadow is sent in pieces of 1 MiB to a file in PARTIAL_SHADOWS. The destination reflinks whatever equals its
 * "bases": the volume's previous shadow, and the fallback base from an older copy (B25). If the source has the previous
 * shadow too, it finds the unchanged pieces by their disk addresses, and no node reads them. Other pieces are compared
 * block by block, by their hashes. Blocks of zeroes are skipped. The destination saves its progress regularly, so an
 * interrupted transfer resumes. */
#include "features/backup/repository/shadows/shadows.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SAVE_EVERY   64 /* the destination saves its progress after this many pieces, or runs of unchanged pieces */
#define PIECE_BLOCKS (SHADOW_PIECE_BYTES / VOLUME_BLOCK_BYTES)

enum block_kind { BLOCK_ZEROES, BLOCK_SHARED, BLOCK_DATA };

struct transfer {
	struct copy *to;
	const struct disk *disk;
	struct shadow_reader source, previous;
	uint32_t extents;
	unsigned unsaved;  /* counts towards SAVE_EVERY */
	bool accepts_loss; /* continue even if a sector is lost in all available copies */

	struct id bases[2]; /* those that the destination has: first the previous shadow, then the fallback base */
	size_t n_bases;
	bool may_inherit;       /* the destination has not refused COPY_SHADOW_INHERIT */
	struct copy *reference; /* a copy that can compare the shadow with the previous one; NULL: none */

	uint8_t piece[SHADOW_PIECE_BYTES];
	bool is_intact;           /* no sector of @piece is lost, so @sums are those of its data */
	const struct id *closest; /* the base that has the blocks @is_in_base */
	bool is_in_base[PIECE_BLOCKS];
	uint32_t sums[SHADOW_PIECE_BYTES / VOLUME_SECTOR_BYTES];
};

/* Returns the request @verb for the destination's unfinished file of the current shadow. */
static struct copy_call partial_call(const struct transfer *t, enum copy_verb verb, uint64_t offset, uint64_t length)
{
	struct copy_call call = {.verb = verb, .offset = offset, .length = length};

	text_fit(call.name, sizeof call.name, target_name(PARTIAL_SHADOWS, &t->disk->shadow).text);
	return call;
}

static int send_call(const struct transfer *t, struct copy_call call, const void *p, size_t n, struct err *e)
{
	return copy_call(t->to, &call, &(struct buf){.data = (uint8_t *)p, .len = n}, NULL, e);
}

/* Reads one sector and its checksum. A sector that is lost in all copies becomes zeroes with a checksum that does not
 * match, so that it stays unreadable. If possible, that is the original checksum, which keeps the digest valid. */
static int load_sector(struct transfer *t, uint64_t offset, uint8_t *ret, uint32_t *ret_sum, struct err *e)
{
	int rc = shadow_fetch(&t->source, offset, VOLUME_SECTOR_BYTES, ret, e);

	CHECK(t->accepts_loss); /* B14: a sector is given up only if the request accepts the loss */
	*ret_sum = rc == 0 ? shadow_stored_sum(ret) : htole32(1);
	if (rc != -EBADMSG)
		return rc;
	memset(ret, 0, VOLUME_SECTOR_BYTES);
	if (!t->disk->has_digest || !t->source.matching)
		return 0;
	return shadow_fetch_sums(t->disk, t->source.matching, offset, VOLUME_SECTOR_BYTES, ret_sum, e);
}

/* Reads the piece at @offset into t->piece, and computes its checksums in t->sums. */
static int load_piece(struct transfer *t, uint64_t offset, struct err *e)
{
	int rc = shadow_fetch(&t->source, offset, sizeof t->piece, t->piece, e);
	bool is_damaged = rc == -EBADMSG && t->accepts_loss;

	t->is_intact = rc == 0;
	if (is_damaged)
		rc = 0;
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(t->sums); i++) {
		uint8_t *sector = t->piece + i * VOLUME_SECTOR_BYTES;

		if (is_damaged)
			rc = load_sector(t, offset + i * VOLUME_SECTOR_BYTES, sector, &t->sums[i], e);
		else
			t->sums[i] = shadow_stored_sum(sector);
	}
	return rc;
}

/* Returns how to transfer the block at offset @at of the current piece. */
static enum block_kind kind_at(const struct transfer *t, size_t at)
{
	if (memcmp(t->piece + at, zeroes(), VOLUME_BLOCK_BYTES) == 0)
		return BLOCK_ZEROES;
	return t->is_in_base[at / VOLUME_BLOCK_BYTES] ? BLOCK_SHARED : BLOCK_DATA;
}

/* Sends the request @verb for a range of the destination's file @base, and stores the response in @ret, which may be
 * NULL. */
static int call_base(const struct transfer *t, const struct id *base, enum copy_verb verb, uint64_t offset,
		     uint64_t length, struct buf *ret)
{
	struct copy_call call = {.verb = verb, .offset = offset, .length = length};

	text_fit(call.name, sizeof call.name, shadow_base_name(base).text);
	return copy_call(t->to, &call, NULL, ret, &(struct err){0});
}

/* Sets t->closest to the base that has the most blocks of the loaded piece at @offset, and fills t->is_in_base. Returns
 * true if that base has all blocks. */
static bool compare_blocks(struct transfer *t, uint64_t offset)
{
	struct buf own = {0}, other = {0};
	size_t most = 0;

	memset(t->is_in_base, 0, sizeof t->is_in_base);
	if (t->n_bases > 0)
		shadow_hash_blocks(t->piece, sizeof t->piece, &own);
	for (const struct id *base = t->bases; base < t->bases + t->n_bases && most < PIECE_BLOCKS; base++) {
		bool is_equal[PIECE_BLOCKS] = {0};
		size_t n = 0;

		other.len = 0;
		if (call_base(t, base, COPY_SHADOW_HASH, offset, SHADOW_PIECE_BYTES, &other) < 0)
			continue;
		for (size_t i = 0; other.len == own.len && i < PIECE_BLOCKS; i++) {
			is_equal[i] = id_equal(ITEMS(struct id, &own) + i, ITEMS(struct id, &other) + i);
			n += is_equal[i];
		}
		if (n > most) {
			most = n;
			t->closest = base;
			memcpy(t->is_in_base, is_equal, sizeof is_equal);
		}
	}
	buf_free(&own);
	buf_free(&other);
	return most == PIECE_BLOCKS;
}

/* Has the destination take a range and its checksums from @base. Returns false if it cannot. */
static bool inherit(struct transfer *t, const struct id *base, uint64_t offset, uint64_t length)
{
	t->may_inherit = t->may_inherit && send_call(t, partial_call(t, COPY_SHADOW_INHERIT, offset, length), base,
						     sizeof *base, &(struct err){0}) == 0;
	return t->may_inherit;
}

/* Transfers the piece at @offset and its checksums. Consecutive blocks of the same kind take one request. */
static int send_piece(struct transfer *t, uint64_t offset, struct err *e)
{
	int rc = load_piece(t, offset, e);

	if (rc < 0 || (compare_blocks(t, offset) && t->is_intact && inherit(t, t->closest, offset, sizeof t->piece)))
		return rc;
	for (size_t at = 0, n; rc == 0 && at < sizeof t->piece; at += n) {
		enum block_kind kind = kind_at(t, at);

		n = VOLUME_BLOCK_BYTES;
		while (at + n < sizeof t->piece && kind_at(t, at + n) == kind)
			n += VOLUME_BLOCK_BYTES;
		if (kind == BLOCK_SHARED)
			rc = send_call(t, partial_call(t, COPY_SHADOW_SHARE, offset + at, n), t->closest,
				       sizeof *t->closest, e);
		else if (kind == BLOCK_DATA)
			rc = send_call(t, partial_call(t, COPY_SHADOW_WRITE, offset + at, n), t->piece + at, n, e);
	}
	if (rc < 0)
		return rc;
	return send_call(t, partial_call(t, COPY_SHADOW_WRITE, shadow_sum_offset(t->extents, offset), 0), t->sums,
			 sizeof t->sums, e);
}

/* Sets @ret[i] if piece i of the extent at @offset is as in the previous shadow, without reading its data. */
static void find_unchanged(struct transfer *t, uint64_t offset, uint8_t ret[SHADOW_EXTENT_PIECES])
{
	const struct copy_call call = shadow_call(COPY_SHADOW_COMPARE, t->disk, offset, 0);
	const struct buf base = {.data = t->bases[0].bytes, .len = sizeof(struct id)};
	struct buf response = {0};

	if (t->reference && t->may_inherit && copy_call(t->reference, &call, &base, &response, &(struct err){0}) == 0 &&
	    response.len == SHADOW_EXTENT_PIECES)
		memcpy(ret, response.data, response.len);
	buf_free(&response);
}

/* Transfers the extent at @offset. A run of unchanged pieces takes one request. */
static int send_extent(struct transfer *t, uint64_t offset, struct err *e)
{
	uint8_t is_unchanged[SHADOW_EXTENT_PIECES] = {0};
	int rc = 0;

	find_unchanged(t, offset, is_unchanged);
	for (size_t i = 0, n; rc == 0 && i < SHADOW_EXTENT_PIECES; i += n) {
		for (n = 0; i + n < SHADOW_EXTENT_PIECES && is_unchanged[i + n];)
			n++;
		if (n == 0 || !inherit(t, &t->bases[0], offset + i * SHADOW_PIECE_BYTES, n * SHADOW_PIECE_BYTES)) {
			n = 1;
			rc = send_piece(t, offset + i * SHADOW_PIECE_BYTES, e);
		}
		t->unsaved++;
	}
	return rc;
}

/* Returns the number of extents that an interrupted transfer has already saved at the destination, or 0. */
static uint32_t resume_at(const struct transfer *t)
{
	struct copy_call call = partial_call(t, COPY_GET, shadow_bytes(t->extents), sizeof(uint64_t));
	struct buf answer = {0};
	uint64_t done = 0;
	struct err ignored;

	if (copy_call(t->to, &call, NULL, &answer, &ignored) == 0 && answer.len == sizeof done)
		memcpy(&done, answer.data, sizeof done);
	buf_free(&answer);
	return le64toh(done) < t->extents ? (uint32_t)le64toh(done) : 0;
}

/* Transfers the current shadow to the copy t->to, resuming an earlier transfer. Only saved extents are reported as
 * progress, because kedged repeats a failed run as long as the run reports any. */
static int send_extents(struct transfer *t, struct err *e)
{
	uint32_t saved = resume_at(t);
	int rc = send_call(t, partial_call(t, COPY_SHADOW_SAVE, saved, t->extents), t->bases,
			   t->n_bases ? sizeof(struct id) : 0, e);

	progress.total += (uint64_t)(t->extents - saved) * VOLUME_EXTENT_BYTES;
	for (uint32_t extent = saved; rc == 0 && extent < t->extents; extent++) {
		uint64_t offset = (uint64_t)extent * VOLUME_EXTENT_BYTES;

		if (shadow_reader_has_data(&t->source, offset))
			rc = send_extent(t, offset, e);
		if (rc < 0 || (t->unsaved < SAVE_EVERY && extent + 1 < t->extents))
			continue;
		rc = send_call(t, partial_call(t, COPY_SHADOW_SAVE, extent + 1, t->extents), NULL, 0, e);
		progress.done += rc == 0 ? (uint64_t)(extent + 1 - saved) * VOLUME_EXTENT_BYTES : 0;
		saved = extent + 1;
		t->unsaved = 0;
	}
	return rc;
}

/* Makes copy number @i the destination, and finds its bases. Disk addresses are compared only if the checksums of
 * all three files involved match their digests (B21), because the destination then takes those of its base unread.
 * A listed copy that has lost a shadow may have other damage, so its base is always read. */
static void choose_bases(struct transfer *t, size_t i)
{
	const struct id fallback = shadow_fallback_base(&t->disk->shadow);
	unsigned references = t->previous.matching & t->source.matching;

	t->to = copies_at(i);
	t->n_bases = 0;
	if (t->previous.holders & 1U << i)
		t->bases[t->n_bases++] = t->previous.disk->shadow;
	if (call_base(t, &fallback, COPY_GET, 0, 1, NULL) == 0)
		t->bases[t->n_bases++] = fallback;
	t->may_inherit = true;
	t->reference = (t->previous.matching & 1U << i) && references && t->to->opening.is_new
			       ? copies_at((size_t)__builtin_ctz(references))
			       : NULL;
}

/* Sends the shadow of the disk @d to each copy that lacks it. If no copy has the shadow, this records the damage, and
 * fails unless the loss is accepted; a later verification deals with the restore point. */
static int distribute_shadow(struct transfer *t, const struct disk *d, struct err *e)
{
	const struct disk *previous = t->disk;
	int rc;

	t->disk = d;
	t->extents = volume_extents(d->bytes);
	if (shadow_holders(d) == (1U << copies_count()) - 1)
		return 0;
	t->previous = (struct shadow_reader){0};
	if (previous && memcmp(&previous->shadow, &d->shadow, VOLUME_ID_BYTES) == 0 &&
	    shadow_reader_open(&t->previous, previous, &(struct err){0}) < 0)
		t->previous.matching = 0;
	rc = (t->accepts_loss ? shadow_reader_salvage : shadow_reader_open)(&t->source, d, e);
	if (rc == -EBADMSG || (rc == 0 && t->source.matching != t->source.holders))
		copies_note_damage();
	for (size_t i = 0; rc == 0 && i < copies_count(); i++)
		if (!(t->source.holders & 1U << i)) {
			choose_bases(t, i);
			rc = send_extents(t, e);
		}
	shadow_reader_close(&t->source);
	shadow_reader_close(&t->previous);
	return rc == -EBADMSG && t->accepts_loss ? 0 : rc;
}

/* Returns 1 if the copies list different shadows, 0 if they list the same, or a negative error. */
static int listings_differ(struct err *e)
{
	const struct copy_call call = {.verb = COPY_LIST, .name = REPOSITORY_SHADOWS};
	struct buf first = {0}, other = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < copies_count(); i++) {
		rc = copy_call(copies_at(i), &call, NULL, i ? &other : &first, e);
		if (rc == 0 && i > 0)
			rc = first.len != other.len ||
			     (first.len > 0 && memcmp(first.data, other.data, first.len) != 0);
	}
	buf_free(&first);
	buf_free(&other);
	return rc;
}

/* Shadows that belong to no restore point are not transferred, because they are leftovers of a failed snapshot. */
int shadows_equalize(struct repository *r, struct err *e)
{
	int rc = state_count(&r->state) > 0 ? listings_differ(e) : 0;
	struct buf disks = {0};
	struct transfer *t;

	if (rc <= 0)
		return rc;
	rc = shadows_load_points(r, e);
	if (rc < 0)
		return rc;
	t = xcalloc(1, sizeof *t);
	t->accepts_loss = r->request.accept_loss;
	rc = shadows_of_points(r, &disks, e);
	for (size_t i = 0; rc == 0 && i < COUNT(struct disk, &disks); i++)
		rc = distribute_shadow(t, ITEMS(struct disk, &disks) + i, e);
	buf_free(&disks);
	free(t);
	return rc;
}
