/* SPDX-License-Identifier: Apache-2.0
 * Makes the result of a site safe for the clients of the hub, which trust their cluster. */
#include "features/fleet/rules.h"

#include "base/mask.h"

#include <math.h>
#include <stdlib.h>

#define DEPTH_MAX  (UNPACK_DEPTH_MAX - 3) /* a response wraps it */
#define VALUES_MAX (512u << 10)

static bool copy_scalar(const struct msgpack_object *o, const struct buf *scratch, struct pack *p)
{
	const uint8_t *bytes;
	double number;
	bool flag;
	size_t n;

	if (unpack_str(o, (char *)scratch->data, scratch->len)) {
		mask_text((char *)scratch->data, "\t\n\r");
		pack_str(p, (char *)scratch->data);
		return true;
	}
	pack_copy(p, o);
	return unpack_is_nil(o) || unpack_u64(o, &(uint64_t){0}) || unpack_bool(o, &flag) ||
	       unpack_bin(o, &bytes, &n) || (unpack_double(o, &number) && isfinite(number));
}

static bool copy(const struct msgpack_object *o, const struct buf *scratch, struct pack *p)
{
	if (!unpack_is_map(o) && !unpack_is_array(o))
		return copy_scalar(o, scratch, p);
	if (p->depth == DEPTH_MAX)
		return false;
	(unpack_is_map(o) ? pack_map : pack_array)(p);
	for (size_t i = 0; i < unpack_count(o); i++) {
		const struct msgpack_object *key, *value = unpack_at(o, i);

		if (unpack_pair(o, i, &key, &value) && (!unpack_is_str(key) || !copy_scalar(key, scratch, p)))
			return false;
		if (!copy(value, scratch, p))
			return false;
	}
	pack_end(p);
	return true;
}

bool fleet_sanitize(struct message_bin result, struct buf *ret)
{
	const struct buf scratch = {.data = xcalloc(1, result.n + 1), .len = result.n + 1};
	struct unpack_progress seen = {.values_max = VALUES_MAX};
	struct unpack u = {0};
	size_t used;
	bool is_valid = unpack_scan_on(&seen, result.p, result.n, &used) == 0 &&
			unpack_is_map(fleet_open(&u, result)) && copy(u.root, &scratch, &(struct pack){.out = ret});

	unpack_free(&u);
	free(scratch.data);
	return is_valid && ret->len + 2 * sizeof(struct fleet_reply) <= FLEET_FRAME_BYTES_MAX;
}
