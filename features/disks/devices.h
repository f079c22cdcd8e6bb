/* SPDX-License-Identifier: Apache-2.0
 * A host's disks and md arrays, and their health according to sysfs and smartctl. */
#ifndef KEDGE_FEATURES_DISKS_DEVICES_H
#define KEDGE_FEATURES_DISKS_DEVICES_H

#include "base/base.h"

#define DISK_DEVICES_MAX 32

enum disk_state { DISK_UNKNOWN, DISK_OK, DISK_WARNING, DISK_DEGRADED, DISK_FAILED };

enum disk_reading { DISK_TEMPERATURE, DISK_WEAR_PERCENT, DISK_BAD_SECTORS, DISK_READINGS };

/* Texts are printable ASCII, and empty if unknown. */
struct disk_device {
	char name[32], model[NAME_BYTES_MAX], serial[NAME_BYTES_MAX];
	bool has_volumes, has_state; /* their file system is on it */
	enum disk_state state;
	char problem[100];
	char failed_in[32];              /* the md array that has marked it as faulty, or "" */
	int64_t readings[DISK_READINGS]; /* -1: unknown */
	usec_t checked_at;               /* by smartctl, on clock_boottime(); 0: never */
};

struct disk_devices {
	size_t n;
	struct disk_device v[DISK_DEVICES_MAX];
};

struct disk_paths {
	const char *sysfs, *data_dir;
	const char *smart; /* the directory of kedge-smart; NULL: it has nothing recent */
};

/* [worker] In the order of their names. It opens no device. */
void disk_devices_find(const struct disk_paths *paths, struct disk_devices *ret);

/* [any] Add the output of `smartctl --json=g` to @device. */
void disk_read_smart(const char *text, struct disk_device *device);

/* [any] Keep the worst state, with its first reason. */
void disk_judge(struct disk_device *device, enum disk_state state, const char *format, ...) KEDGE_PRINTF(3, 4);

/* [any] The first line of @text up to any quote, without surrounding spaces. @ret is untouched if that is empty. */
void disk_copy_label(const char *text, char ret[NAME_BYTES_MAX]);

#endif
