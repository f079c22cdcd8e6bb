/* SPDX-License-Identifier: Apache-2.0
 * Text files as Windows saves them. */
#ifndef KEDGE_BASE_UTF16_H
#define KEDGE_BASE_UTF16_H

#include "base/buf.h"

/* [any] Convert UTF-16 with a byte-order mark to UTF-8, and remove the mark of either. */
void utf16_normalize(struct buf *text);

#endif
