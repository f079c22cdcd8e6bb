/* SPDX-License-Identifier: Apache-2.0
 * Checks and stores the serial numbers of disks. */
#include "agent/api/apply/apply_serial.h"

#include "agent/api/apply/apply_spec.h"
#include "agent/api/apply/apply_volume.h"
#include "store/volumes/volume_tuning.h"

#include <string.h>

/* Below the gate, a node of the previous release may run the restore, and no disk has the field. */
bool apply_serial_is_derived(struct api *api, const struct msgpack_object *disk)
{
	return unpack_key(disk, "serial") && api->caller->role == NET_ROLE_NODE &&
	       (unpack_key(disk, "serial_is_derived") || store_level(api->store) < FEATURE_SAME_MACHINE);
}

int apply_disk_spec(struct api *api, const char *volume, const struct msgpack_object *disk, const char *where,
		    struct change *c, struct err *e)
{
	const struct msgpack_object *key, *value;
	struct buf copy = {0};
	struct pack p = {.out = &copy};
	struct unpack u;
	bool has_changed;
	int rc;

	if (!apply_serial_is_derived(api, disk))
		return apply_spec(api, &disk_kind, volume, disk, where, c, &has_changed, e);
	pack_map(&p);
	for (size_t i = 0; unpack_pair(disk, i, &key, &value); i++) {
		pack_copy(&p, key);
		if (value == unpack_key(disk, "serial"))
			pack_nil(&p);
		else
			pack_copy(&p, value);
	}
	pack_end(&p);
	CHECK(unpack_open(&u, copy.data, copy.len) == 0);
	rc = apply_spec(api, &disk_kind, volume, u.root, where, c, &has_changed, e);
	unpack_free(&u);
	buf_free(&copy);
	return rc;
}

/* Finds the value that the field `serial` will have for @disk, whose volume is @volume; "" if it has none. */
static void find_stated(struct api *api, const struct msgpack_object *disk, const char *volume,
			char ret[DISK_SERIAL_BYTES])
{
	ret[0] = '\0';
	if (!unpack_key(disk, "serial"))
		text_fit(ret, DISK_SERIAL_BYTES, store_volume_tuning(api->store, volume).serial);
	else if (!apply_serial_is_derived(api, disk))
		(void)unpack_str(unpack_key(disk, "serial"), ret, DISK_SERIAL_BYTES);
}

size_t apply_guest_serials(struct api *api, const struct msgpack_object *disks, const char *vm,
			   struct disk_name ret[VM_DISKS_MAX])
{
	size_t n = apply_name_disks(api, disks, vm, ret);
	char stated[DISK_SERIAL_BYTES];

	for (size_t i = 0; i < n; i++) {
		find_stated(api, unpack_at(disks, i), ret[i].volume, stated);
		if (stated[0])
			memcpy(ret[i].serial, stated, sizeof stated);
	}
	return n;
}

/* Returns what is wrong with the stated serial number of disk @i among the @n disks of @doc, or nullptr. */
static const char *find_mistake(const struct msgpack_object *doc, const struct disk_name *disks, size_t n, size_t i)
{
	if (!disk_serial_is_valid(disks[i].serial))
		return "may contain only letters, digits and the characters -_.+";
	if (unpack_is_map(unpack_key(doc, "container")))
		return "cannot be set, because a container finds its disks by their names";
	if (strcmp(disks[i].serial, SEED_SERIAL) == 0)
		return "is that of the cloud-init disk; choose another";
	for (size_t k = 0; k < n; k++)
		if (k != i && strcmp(disks[k].serial, disks[i].serial) == 0)
			return "is that of another disk; choose another";
	return nullptr;
}

int apply_check_serials(struct api *api, const struct msgpack_object *doc, const char *vm, const char *where,
			struct err *e)
{
	const struct msgpack_object *disks = unpack_key(doc, "disks");
	char stated[DISK_SERIAL_BYTES], volume[NAME_BYTES_MAX];
	struct disk_name names[VM_DISKS_MAX];
	size_t n = 0;

	for (size_t i = 0; i < unpack_count(disks); i++) {
		const char *mistake;

		apply_disk_volume(vm, unpack_at(disks, i), volume);
		find_stated(api, unpack_at(disks, i), volume, stated);
		if (!stated[0])
			continue;
		if (n == 0)
			n = apply_guest_serials(api, disks, vm, names);
		mistake = find_mistake(doc, names, n, i);
		if (mistake)
			return err_field(e,
					 err_set(e, PROTO_E_INVALID, "%s%svolume '%s': the serial number '%s' %s",
						 where, where[0] ? ": " : "", volume, stated, mistake),
					 "disks.%zu.serial", i);
	}
	return 0;
}
