/* SPDX-License-Identifier: Apache-2.0
 * The small read-only disk by which cloud-init gets its data (NoCloud): ISO 9660 with the label cidata. */
#ifndef KEDGE_IMAGE_SEED_H
#define KEDGE_IMAGE_SEED_H

#include "base/base.h"

/* [any] Append the disk with these files to @ret. @vendor_data counts where @user_data says nothing else. */
void seed_make(const struct buf *user_data, const struct buf *meta_data, const struct buf *vendor_data,
	       const struct buf *network_config, struct buf *ret);

#endif
