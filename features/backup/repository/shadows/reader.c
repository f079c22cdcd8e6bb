/* SPDX-License-Identifier: Apache-2.0
 * Reads a shadow from whichever copy has it intact. Only checksums that match the restore point's digest are trusted
 * (B21). If no copy can supply a range, the range is halved repeatedly, so that each sector may come from another
 * copy. */
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct copy_call shadow_call(enum copy_verb verb, const struct disk *d, uint64_t offset, uint64_t length)
{
	struct copy_call call = {.verb = verb, .offset = offset, .length = length};

	text_fit(call.name, sizeof call.name, target_name(REPOSITORY_SHADOWS, &d->shadow).text);
	return call;
}

/* Sets the error for a shadow that no available copy has intact, and returns -EBADMSG. */
static int shadow_lost_error(const struct disk *d, struct err *e)
{
	return err_set(e, -EBADMSG,
		       "%.20s is missing or damaged on every available node; use another snapshot, and run `kedge "
		       "backup verify`",
		       target_name(REPOSITORY_SHADOWS, &d->shadow).text);
}

/* Performs @call on the copy @c, and stores the response of exactly @n bytes in @ret. -EBADMSG: the response has
 * another size, or the file is missing or unreadable. */
static int call_exact(struct copy *c, struct copy_call call, size_t n, void *ret, struct err *e)
{
	struct buf answer = {0};
	int rc = copy_call(c, &call, NULL, &answer, e);

	if (rc == 0 ? answer.len != n : call.verb == COPY_GET && c->failure.code == 0)
		rc = err_set(e, -EBADMSG, "node %s: %s is damaged", c->node, call.name);
	if (rc == 0 && answer.data)
		memcpy(ret, answer.data, n);
	buf_free(&answer);
	return rc;
}

int shadow_fetch_sums(const struct disk *d, unsigned copies, uint64_t offset, uint64_t length, uint32_t *ret,
		      struct err *e)
{
	size_t n = length / VOLUME_SECTOR_BYTES * sizeof *ret;

	CHECK(copies != 0);
	return call_exact(copies_at((size_t)__builtin_ctz(copies)),
			  shadow_call(COPY_GET, d, shadow_sum_offset(volume_extents(d->bytes), offset), n), n, ret, e);
}

/* Reads and verifies a range from copy number @i. A copy whose own checksums are wrong or truncated may still have
 * intact data, so its data is verified with the checksums of a copy that matches the digest. */
static int read_copy(const struct shadow_reader *s, size_t i, uint64_t offset, uint64_t length, uint8_t *ret,
		     struct err *e)
{
	bool checks_itself = !s->matching || s->matching & 1U << i;
	uint32_t sums[SHADOW_EXTENT_SECTORS] = {0};
	int rc = call_exact(copies_at(i),
			    shadow_call(checks_itself ? COPY_SHADOW_READ : COPY_GET, s->disk, offset, length), length,
			    ret, e);

	if (rc < 0 || checks_itself)
		return rc;
	rc = shadow_fetch_sums(s->disk, s->matching, offset, length, sums, e);
	for (size_t k = 0; rc == 0 && k < length / VOLUME_SECTOR_BYTES; k++)
		if (shadow_stored_sum(ret + k * VOLUME_SECTOR_BYTES) != sums[k])
			rc = -EBADMSG;
	return rc;
}

/* Reads a range from the first copy that has all of it intact. Returns -EBADMSG only if every copy reports damage; any
 * other error takes precedence. */
static int read_any(const struct shadow_reader *s, uint64_t offset, uint64_t length, uint8_t *ret, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; i < copies_count(); i++) {
		struct err problem;
		int own = read_copy(s, i, offset, length, ret, &problem);

		if (own == 0)
			return 0;
		if (own != -EBADMSG)
			rc = err_set(e, own, "%s", problem.text);
		else if (s->holders & 1U << i)
			copies_note_damage();
	}
	return rc < 0 ? rc : shadow_lost_error(s->disk, e);
}

int shadow_fetch(const struct shadow_reader *s, uint64_t offset, uint64_t length, uint8_t *ret, struct err *e)
{
	uint64_t half = length / VOLUME_SECTOR_BYTES / 2 * VOLUME_SECTOR_BYTES;
	int rc = read_any(s, offset, length, ret, e);

	if (rc != -EBADMSG || half == 0)
		return rc;
	rc = shadow_fetch(s, offset, half, ret, e);
	return rc < 0 ? rc : shadow_fetch(s, offset + half, length - half, ret + half, e);
}

/* Adds the extents with data in copy number @i to s->map, and marks the copy as matching if its digest is correct. The
 * map is the union of all copies, because a single copy may have lost blocks. */
static int add_copy(struct shadow_reader *s, size_t i, struct err *e)
{
	uint8_t *map = xcalloc(1, s->map.len);
	int rc = call_exact(copies_at(i), shadow_call(COPY_SHADOW_MAP, s->disk, 0, 0), s->map.len, map, e);
	struct id digest = s->disk->digest;

	for (size_t k = 0; k < s->map.len; k++)
		s->map.data[k] |= map[k];
	free(map);
	if (rc == 0 && s->disk->has_digest)
		rc = shadow_digest(s->disk, copies_at(i), &digest, e);
	if (rc == 0 && id_equal(&digest, &s->disk->digest))
		s->matching |= s->holders & 1U << i;
	return rc;
}

int shadow_reader_salvage(struct shadow_reader *s, const struct disk *d, struct err *e)
{
	size_t map_bytes = volume_extents(d->bytes) / 8 + 1;
	int rc = 0;

	*s = (struct shadow_reader){
		.disk = d, .holders = shadow_holders(d), .cipher = d->is_encrypted ? cipher_new(d->key) : NULL};
	if (d->is_encrypted && !s->cipher)
		return err_set(e, -EBADMSG, "disk %s of the point has an invalid key", d->name);
	memset(buf_reserve(&s->map, map_bytes), 0, map_bytes);
	s->map.len = map_bytes;
	for (size_t i = 0; i < copies_count(); i++) {
		struct err problem;
		int own = add_copy(s, i, &problem);

		if (own < 0 && own != -EBADMSG)
			rc = err_set(e, own, "%s", problem.text);
	}
	if (s->matching)
		return 0;
	return rc < 0 || (s->holders && d->has_digest) ? rc : shadow_lost_error(d, e);
}

int shadow_reader_open(struct shadow_reader *s, const struct disk *d, struct err *e)
{
	int rc = shadow_reader_salvage(s, d, e);

	return rc < 0 || s->matching ? rc : shadow_lost_error(d, e);
}

void shadow_reader_close(struct shadow_reader *s)
{
	s->cipher = cipher_free(s->cipher);
	buf_free(&s->map);
}

bool shadow_reader_has_data(const struct shadow_reader *s, uint64_t offset)
{
	return offset < s->disk->bytes && volume_bit(s->map.data, (uint32_t)(offset / VOLUME_EXTENT_BYTES));
}

int shadow_reader_read(struct shadow_reader *s, uint64_t offset, uint64_t length, uint8_t *ret, struct err *e)
{
	int rc = 0;

	for (uint64_t done = 0, n; rc == 0 && done < length; done += n) {
		n = SHADOW_PIECE_BYTES - (offset + done) % SHADOW_PIECE_BYTES;
		if (n > length - done)
			n = length - done;
		if (shadow_reader_has_data(s, offset + done))
			rc = shadow_fetch(s, offset + done, n, ret + done, e);
		else
			memset(ret + done, 0, n);
	}
	if (rc == 0 && s->cipher)
		cipher_decrypt(s->cipher, offset, ret, length);
	return rc;
}
