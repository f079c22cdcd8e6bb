/* SPDX-License-Identifier: Apache-2.0
 * The block devices of this host: what they are, what is on them, and what uses them. It needs root. */
#ifndef KEDGE_FEATURES_HOSTS_BLOCK_H
#define KEDGE_FEATURES_HOSTS_BLOCK_H

#include "proto/proto.h"

#include <limits.h>
#include <sys/types.h>

#define BLOCK_NAME_BYTES  32
#define BLOCK_ID_BYTES    17
#define BLOCK_GROUP_BYTES 33
#define BLOCKS_MAX        256
#define BLOCK_UNKNOWN     "unknown data" /* the type of a device that has no signature, but is not blank */

/* A disk or a partition. Texts are printable ASCII, and empty if they do not apply. */
struct block {
	char name[BLOCK_NAME_BYTES], parent[BLOCK_NAME_BYTES], path[BLOCK_NAME_BYTES + 8];
	char sysfs[PATH_MAX];
	dev_t number;
	uint64_t bytes, sequence; /* the kernel never gives two media the same sequence number during one boot */
	char model[NAME_BYTES_MAX], serial[NAME_BYTES_MAX];
	char type[NAME_BYTES_MAX], label[NAME_BYTES_MAX], uuid[NAME_BYTES_MAX]; /* of its first signature */
	char use[REASON_BYTES_MAX];                                             /* continues "it" */
	char id[BLOCK_ID_BYTES]; /* covers this boot, the medium, and the signatures on it and on its partitions */
	char group[NAME_BYTES_MAX], group_id[BLOCK_GROUP_BYTES]; /* the volume group of a physical volume */
	char mapping[NAME_BYTES_MAX];                            /* the start of its UUID in the device mapper */
	char holder[BLOCK_NAME_BYTES];                           /* one of the devices that are built on it */
	bool is_hidden; /* a read-only logical volume or an incomplete array, which matters only as a holder */
};

/* Each disk is followed by its partitions. */
struct blocks {
	size_t n;
	struct block v[BLOCKS_MAX];
};

/* @usb is a list of {name, id, serial, port}: the node's USB devices that are defined for VMs. */
void blocks_find(const struct msgpack_object *usb, struct blocks *ret);
/* The end of @disk's partitions, which begin at @disk + 1. */
const struct block *blocks_after(const struct blocks *all, const struct block *disk);
/* The first line of a file in sysfs, or "". */
void block_attribute(const char *directory, const char *name, char ret[NAME_BYTES_MAX]);

/* usage.c. Each sets `use` unless it is set. This one opens no device. */
void usage_find_active(struct blocks *all, const struct msgpack_object *usb);
void usage_find_exclusive(struct block *b);
/* What needs the signature of @b: a line in /etc/fstab. It also sets the volume group. */
void usage_find_configured(struct block *b);
void usage_set(struct block *b, const char *format, ...) KEDGE_PRINTF(2, 3);

/* stack.c. Sets `holder`, and `use` where a holder is unknown, or neither an array nor a logical volume. */
void stack_find(struct blocks *all);
/* A device is in use if one of its partitions, its holders or the volumes of its group is. */
void stack_spread_use(struct blocks *all);
/* Whether @b or one of its partitions has a holder. */
bool stack_is_held(const struct blocks *all, const struct block *b);
/* The devices that are built on @disk and its partitions, directly or not. Each precedes those that it is built on. */
size_t stack_list(const struct blocks *all, const struct block *disk, const struct block *ret[BLOCKS_MAX]);
/* Deactivate them. Their data stays, and the kernel refuses one that is open. */
int stack_release(const struct blocks *all, const struct block *disk, struct err *e);

#endif
