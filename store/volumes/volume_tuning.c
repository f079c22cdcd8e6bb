/* SPDX-License-Identifier: Apache-2.0
 * Reads the settings of a volume from its spec, and from the table `adaptive_volumes`. */
#include "store/volumes/volume_tuning.h"

#include "store/internal.h"

struct store_tuning store_volume_tuning(struct store *s, const char *name)
{
	struct store_tuning ret = {0};
	struct buf spec = {0};
	struct unpack u = {0};

	if (store_spec(s, "volume", name, &spec) && spec.len > 0)
		(void)store_unpack(&u, &spec);
	(void)unpack_u64(unpack_key(u.root, "active-size"), &ret.active_size);
	(void)unpack_bool(unpack_key(u.root, "small-sectors"), &ret.has_small_sectors);
	(void)unpack_str(unpack_key(u.root, "serial"), ret.serial, sizeof ret.serial);
	unpack_free(&u);
	buf_free(&spec);
	return ret;
}

size_t store_guest_serials(struct store *s, const struct store_volume *disks, size_t n,
			   struct disk_name ret[VM_DISKS_MAX])
{
	n = store_disk_names(s, disks, n, ret);
	for (size_t i = 0; i < n; i++) {
		const struct store_tuning tuning = store_volume_tuning(s, ret[i].volume);

		if (tuning.serial[0])
			memcpy(ret[i].serial, tuning.serial, sizeof ret[i].serial);
	}
	return n;
}

bool store_volume_is_adaptive(struct store *s, const char *id)
{
	return sql_number(&s->q, sql_query(&s->q, "SELECT count(*) FROM adaptive_volumes WHERE volume=?", "s", id)) > 0;
}
