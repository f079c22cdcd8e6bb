/* SPDX-License-Identifier: Apache-2.0
 * The serial numbers of disks in a document. Everything is [loop].
 *
 * A disk has a derived serial number (store/vms/devices.h), which its copies share. The field `serial` replaces it, and
 * belongs to that disk alone. The document of a restore uses the same key for both. */
#ifndef KEDGE_API_APPLY_SERIAL_H
#define KEDGE_API_APPLY_SERIAL_H

#include "agent/api/requests/methods.h"

/* Whether the key `serial` of @disk is a derived one that a restore keeps. */
bool apply_serial_is_derived(struct api *api, const struct msgpack_object *disk);

/* As apply_spec() for a disk or a volume. It stores no derived serial number. */
[[nodiscard]] int apply_disk_spec(struct api *api, const char *volume, const struct msgpack_object *disk,
				  const char *where, struct change *c, struct err *e);

/* As apply_name_disks(), with the serial numbers that the guest will see. */
size_t apply_guest_serials(struct api *api, const struct msgpack_object *disks, const char *vm,
			   struct disk_name ret[VM_DISKS_MAX]);

/* Refuses the field `serial` in the document of @vm if QEMU or the guest could not use it. */
[[nodiscard]] int apply_check_serials(struct api *api, const struct msgpack_object *doc, const char *vm,
				      const char *where, struct err *e);

#endif
