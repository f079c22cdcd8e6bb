/* SPDX-License-Identifier: Apache-2.0
 * Generates cloud-init's vendor-data: Kedge's defaults, which user-data can override key by key. */
#ifndef KEDGE_IMAGE_VENDOR_DATA_H
#define KEDGE_IMAGE_VENDOR_DATA_H

#include "proto/resource/resource.h"

/* [any] Append the vendor-data to @ret. With @has_network_config, the guest reapplies that file at every boot. */
void vendor_data_write(const struct vm_login *login, bool has_network_config, struct buf *ret);

#endif
