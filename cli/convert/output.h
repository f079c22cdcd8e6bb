/* SPDX-License-Identifier: Apache-2.0
 * Writes disk images and OVAs for other hypervisors. */
#ifndef KEDGE_CONVERT_OUTPUT_H
#define KEDGE_CONVERT_OUTPUT_H

#include "cli/convert/machine.h"

struct output_format {
	const char *suffix, *driver, *options; /* the last two are qemu-img's */
	uint64_t alignment;                    /* of the virtual size */
};

/* By the suffix of @path, or NULL. For ".ova", ".xml" and ".conf" it is the format of the disks. */
const struct output_format *output_format_of(const char *path);

/* Copy @size bytes from the NBD socket @source into the empty file @file, and set its size. */
int output_disk(const struct output_format *format, int source, uint64_t size, struct part *file, watch_fn watch,
		struct err *e);

/* Write the OVA of @m to @fd. Closes each of @disks once it is copied. */
int output_ova(const struct machine *m, struct part *disks, int fd, watch_fn watch, struct err *e);

#endif
