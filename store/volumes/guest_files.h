/* SPDX-License-Identifier: Apache-2.0
 * The files that QEMU opens itself: kernels, initrds, and the images in CD-ROM drives. */
#ifndef KEDGE_STORE_GUEST_FILES_H
#define KEDGE_STORE_GUEST_FILES_H

#include "store/store.h"

bool store_is_guest_file(struct store *s, const char *digest);

#endif
