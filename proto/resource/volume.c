/* SPDX-License-Identifier: Apache-2.0
 * The fields of a volume, and of a VM's disk, which is one too. */
#include "proto/resource/table.h"

#define S struct volume_spec
/* clang-format off */
#define NAME_FIELD \
	{"name", "a volume name is unique in the cluster, a disk name within its VM", NAME(name), .required = true, \
	 .counts = COUNTS_NEVER, .example = "data"}
#define SIZE_FIELD(...) \
	{"size", "capacity; can grow while in use, but cannot shrink", SIZE(size), .min = 4096, \
	 .max = VOLUME_BYTES_MAX, .step = 4096, .example = "4GiB", __VA_ARGS__}
#define COMMON_FIELDS \
	{"replicas", "number of nodes that store a copy", U32(replicas), .min = 1, .max = REPLICAS_MAX, .preset = "2"}, \
	{"nodes", "nodes to pin some or all replicas to; [] means any node", NAMES(nodes), .refers_to = "node", \
	 .example = "[n1, n2]"}, \
	{"pool", "the storage pool of every replica; changing it moves the data; if omitted, an existing volume keeps its pool", \
	 NAME(pool), .preset = POOL_DEFAULT, .is_computed = true, .example = "hdd"}, \
	{"image", "image to initialize the volume from at creation", NAME(image), .refers_to = "image", \
	 .counts = COUNTS_NEVER, .example = "debian-12"}, \
	{"encrypted", "encrypt the data (requires an encryption-policy); the default unless that has new-volumes: plain, and for " \
	 "disks added to an encrypted VM", \
	 BOOL(encrypted), .preset = "false", .is_computed = true, .counts = COUNTS_NEVER, .example = "true"}, \
	{"protect", "refuse to delete the volume; if omitted, an existing volume keeps its setting", BOOL(protect), \
	 .preset = "false", .in_specs = true, .stays = true}, \
	{"backup", "include the data in backups; if false, a restore or a standby gets a blank disk; if omitted, an existing " \
	 "volume keeps its setting", BOOL(backup), .preset = "true", .in_specs = true, .stays = true}, \
	{"active-size", "the most data that takes scattered writes at full speed, and is compared after a crash; 256GiB by " \
	 "default, or the node's setting for an older volume; if omitted, an existing volume keeps its setting", \
	 SIZE(active_size), .min = VOLUME_ACTIVE_MIN, .max = VOLUME_ACTIVE_MAX, .step = 16 << 20, .in_specs = true, \
	 .stays = true, .example = "512GiB"}, \
	{"small-sectors", "from hardware version 5: report physical sectors of 512 bytes, as a disk with an image does, " \
	 "instead of 4 KiB; if omitted, an existing volume keeps its setting", BOOL(small_sectors), .preset = "false", \
	 .in_specs = true, .stays = true, .counts = COUNTS_NEXT_START}, \
	{"description", "free-form description", TEXT(description), .in_specs = true, .example = "checkout terminal 1"}, \
	{"labels", "labels for filtering: kedge volume ls --label shop=12", MAP(labels), .in_specs = true, \
	 .example = "{shop: 12, zone: north}"}
/* clang-format on */

static const struct field volume_fields[] = {
	{"kind", "volume", .type = FIELD_KIND, .required = true},
	NAME_FIELD,
	PROJECT_FIELD,
	SIZE_FIELD(.required = true),
	COMMON_FIELDS,
};
const struct kind volume_kind = {"volume", "a volume", "a replicated disk without a VM", FIELDS(volume_fields)};

static const struct field disk_fields[] = {
	NAME_FIELD,
	SIZE_FIELD(.default_help = "that of volume or image; else required"),
	COMMON_FIELDS,
	{"volume", "existing unattached volume to attach with its data; if omitted, disk NAME uses volume VM.NAME",
	 NAME(volume), .refers_to = "volume", .counts = COUNTS_NEXT_START, .example = "old.root"},
	{"serial", "the serial number that the guest sees; if omitted, a disk keeps it, and a new disk has its name",
	 TEXT(serial), .in_specs = true, .stays = true, .counts = COUNTS_NEXT_START, .level = FEATURE_SAME_MACHINE,
	 .example = "DISK-4711"},
};
const struct kind disk_kind = {"disk", "a disk", "a replicated disk of a VM", FIELDS(disk_fields)};
