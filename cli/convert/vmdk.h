/* SPDX-License-Identifier: Apache-2.0
 * The text descriptor of a VMDK, which lists the files that hold the data. */
#ifndef KEDGE_CONVERT_VMDK_H
#define KEDGE_CONVERT_VMDK_H

#include "cli/convert/package.h"

#define VMDK_EXTENTS_MAX 1024
#define VMDK_SNAPSHOT                                                                                      \
	"the VMDK is a snapshot or linked clone of another disk; delete the VM's snapshots in VMware, or " \
	"export the VM as OVF"

enum vmdk_extent_type { EXTENT_FLAT, EXTENT_SPARSE, EXTENT_ZERO };

struct vmdk_extent {
	enum vmdk_extent_type type;
	uint64_t sectors, start; /* @start: the first sector in a flat file */
	const char *file;        /* points into the text */
};

struct vmdk {
	struct vmdk_extent extents[VMDK_EXTENTS_MAX];
	size_t n_extents;
	uint64_t sectors;
};

/* Modifies @text. @ret must be zeroed. */
int vmdk_parse(char *text, struct vmdk *ret, struct err *e);

bool vmdk_has_parent(const char *text);

#endif
