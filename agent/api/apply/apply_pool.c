/* SPDX-License-Identifier: Apache-2.0
 * Chooses the pool of a new volume, and plans the move of an existing one. */
#include "agent/api/apply/apply_pool.h"

#include "agent/api/objects/effects.h"
#include "proto/resource/resource.h"

#include <string.h>

void pool_settle(struct api *api, const struct apply_places *places, struct wanted *w)
{
	if (w->is_pool_optional && !place_is_possible(api, places, w))
		w->pool[0] = '\0';
}

static void read_preference(struct api *api, const struct apply_places *places, struct wanted *w)
{
	w->is_pool_optional = unpack_str(unpack_key(w->doc, "preferred_pool"), w->pool, sizeof w->pool);
	if (!w->is_pool_optional)
		w->pool[0] = '\0';
	pool_settle(api, places, w);
}

int pool_read(struct api *api, const struct apply_places *places, const char *where, struct wanted *w, struct err *e)
{
	const struct msgpack_object *value = unpack_key(w->doc, "pool");
	const struct new_volume *created = apply_new_volume(places, w->name);
	char pool[NAME_BYTES_MAX];
	struct store_volume old;

	if (!value || unpack_is_nil(value)) {
		if (created)
			memcpy(w->pool, created->pool, sizeof w->pool);
		else if (store_volume(api->store, w->name, &old))
			memcpy(w->pool, old.pool, sizeof w->pool);
		else
			read_preference(api, places, w);
		return 0;
	}
	if (!unpack_str(value, pool, sizeof pool) || !name_is_valid(pool))
		return wanted_refuse(e, where, w->name, "pool", "pool must be the name of a pool (kedge pool ls)");
	text_fit(w->pool, sizeof w->pool, pool_stored(pool));
	return 0;
}

static void add_pool(const struct wanted *w, struct change *c)
{
	struct command_volume_pool body = {0};

	memcpy(body.name, w->name, sizeof body.name);
	text_fit(body.pool, sizeof body.pool, pool_shown(w->pool));
	change_add(c, &command_volume_pool_type, &body);
}

void pool_create(const struct wanted *w, struct change *c)
{
	if (w->pool[0])
		add_pool(w, c);
}

int pool_change(struct api *api, const struct wanted *w, const char *where, const struct store_volume *old,
		struct apply_places *places, struct change *c, struct err *e)
{
	int rc;

	if (strcmp(w->pool, old->pool) == 0)
		return 0;
	rc = place_check_move(api, w, where, old, places, e);
	if (rc < 0)
		return rc;
	add_pool(w, c);
	effect_add(places->effects, EFFECT_MOVE, "volume", old->name,
		   "moves to pool %s in the background, and keeps all its replicas; its I/O pauses briefly at the end",
		   pool_shown(w->pool));
	return 0;
}
