/* SPDX-License-Identifier: Apache-2.0
 * Label selectors of lists. */
#ifndef KEDGE_RESOURCE_LABEL_H
#define KEDGE_RESOURCE_LABEL_H

#include "proto/proto.h"

/* [any] Whether the `labels` of @item have @wanted: "shop=12", or "shop" with any value. */
bool label_selects(const char *wanted, const struct msgpack_object *item);

#endif
