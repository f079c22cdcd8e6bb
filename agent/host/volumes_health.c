/* SPDX-License-Identifier: Apache-2.0
 * Collects the errors that the engine reports for each pool, and adds the verdict on them to the node's report. */
#include "agent/host/volumes_internal.h"

#include <string.h>

void volumes_note_health(struct volumes *v, const struct engine_status *m)
{
	if (!m->pool[0])
		v->health.fastest_sync = engine_faster_sync(v->health.fastest_sync, m->fastest_sync_us);
	for (size_t i = 0; m->errors && i < ARRAY_LEN(v->health.errors); i++) {
		struct new_errors *row = &v->health.errors[i];

		if (row->count && strcmp(row->pool, m->pool) != 0)
			continue;
		memcpy(row->pool, m->pool, sizeof row->pool);
		row->count += m->errors;
		return;
	}
}

struct volumes_health volumes_take_health(struct volumes *v)
{
	struct volumes_health health = v->health;

	v->health = (struct volumes_health){0};
	for (size_t i = 0; i < v->n_locals; i++) {
		const struct engine_status *s = &v->locals[i]->status;

		if (s->incarnation)
			health.unchecked += s->has_checksums ? s->unchecked : s->size;
	}
	return health;
}

void volumes_set_verdict(struct volumes *v, const struct volumes_verdict *verdict)
{
	v->verdict = *verdict;
}

static void apply_verdict(const struct volumes_verdict *all, struct engine_pool *pool)
{
	for (const struct pool_verdict *p = all->pools + 1; p < all->pools + ARRAY_LEN(all->pools); p++) {
		if (!p->identity || p->identity != pool->identity || strcmp(p->pool, pool->name) != 0)
			continue;
		pool->errors = p->errors;
		if (p->is_failing && pool->state == POOL_OK)
			pool->state = POOL_FAILING;
	}
}

void volumes_pack_pools(const struct volumes *v, struct buf *ret)
{
	const struct buf *told = &v->pools;
	struct engine_pool pool;
	size_t at = 0, used;

	for (; at < told->len && message_decode(&engine_pool_type, told->data + at, told->len - at, &pool, &used) == 0;
	     at += used) {
		apply_verdict(&v->verdict, &pool);
		message_encode(&engine_pool_type, &pool, ret);
	}
	if (at < told->len) /* the unused files */
		buf_append(ret, told->data + at, told->len - at);
}
