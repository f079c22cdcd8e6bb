/* SPDX-License-Identifier: Apache-2.0
 * Finds the replica files in a named pool that no volume uses. They may be the only copy of a volume which a restored
 * state does not know, so they are reported and never erased. */
#include "volume/engine_internal.h"

#include <stdlib.h>
#include <string.h>

/* Files in another pool than the open replica's count until the engine has tried to erase them. */
static bool may_use(const struct vol *v, const struct pool *p)
{
	if (v->step == VOL_ERASED)
		return false;
	return v->step != VOL_OPEN || v->place.pool == p || v->place.move || !(v->place.tidied & TIDY_REPLICA) ||
	       !pool_is_usable(v->place.pool->state) || pool_has_errand(p, v);
}

static int compare_ids(const void *a, const void *b)
{
	return memcmp(a, b, VOLUME_ID_BYTES);
}

/* One listing is no proof: it can be older than an erasure. */
void pool_find_unused(struct pool *p, const struct buf *ids)
{
	size_t n = p->g->pools.has_all_rows ? ids->len / VOLUME_ID_BYTES : 0;
	bool *is_used = xcalloc(n + 1, sizeof *is_used);
	struct pool_unused found = {0};

	for (const struct vol *v = p->g->vols; v && n; v = v->next) {
		const uint8_t *id = bsearch(v->id, ids->data, n, VOLUME_ID_BYTES, compare_ids);

		if (id && may_use(v, p))
			is_used[(size_t)(id - ids->data) / VOLUME_ID_BYTES] = true;
	}
	for (size_t i = 0; i < n; i++)
		if (!is_used[i] && found.n++ == 0)
			memcpy(found.first, ids->data + i * VOLUME_ID_BYTES, sizeof found.first);
	if (!p->unused.n && compare_ids(found.first, p->unused.first) != 0)
		found.n = 0;
	p->unused = found;
	free(is_used);
}
