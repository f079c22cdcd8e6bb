/* SPDX-License-Identifier: Apache-2.0
 * Keeps packed values readable for clients that decode strings strictly. */
#ifndef KEDGE_PROTO_UNPACK_MASK_H
#define KEDGE_PROTO_UNPACK_MASK_H

#include "base/base.h"

/* [any] Replace invalid UTF-8 in all strings with question marks, in place. Binary values stay. */
void unpack_mask(uint8_t *p, size_t n);

#endif
