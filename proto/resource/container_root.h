/* SPDX-License-Identifier: Apache-2.0
 * The root disk that Kedge adds to a container's document. Everything is [any]. */
#ifndef KEDGE_RESOURCE_CONTAINER_ROOT_H
#define KEDGE_RESOURCE_CONTAINER_ROOT_H

#include "proto/resource/resource.h"

/* Whether @disk is the name of the root disk of any image. */
bool container_is_root(const char *disk);
/* The only fields that a root takes from the first data disk, with spaces around each. It needs the same nodes. The
 * cluster encrypts the root of a container that @exists like its predecessor. */
const char *container_root_inherits(bool exists);
/* Insert a root without a name, a size and an image, unless @vm lists one. False: it has too many disks. */
bool container_insert_root(struct vm_spec *vm, bool exists) KEDGE_MUST_CHECK;

#endif
