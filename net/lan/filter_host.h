/* SPDX-License-Identifier: Apache-2.0
 * What may pass the node's own devices. Each call blocks for a moment. */
#ifndef KEDGE_LAN_FILTER_HOST_H
#define KEDGE_LAN_FILTER_HOST_H

#include "base/base.h"

/* [any] The node's own @device carries frames from and to its guests only: the rest of the network never learns the
 * node's address there. @macs: those of the guests, separated by commas. */
[[nodiscard]] int filter_node(const char *device, const char *macs, struct err *e);

/* [any] What each node provides for its own guests does not cross the @tunnel: ARP for @gateway, unless that is NULL,
 * and DHCP with @has_dhcp. Only @nodes, addresses with NULL behind the last, may send to UDP @port. */
[[nodiscard]] int filter_tunnel(const char *tunnel, const char *gateway, bool has_dhcp, const char **nodes,
				uint16_t port, struct err *e);
void filter_tunnel_remove(const char *tunnel);
/* [any] Guests behind @bridge reach the outside of @subnet in this machine's name, of it itself only names and
 * addresses, and no other network of the cluster. Only replies and DNAT are routed in. */
[[nodiscard]] int filter_gateway(const char *bridge, const char *subnet, struct err *e);
/* [any] Instead of that: guests behind @bridge do not reach this machine at all. */
[[nodiscard]] int filter_no_gateway(const char *bridge, struct err *e);
/* [any] Undoes either. */
void filter_gateway_remove(const char *bridge);

#endif
