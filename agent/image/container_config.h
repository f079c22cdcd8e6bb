/* SPDX-License-Identifier: Apache-2.0
 * The settings that a container's init reads from the VM's seed disk (docs/internals/containers.md). */
#ifndef KEDGE_IMAGE_CONTAINER_CONFIG_H
#define KEDGE_IMAGE_CONTAINER_CONFIG_H

#include "proto/resource/resource.h"
#include "store/store.h"

/* [loop] Append the disk's content. Every NIC of @spec must have its MAC address set. */
void container_config_write(struct store *store, const char *vm, const struct vm_spec *spec, struct buf *ret);

#endif
