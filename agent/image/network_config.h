/* SPDX-License-Identifier: Apache-2.0
 * Generates cloud-init's network-config (version 2) from a VM's NICs. */
#ifndef KEDGE_IMAGE_NETWORK_CONFIG_H
#define KEDGE_IMAGE_NETWORK_CONFIG_H

#include "proto/resource/resource.h"

/* [any] Whether a NIC of @vm has a static address or DNS settings, which only cloud-init can apply. */
bool network_config_is_required(const struct vm_spec *vm);

/* [any] Append the network-config to @ret. Every NIC of @vm must have its MAC address set. */
void network_config_write(const struct vm_spec *vm, struct buf *ret);

#endif
