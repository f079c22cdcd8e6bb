/* SPDX-License-Identifier: Apache-2.0
 * The names of what Kedge adds to a container (docs/internals/containers.md). No mount can name such a disk. */
#ifndef KEDGE_BASE_CONTAINER_NAMES_H
#define KEDGE_BASE_CONTAINER_NAMES_H

#include "base/limits.h"

#include <stdbool.h>
#include <string.h>

#define STACK_LABEL         "compose-stack" /* of everything that belongs to a stack */
#define STACK_SCALE_LABEL   "compose-scale" /* only with the value 0: the service does not start with its stack */
#define STACK_SERVICE_LABEL "compose-service"

#define CONTAINER_DATA_DISK    "image-data"
#define CONTAINER_SERVICE_DISK "image-of-"        /* and the start of the digest of a service's image */
#define CONTAINER_FILES_DISK   "image-files-"     /* and random digits */
#define CONTAINER_FILES_IMAGE  "container-files-" /* likewise */
#define CONTAINER_FILES_DIGITS 8
#define CONTAINER_FILES_SEED   "#kedge-files " /* user-data: this, the disk's key, a space, and the files' digest */
#define CONTAINER_FILES_DONE   "mounted the files of " /* and their disk; logged after the lines of the conflicts */

/* Those that a container has. */
struct container_disks {
	char files[NAME_BYTES_MAX], former[NAME_BYTES_MAX]; /* the latter is an earlier root; "": none */
	bool has_data;
	bool is_root_older;      /* than the data disk, if there is one */
	bool is_former_needed;   /* the container has not booted since it got the data disk */
	bool are_files_original; /* a restore may have left their disk blank */
};

/* Whether @name is @prefix and the random digits. */
static inline bool container_is_files(const char *name, const char *prefix)
{
	size_t n = strlen(prefix);

	return strncmp(name, prefix, n) == 0 && strspn(name + n, "0123456789abcdef") == CONTAINER_FILES_DIGITS &&
	       !name[n + CONTAINER_FILES_DIGITS];
}

static inline bool container_is_files_volume(const char *volume)
{
	const char *dot = strrchr(volume, '.');

	return dot && container_is_files(dot + 1, CONTAINER_FILES_DISK);
}

static inline bool container_is_service_root(const char *disk)
{
	return strncmp(disk, CONTAINER_SERVICE_DISK, strlen(CONTAINER_SERVICE_DISK)) == 0;
}

static inline bool container_is_service_volume(const char *volume)
{
	const char *dot = strrchr(volume, '.');

	return dot && container_is_service_root(dot + 1);
}

/* Whether @disk is the name of the first disk for any image. */
static inline bool container_is_root(const char *disk)
{
	return strncmp(disk, "image-", strlen("image-")) == 0 && strcmp(disk, CONTAINER_DATA_DISK) != 0 &&
	       !container_is_files(disk, CONTAINER_FILES_DISK) && !container_is_service_root(disk);
}

/* Of a container's volumes after the first: those that kedge-init closes before the program starts. */
static inline bool container_is_read_once(const char *volume)
{
	const char *dot = strrchr(volume, '.');

	return container_is_files_volume(volume) || (dot && container_is_root(dot + 1));
}

#endif
