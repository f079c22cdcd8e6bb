/* SPDX-License-Identifier: Apache-2.0
 * Adds to a container's document the disks that it does not list, and their images. The command line, a node's pull and
 * the templates of sets differ only in their supply. Everything is [any], and errors are PROTO_E_*. */
#ifndef KEDGE_FEATURES_CONTAINERS_DISKS_H
#define KEDGE_FEATURES_CONTAINERS_DISKS_H

#include "base/container_names.h"
#include "proto/resource/resource.h"

struct container_supply {
	void *ctx;
	const struct vm_container *old; /* NULL, or without a digest: the container is new */
	struct container_disks present;
	/* 0 if the disk has no volume yet. NULL for a template. */
	int (*volume_size)(void *ctx, const char *disk, uint64_t *ret, struct err *e);
	/* The root's image, or the empty file system. A dry run may have neither a name nor a size. */
	int (*image)(void *ctx, bool is_root, char ret[NAME_BYTES_MAX], uint64_t *ret_size, struct err *e);
	/* The volumes that the root's image declares. False: they are not known. */
	bool (*declared)(void *ctx, char ret[PATH_BYTES_MAX]);
	/* As @image, for a service. NULL: the caller cannot install one. */
	int (*service_image)(void *ctx, const struct container_service *service, char ret[NAME_BYTES_MAX],
			     uint64_t *ret_size, struct err *e);
};

/* @vm has its digests. It may get a volume-size. */
[[nodiscard]] int container_complete_disks(struct vm_spec *vm, const struct container_supply *supply, struct err *e);
/* The only fields that an added disk takes from the first one, with spaces around each. It needs the same nodes. The
 * cluster encrypts the new disks of a container that @exists like its others. */
const char *container_disk_inherits(bool exists);
struct volume_spec *container_find_disk(struct vm_spec *vm, const char *name);
/* Appends the disk unless @vm lists it, and enlarges it to @size. NULL: there are too many. */
struct volume_spec *container_add_disk(struct vm_spec *vm, const char *name, uint64_t size, struct err *e);
/* Remove the disk that carries the files, unless it is named @kept. */
void container_drop_files(struct vm_spec *vm, const char *kept);
/* The name under which the command line uploads the image with @digest, or for NULL the empty data volume.
 * Each project has its own. */
void container_image_name(const char *project, const char *digest, char ret[NAME_BYTES_MAX]);

#endif
