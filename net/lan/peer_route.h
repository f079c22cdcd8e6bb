/* SPDX-License-Identifier: Apache-2.0
 * The route to another node over a second link. */
#ifndef KEDGE_NET_LAN_PEER_ROUTE_H
#define KEDGE_NET_LAN_PEER_ROUTE_H

#include "base/base.h"

#include <netinet/in.h>

/* [worker] Send all packets for @peer through the interface @index. 0: remove that route. */
int peer_route_set(struct in_addr own, struct in_addr peer, unsigned index, struct err *e);

#endif
