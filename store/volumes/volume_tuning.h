/* SPDX-License-Identifier: Apache-2.0
 * The settings of a volume that its nodes read. Everything is [any loop, with its own store]. */
#ifndef KEDGE_STORE_VOLUME_TUNING_H
#define KEDGE_STORE_VOLUME_TUNING_H

#include "store/store.h"
#include "store/vms/devices.h"

struct store_tuning {
	uint64_t active_size; /* 0: not set */
	bool has_small_sectors;
	char serial[DISK_SERIAL_BYTES]; /* replaces that of store_disk_names(); "": not set */
};

struct store_tuning store_volume_tuning(struct store *s, const char *name);

/* As store_disk_names(), with the serial numbers that the guest sees: the field `serial` replaces the derived one. */
size_t store_guest_serials(struct store *s, const struct store_volume *disks, size_t n,
			   struct disk_name ret[VM_DISKS_MAX]);

/* V80: the volume was created at FEATURE_ACTIVE_SIZE or later, so its active size grows by default. */
bool store_volume_is_adaptive(struct store *s, const char *id);

#endif
