/* SPDX-License-Identifier: Apache-2.0
 * DNS queries and responses, for the one name that a diagnosis resolves. */
#ifndef KEDGE_REACH_NAMES_H
#define KEDGE_REACH_NAMES_H

#include "net/lan/frame.h"

/* [worker] Returns the length of a query for the address of @name, or 0 if the name is invalid. */
size_t names_query(const char *name, bool is_v6, uint8_t ret[FRAME_PAYLOAD_MAX]);
/* [any] The first address of that family in a response. -ENOENT: the name has none. -EIO: the server has failed. */
[[nodiscard]] int names_read(const uint8_t *response, size_t n, bool is_v6, struct lan_ip *ret);
/* [worker] The same from the node's own name server, within 2 s. */
[[nodiscard]] int names_resolve(const char *name, bool is_v6, struct lan_ip *ret);

#endif
