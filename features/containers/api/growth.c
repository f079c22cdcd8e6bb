/* SPDX-License-Identifier: Apache-2.0
 * Enlarges the disks that their containers report as short of space.
 *
 * A node repeats its report for as long as the shortage lasts. The leader keeps only the recent ones in memory, and
 * raises an alert for each disk that is at its limit, or has kept its size for a while. */
#include "features/containers/api/internal.h"

#include "agent/api/apply/apply_place.h"
#include "agent/api/apply/apply_volume.h"
#include "proto/resource/size.h"

#include <stdlib.h>
#include <string.h>

#define MIB         (1ULL << 20)
#define USUAL_STEP  (1ULL << 30)
#define STUCK_AFTER (2 * SHORTAGE_REPORT_EVERY)
#define OVER_AFTER  (3 * SHORTAGE_REPORT_EVERY) /* without a report */

struct shortage {
	char vm[NAME_BYTES_MAX], volume[NAME_BYTES_MAX];
	uint64_t size;
	usec_t since, heard;
};

/* A small disk doubles, and a large one grows by a half. */
static uint64_t step_of(uint64_t size)
{
	return size / 2 > USUAL_STEP ? size / 2 : size < USUAL_STEP ? size : USUAL_STEP;
}

static void remember(struct containers_state *s, const struct store_volume *v)
{
	struct shortage *all = (struct shortage *)s->shortages.data;
	struct shortage next = {.size = v->size, .since = clock_boottime(), .heard = clock_boottime()};
	size_t kept = 0;

	for (size_t i = 0; i < s->shortages.len / sizeof next; i++)
		if (next.heard < all[i].heard + OVER_AFTER && strcmp(all[i].volume, v->name) != 0)
			all[kept++] = all[i];
		else if (next.heard < all[i].heard + OVER_AFTER && all[i].size == v->size)
			next.since = all[i].since;
	s->shortages.len = kept * sizeof next;
	memcpy(next.vm, v->vm, sizeof next.vm);
	memcpy(next.volume, v->name, sizeof next.volume);
	buf_append(&s->shortages, &next, sizeof next);
}

static bool has_room(struct api *api, const struct store_volume *v, uint64_t size)
{
	struct apply_places *places = xcalloc(1, sizeof *places);
	struct wanted w = {.size = size};
	int rc;

	memcpy(w.name, v->name, sizeof w.name);
	memcpy(w.pool, v->pool, sizeof w.pool);
	rc = place_check_room(api, &w, v, size - v->size, "", places, &(struct err){0});
	free(places);
	return rc == 0;
}

static void add_growth(struct api *api, const struct store_volume *v, uint64_t limit, struct change *c)
{
	struct command_volume_grow grow = {0};

	memcpy(grow.name, v->name, sizeof grow.name);
	for (uint64_t step = step_of(v->size); step >= v->size / 8 && step >= MIB && v->size < limit; step /= 2) {
		grow.size = v->size + step < limit ? (v->size + step) / MIB * MIB : limit;
		if (!has_room(api, v, grow.size))
			continue;
		CHECK(grow.size > v->size && grow.size <= limit);
		change_add(c, &command_volume_grow_type, &grow);
		return;
	}
}

int method_volume_short(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX], vm[NAME_BYTES_MAX];
	struct store_volume v;
	uint64_t seen, limit;

	if (!unpack_str(unpack_key(params, "name"), name, sizeof name) ||
	    !unpack_str(unpack_key(params, "vm"), vm, sizeof vm) || !unpack_u64(unpack_key(params, "size"), &seen))
		return err_set(e, PROTO_E_INVALID, "the request needs a name, a vm and a size");
	limit = space_limit(api->store, vm) / MIB * MIB;
	if (!limit || !store_volume(api->store, name, &v) || strcmp(v.vm, vm) != 0)
		return 0;
	remember(containers_state(api), &v);
	if (seen == v.size && !v.grow_to && !v.filling)
		add_growth(api, &v, limit, c);
	return 0;
}

void growth_find_alerts(struct trouble_list *l)
{
	const struct buf *shortages = &containers_state(l->api)->shortages;
	const struct shortage *all = (const struct shortage *)shortages->data;
	const struct alert_type *type = &containers_alerts[ALERT_DISK_CANNOT_GROW];
	usec_t now = clock_boottime();

	for (size_t i = 0; i < shortages->len / sizeof *all; i++) {
		const struct shortage *s = &all[i];
		struct store_volume v;
		char size[32];

		if (now >= s->heard + OVER_AFTER || !store_volume(l->api->store, s->volume, &v) || v.size != s->size)
			continue;
		size_write(v.size, size, sizeof size);
		if (v.size + MIB > space_limit(l->api->store, s->vm))
			(void)trouble_add(l, type, s->vm,
					  "vm %s: disk %s is filling up, and has reached its limit at %s", s->vm,
					  v.name, size);
		else if (s->heard >= s->since + STUCK_AFTER)
			(void)trouble_add(
				l, type, s->vm,
				"vm %s: disk %s is filling up, but a node or its project has no room beyond %s", s->vm,
				v.name, size);
	}
}
