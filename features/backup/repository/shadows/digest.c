/* SPDX-License-Identifier: Apache-2.0
 * Computes the digest of a shadow's checksums, which the restore point stores (B21). The checksums alone are not
 * enough: a file can match its own checksums and still have the wrong content. */
#include "features/backup/repository/shadows/shadows.h"

#include <endian.h>
#include <errno.h>
#include <string.h>

void shadow_digest_add(uint32_t extent, const void *sums, struct buf *ret)
{
	struct id hash;

	if (memcmp(sums, zeroes(), SHADOW_RECORD_BYTES) == 0)
		return;
	hash = id_of(sums, SHADOW_RECORD_BYTES);
	buf_append(ret, &(uint32_t){htole32(extent)}, sizeof extent);
	buf_append(ret, &hash, sizeof hash);
}

int shadow_digest(const struct disk *d, struct copy *c, struct id *ret, struct err *e)
{
	struct buf all = {0}, part = {0};
	int rc = 0;

	for (uint64_t extent = 0; rc == 0 && extent < volume_extents(d->bytes); extent += DIGEST_EXTENTS_MAX) {
		struct copy_call call = shadow_call(COPY_SHADOW_DIGEST, d, extent, DIGEST_EXTENTS_MAX);

		rc = copy_call(c, &call, NULL, &part, e);
		buf_append(&all, part.data, part.len);
	}
	if (rc == 0)
		*ret = id_of(all.data, all.len);
	buf_free(&all);
	buf_free(&part);
	return rc;
}

/* Computes checksums from the data of the extent at @offset in the copy @c. Appends their hash to @digest, or, if
 * @digest is NULL, writes the checksums to the copy. */
static int compute_extent(const struct disk *d, struct copy *c, uint64_t offset, struct buf *digest, struct err *e)
{
	struct copy_call call = shadow_call(COPY_GET, d, offset, VOLUME_EXTENT_BYTES);
	uint32_t sums[SHADOW_EXTENT_SECTORS] = {0};
	struct buf data = {0};
	int rc = copy_call(c, &call, NULL, &data, e);

	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(sums) && i < data.len / VOLUME_SECTOR_BYTES; i++)
		sums[i] = shadow_stored_sum(data.data + i * VOLUME_SECTOR_BYTES);
	buf_free(&data);
	if (digest)
		shadow_digest_add((uint32_t)(offset / VOLUME_EXTENT_BYTES), sums, digest);
	if (rc < 0 || digest)
		return rc;
	call = shadow_call(COPY_SHADOW_WRITE, d, shadow_sum_offset(volume_extents(d->bytes), offset), 0);
	return copy_call(c, &call, &(struct buf){.data = (uint8_t *)sums, .len = sizeof sums}, NULL, e);
}

/* Calls compute_extent() for each extent of the shadow that may have data. */
static int compute_all(const struct shadow_reader *s, struct copy *c, struct buf *digest, struct err *e)
{
	int rc = 0;

	for (uint64_t offset = 0; rc == 0 && offset < s->disk->bytes; offset += VOLUME_EXTENT_BYTES)
		if (shadow_reader_has_data(s, offset))
			rc = compute_extent(s->disk, c, offset, digest, e);
	return rc;
}

/* Returns true if checksums computed from the data in the copy @c match the restore point's digest. */
static bool has_intact_data(const struct shadow_reader *s, struct copy *c)
{
	struct buf all = {0};
	int rc = compute_all(s, c, &all, &(struct err){0});
	struct id digest = id_of(all.data, all.len);

	buf_free(&all);
	return rc == 0 && id_equal(&digest, &s->disk->digest);
}

int shadow_rebuild_sums(const struct disk *d, struct err *e)
{
	struct shadow_reader s;
	int rc = shadow_reader_salvage(&s, d, e);

	for (size_t i = 0; rc == 0 && !s.matching && i < copies_count(); i++)
		if (has_intact_data(&s, copies_at(i))) {
			rc = compute_all(&s, copies_at(i), NULL, e);
			break;
		}
	shadow_reader_close(&s);
	return rc;
}

/* Sets the digest of the new shadow @d. -ENODATA: the copies have different digests. */
static int set_digest(struct disk *d, struct err *e)
{
	int rc = shadow_digest(d, copies_at(0), &d->digest, e);

	d->has_digest = true;
	for (size_t i = 1; rc == 0 && i < copies_count(); i++) {
		struct id other;

		rc = shadow_digest(d, copies_at(i), &other, e);
		if (rc == 0 && !id_equal(&other, &d->digest))
			rc = err_set(e, -ENODATA, "the replicas of disk %s differ; run `kedge volume verify`", d->name);
	}
	return rc;
}

int shadows_compute_digests(struct repository *r, struct manifest *m, struct err *e)
{
	struct err ignored;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < m->n_disks; i++)
		rc = m->disks[i].is_shadow ? set_digest(&m->disks[i], e) : 0;
	for (size_t i = 0; rc == -ENODATA && i < m->n_disks; i++)
		if (m->disks[i].is_shadow)
			(void)target_remove(&r->target, target_name(REPOSITORY_SHADOWS, &m->disks[i].shadow).text,
					    &ignored);
	return rc;
}
