/* SPDX-License-Identifier: Apache-2.0
 * Has each copy check its shadows against their checksums, and repairs sectors from another copy. */
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>

struct check {
	const struct disk *disk;
	struct copy *copy;
	bool repairs, is_damaged, is_lost;
};

/* Either the sector or its checksum is wrong. */
static int repair(struct check *c, uint64_t offset, struct err *e)
{
	struct copy_call call = shadow_call(COPY_SHADOW_WRITE, c->disk, offset, 0);
	uint8_t sector[VOLUME_SECTOR_BYTES];
	int rc = shadow_fetch(c->disk, offset, sizeof sector, sector, e);
	uint32_t sum;

	c->is_damaged = true;
	c->is_lost |= rc == -EBADMSG;
	if (rc < 0 || !c->repairs)
		return rc == -EBADMSG ? 0 : rc;
	sum = shadow_stored_sum(sector);
	rc = copy_call(c->copy, &call, &(struct buf){.data = sector, .len = sizeof sector}, NULL, e);
	call.offset = shadow_sum_offset(volume_extents(c->disk->bytes), offset);
	return rc < 0 ? rc
		      : copy_call(c->copy, &call, &(struct buf){.data = (uint8_t *)&sum, .len = sizeof sum}, NULL, e);
}

static int check_range(struct check *c, uint64_t offset, uint64_t length, struct err *e)
{
	struct copy_call call = shadow_call(COPY_SHADOW_CHECK, c->disk, offset, length);
	int rc = copy_call(c->copy, &call, NULL, NULL, e);

	if (rc != -EBADMSG)
		return rc;
	if (length == VOLUME_SECTOR_BYTES)
		return repair(c, offset, e);
	rc = check_range(c, offset, length / 2, e);
	return rc < 0 ? rc : check_range(c, offset + length / 2, length / 2, e);
}

static int check_copy(struct check *c, const struct shadow_reader *reader, uint32_t percent, struct err *e)
{
	int rc = 0;

	progress.total += (uint64_t)volume_extents(c->disk->bytes) * VOLUME_EXTENT_BYTES;
	for (uint64_t offset = 0; rc == 0 && offset < c->disk->bytes; offset += VOLUME_EXTENT_BYTES) {
		if (shadow_reader_has_data(reader, offset) && random_u64() % 100 < percent)
			rc = check_range(c, offset, VOLUME_EXTENT_BYTES, e);
		progress.done += VOLUME_EXTENT_BYTES;
	}
	return rc;
}

/* A missing file is replaced when the owner makes the copies equal. */
static int check_disk(const struct repository *r, struct check *c, int64_t *damaged, struct err *e)
{
	unsigned holders = shadow_holders(c->disk);
	struct shadow_reader reader = {0};
	int rc = shadow_reader_open(&reader, c->disk, e);

	for (size_t i = 0; rc == 0 && i < copies_count(); i++) {
		c->copy = copies_at(i);
		c->is_damaged = !(holders & 1U << i) && c->copy->failure.code == 0;
		if (holders & 1U << i)
			rc = check_copy(c, &reader, r->request.read_percent, e);
		*damaged += c->is_damaged;
	}
	shadow_reader_close(&reader);
	return rc;
}

int shadows_verify(struct repository *r, const struct point *p, int64_t *damaged, struct err *e)
{
	struct check c = {.repairs = r->is_owner};
	struct manifest manifest = {0};
	int rc = p->info.has_shadows ? read_point(r, p, &manifest, NULL, e) : 0;

	for (c.disk = manifest.disks; rc == 0 && c.disk < manifest.disks + manifest.n_disks; c.disk++)
		rc = check_disk(r, &c, damaged, e);
	return rc == 0 && c.is_lost
		       ? err_set(e, -EBADMSG, "point %.12s is damaged on every node; use another snapshot", p->info.id)
		       : rc;
}
