/* SPDX-License-Identifier: Apache-2.0
 * B21: a point holds the digest of each shadow's checksums, because a file can agree with itself and still be wrong. */
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>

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

static int identify(struct disk *d, struct err *e)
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

int shadows_identify(struct repository *r, struct manifest *m, struct err *e)
{
	struct err ignored;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < m->n_disks; i++)
		rc = identify(&m->disks[i], e);
	for (size_t i = 0; rc == -ENODATA && i < m->n_disks; i++)
		(void)target_remove(&r->target, target_name(REPOSITORY_SHADOWS, &m->disks[i].shadow).text, &ignored);
	return rc;
}
