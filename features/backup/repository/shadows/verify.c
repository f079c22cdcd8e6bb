/* SPDX-License-Identifier: Apache-2.0
 * Verifies and repairs shadows (B21, B22).
 *
 * Each copy's node checks its own shadow against the stored checksums, one extent at a time. It skips the sectors that
 * are shared with the previously checked shadow of the volume, the "base". A damaged extent is halved repeatedly to
 * find the bad sectors, which the owner then rewrites from another copy. */
#include "features/backup/repository/shadows/shadows.h"

#include <endian.h>
#include <errno.h>
#include <string.h>

/* A shadow that was verified. @copies has a bit for each copy in which the shadow is intact, apart from the checker's
 * `bad_extents`. */
struct checked {
	struct id shadow;
	unsigned copies;
};

/* The state of the verification of one shadow. @copy is the copy that is being checked. */
struct check {
	struct shadow_checker *checker;
	const struct disk *disk;
	struct shadow_reader reader;
	struct checked base;
	struct copy *copy;
	unsigned bit, damaged; /* the bit of @copy; a bitmap of all copies in which damage was found */
	bool is_scrub, is_lost;
};

/* ---- shadows that are already verified ---- */

static void add_checked(struct shadow_checker *k, const struct disk *d, unsigned copies)
{
	buf_append(&k->checked, &(struct checked){d->shadow, copies}, sizeof(struct checked));
}

/* Returns the most recently verified shadow of the same volume as @d, or all zeroes if there is none. */
static struct checked find_base(const struct shadow_checker *k, const struct disk *d)
{
	for (size_t i = COUNT(struct checked, &k->checked); i-- > 0;)
		if (memcmp(&ITEMS(struct checked, &k->checked)[i].shadow, &d->shadow, VOLUME_ID_BYTES) == 0)
			return ITEMS(struct checked, &k->checked)[i];
	return (struct checked){0};
}

void shadow_checker_skip_disk(struct shadow_checker *k, const struct disk *d)
{
	add_checked(k, d, ~0U);
}

void shadow_checker_skip(struct shadow_checker *k, const struct point *p)
{
	struct manifest manifest;
	struct err ignored;

	if (p->info.has_shadows && shadows_read_point(k->r, p, &manifest, &ignored) == 0)
		for (size_t i = 0; i < manifest.n_disks; i++)
			shadow_checker_skip_disk(k, &manifest.disks[i]);
}

void shadow_checker_free(struct shadow_checker *k)
{
	buf_free(&k->checked);
	buf_free(&k->bad_extents);
}

/* ---- checking one copy ---- */

/* Fetches the damaged sector at @offset from another copy, and sets c->is_lost if no copy has it. The owner rewrites
 * both the sector and its checksum, because either may be wrong. */
static int repair_sector(struct check *c, uint64_t offset, struct err *e)
{
	struct copy_call call = shadow_call(COPY_SHADOW_WRITE, c->disk, offset, 0);
	uint8_t sector[VOLUME_SECTOR_BYTES];
	int rc = shadow_fetch(&c->reader, offset, sizeof sector, sector, e);
	uint32_t sum;

	c->is_lost |= rc == -EBADMSG;
	if (rc < 0 || !c->checker->r->is_owner)
		return rc == -EBADMSG ? 0 : rc;
	sum = shadow_stored_sum(sector);
	rc = copy_call(c->copy, &call, &(struct buf){.data = sector, .len = sizeof sector}, NULL, e);
	call.offset = shadow_sum_offset(volume_extents(c->disk->bytes), offset);
	return rc < 0 ? rc
		      : copy_call(c->copy, &call, &(struct buf){.data = (uint8_t *)&sum, .len = sizeof sum}, NULL, e);
}

/* Compares the current copy's checksums of a range with the checksums of a copy that matches the digest. -EBADMSG: they
 * differ. */
static int compare_sums(const struct check *c, uint64_t offset, uint64_t length, struct err *e)
{
	uint32_t own[SHADOW_EXTENT_SECTORS], wanted[SHADOW_EXTENT_SECTORS];
	int rc = shadow_fetch_sums(c->disk, c->bit, offset, length, own, e);

	if (rc == 0)
		rc = shadow_fetch_sums(c->disk, c->reader.matching, offset, length, wanted, e);
	return rc == 0 && memcmp(own, wanted, length / VOLUME_SECTOR_BYTES * sizeof *own) != 0 ? -EBADMSG : rc;
}

/* Has the current copy verify a range. With @has_base, it skips the sectors shared with c->base. If the copy does not
 * match the digest, its checksums are also compared with a copy that does. -EBADMSG: the range is damaged. */
static int check_range(struct check *c, uint64_t offset, uint64_t length, bool has_base, struct err *e)
{
	struct copy_call call = shadow_call(COPY_SHADOW_CHECK, c->disk, offset, length);
	struct buf base = {.data = c->base.shadow.bytes, .len = sizeof c->base.shadow}, answer = {0};
	int rc = copy_call(c->copy, &call, has_base ? &base : NULL, &answer, e);
	uint64_t bytes_read = htole64(length);

	if (answer.len == sizeof bytes_read)
		memcpy(&bytes_read, answer.data, sizeof bytes_read);
	buf_free(&answer);
	if (c->is_scrub)
		supervisor_transfer(&progress.received, le64toh(bytes_read));
	return rc == 0 && c->reader.matching && !(c->reader.matching & c->bit) ? compare_sums(c, offset, length, e)
									       : rc;
}

/* Finds the bad sectors of a damaged range by bisection, and calls repair_sector() for each. */
static int repair_range(struct check *c, uint64_t offset, uint64_t length, struct err *e)
{
	int rc = 0;

	if (length == VOLUME_SECTOR_BYTES)
		return repair_sector(c, offset, e);
	for (uint64_t at = offset; rc == 0 && at < offset + length; at += length / 2) {
		rc = check_range(c, at, length / 2, false, e);
		if (rc == -EBADMSG)
			rc = repair_range(c, at, length / 2, e);
	}
	return rc;
}

/* Verifies the request's `read_percent` of the extents in the current copy, and repairs the damaged extents. A scrub
 * instead stops at the first damage, because the repair that follows will read everything again. */
static int check_copy(struct check *c, struct err *e)
{
	uint32_t extents = volume_extents(c->disk->bytes);
	struct buf *bad = &c->checker->bad_extents;
	int rc = 0;

	while (bad->len < extents)
		buf_append(bad, zeroes(), VOLUME_SECTOR_BYTES);
	for (uint32_t extent = 0; rc == 0 && extent < extents && !(c->is_scrub && c->damaged); extent++) {
		uint64_t offset = (uint64_t)extent * VOLUME_EXTENT_BYTES;

		progress.done += VOLUME_EXTENT_BYTES;
		if (shadow_reader_has_data(&c->reader, offset) &&
		    random_u64() % 100 < c->checker->r->request.read_percent)
			rc = check_range(c, offset, VOLUME_EXTENT_BYTES, c->base.copies & c->bit && !bad->data[extent],
					 e);
		if (rc != -EBADMSG)
			continue;
		bad->data[extent] = true;
		c->damaged |= c->bit;
		rc = c->is_scrub ? 0 : repair_range(c, offset, VOLUME_EXTENT_BYTES, e);
	}
	return rc;
}

/* ---- checking all copies ---- */

/* Verifies the shadow in each copy that has it. A missing file is not repaired here: shadows_equalize() replaces it. */
static int check_copies(struct check *c, struct err *e)
{
	const struct repository *r = c->checker->r;
	int rc = shadow_reader_salvage(&c->reader, c->disk, e);

	c->is_lost = !c->reader.matching;
	for (size_t i = 0; rc == 0 && i < copies_count(); i++) {
		c->copy = copies_at(i);
		c->bit = 1U << i;
		if (catch_up_skips(r, c->copy))
			continue;
		if (c->copy->failure.code == 0)
			c->damaged |= c->bit & ~c->reader.matching;
		if (c->reader.holders & c->bit && r->request.read_percent) {
			progress.total += (uint64_t)volume_extents(c->disk->bytes) * VOLUME_EXTENT_BYTES;
			rc = check_copy(c, e);
		} else if (r->is_owner) {
			rc = err_set(e, -EIO, "node %s cannot read a snapshot of disk %s", c->copy->node,
				     c->disk->name);
		}
	}
	shadow_reader_close(&c->reader);
	return rc;
}

/* Waits until a concurrent deletion would have reached all copies, and returns true if no copy has the shadow of @d. */
static bool was_deleted(const struct disk *d)
{
	supervisor_sleep(COPIES_SETTLE);
	return shadow_holders(d) == 0;
}

int shadow_verify(struct shadow_checker *k, const struct disk *d, struct err *e)
{
	struct check c = {.checker = k,
			  .disk = d,
			  .base = find_base(k, d),
			  .is_scrub = k->r->request.operation == REPOSITORY_SCRUB};
	int rc = check_copies(&c, e);

	/* No copy matched the digest. The repairs above may have changed that; otherwise rebuild checksums from the
	 * data. */
	if (rc == 0 && !c.reader.matching && k->r->is_owner) {
		rc = shadow_rebuild_sums(d, e);
		rc = rc < 0 ? rc : check_copies(&c, e);
	}
	if (c.is_scrub && (rc == -EBADMSG || c.damaged) && was_deleted(d))
		return 0;
	k->damaged += __builtin_popcount(c.damaged);
	if (rc == 0 && k->r->request.read_percent >= 100)
		add_checked(k, d, c.reader.holders);
	return rc == 0 && c.is_lost ? err_set(e, -EBADMSG, "disk %s is damaged on every node", d->name) : rc;
}

int shadows_verify(struct shadow_checker *k, const struct point *p, struct err *e)
{
	struct manifest manifest = {0};
	int rc = p->info.has_shadows ? shadows_read_point(k->r, p, &manifest, e) : 0;
	bool is_lost = false;

	for (size_t i = 0; rc == 0 && i < manifest.n_disks; i++) {
		rc = shadow_verify(k, &manifest.disks[i], e);
		is_lost |= rc == -EBADMSG;
		if (rc == -EBADMSG)
			rc = 0;
	}
	return rc == 0 && is_lost
		       ? err_set(e, -EBADMSG, "point %.12s is damaged on every node; use another snapshot", p->info.id)
		       : rc;
}
