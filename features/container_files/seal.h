/* SPDX-License-Identifier: Apache-2.0
 * The encrypted form of a files disk. */
#ifndef KEDGE_FEATURES_CONTAINER_FILES_SEAL_H
#define KEDGE_FEATURES_CONTAINER_FILES_SEAL_H

#include "base/base.h"
#include "features/containers/bundle.h"

/* [any] Append the disk, and return the size that @text would have as one. */
void container_files_seal(const struct buf *text, const uint8_t key[BUNDLE_KEY_BYTES], struct buf *ret);
uint64_t container_files_sealed_bytes(const struct buf *text);

#endif
