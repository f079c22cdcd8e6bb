/* SPDX-License-Identifier: Apache-2.0
 * Rollouts that contradict each other: a site would keep whichever definition arrived last. */
#include "features/fleet/hub.h"

#include <string.h>

static_assert(FLEET_ROLLOUTS_MAX <= 64, "a rollout has a bit for each other");

/* The order of keys is no difference. */
static uint64_t digest_of(const struct msgpack_object *o)
{
	const struct msgpack_object *key, *value;
	struct buf packed = {0};
	uint64_t sum = 0;

	for (size_t i = 0; unpack_pair(o, i, &key, &value); i++)
		sum += digest_of(key) * (digest_of(value) + 1);
	for (size_t i = 0; (value = unpack_at(o, i)); i++)
		sum = sum * 31 + digest_of(value);
	if (unpack_count(o) > 0)
		return sum;
	unpack_copy(o, &packed);
	return hub_digest(&packed);
}

static bool shares(const struct msgpack_object *a, const struct msgpack_object *b, const char *key,
		   char ret[NAME_BYTES_MAX])
{
	char other[NAME_BYTES_MAX];

	return unpack_str(unpack_key(a, key), ret, NAME_BYTES_MAX) &&
	       unpack_str(unpack_key(b, key), other, sizeof other) && strcmp(ret, other) == 0;
}

static bool contradicts(const struct rollout *r, const struct rollout *other, struct err *ret)
{
	struct unpack own, theirs;
	const struct msgpack_object *left = unpack_key(fleet_open(&own, fleet_view(&r->parsed)), "documents"), *a;
	const struct msgpack_object *right = unpack_key(fleet_open(&theirs, fleet_view(&other->parsed)), "documents"),
				    *b;
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	bool found = false;

	for (size_t i = 0; !found && (a = unpack_at(left, i)); i++)
		for (size_t k = 0; !found && (b = unpack_at(right, k)); k++)
			found = shares(a, b, "name", name) && shares(a, b, "kind", kind) &&
				digest_of(a) != digest_of(b);
	if (found)
		(void)err_set(ret, PROTO_E_CONFLICT, "rollout %s defines %s %s differently: remove it from one of them",
			      other->spec.name, kind, name);
	unpack_free(&own);
	unpack_free(&theirs);
	return found;
}

static void compare_all(struct hub *h)
{
	for (struct rollout *r = h->rollouts; r < h->rollouts + FLEET_ROLLOUTS_MAX; r++) {
		r->rivals = 0;
		for (size_t i = 0; r->uid && i < FLEET_ROLLOUTS_MAX; i++) {
			const struct rollout *other = &h->rollouts[i];

			if (other != r && other->uid && other->revision <= r->revision && contradicts(r, other, NULL))
				r->rivals |= 1ULL << i;
		}
	}
	h->has_new_rollouts = false;
}

void hub_find_rival(struct hub *h, const struct rollout *r, struct err *ret)
{
	if (h->has_new_rollouts)
		compare_all(h);
	for (size_t k = 0; r->rivals && k < h->n_sites; k++) {
		const struct site *s = h->sites[k];

		if (!site_is_selected(r, s))
			continue;
		for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
			if ((r->rivals >> i & 1) && h->rollouts[i].uid &&
			    fleet_selects(&h->rollouts[i].spec, s->spec.labels, s->spec.n_labels) &&
			    contradicts(r, &h->rollouts[i], ret)) {
				(void)err_wrap(ret, PROTO_E_CONFLICT, "site %s", s->spec.name);
				return;
			}
	}
}
