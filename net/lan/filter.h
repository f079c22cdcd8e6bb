/* SPDX-License-Identifier: Apache-2.0
 * What may pass a device, by nftables: a table for each device, named after it. [any]; each call blocks for a moment.
 */
#ifndef KEDGE_LAN_FILTER_H
#define KEDGE_LAN_FILTER_H

#include "net/lan/lan.h"

/* [any] The guest behind @device can send as @mac only, and what @limits let through. What it sends leaves a macvtap,
 * and enters a tap: @is_tap. */
int filter_guest(const char *device, bool is_tap, const char *mac, const struct lan_limits *limits,
		 struct err *e) KEDGE_MUST_CHECK;

#define FILTER_DIRECTIONS 2
extern const char *const filter_directions[FILTER_DIRECTIONS];

/* [any] Add the packets that the guest's firewall has dropped since its last change. False: it has none. */
bool filter_add_drops(const char *device, uint64_t sums[FILTER_DIRECTIONS]);
/* Add the frames of the guest on @device that had a foreign sender or VLAN. False if they are not counted. */
bool filter_add_spoofed(const char *device, uint64_t *sum);

/* [any] While @is_cut, no frame passes @device, whatever filter_guest() allows. */
int filter_cut(const char *device, bool is_cut, struct err *e);

/* [any] The guest @vm behind @device speaks as none of the addresses that others were @given. */
int filter_given(const char *device, bool is_tap, const char *vm, const struct lan_given *given, size_t n,
		 struct err *e) KEDGE_MUST_CHECK;

/* [any] The node's own @device carries frames from and to its guests only: the rest of the network never learns the
 * node's address there. @macs: those of the guests, separated by commas. */
int filter_node(const char *device, const char *macs, struct err *e) KEDGE_MUST_CHECK;

/* [any] What concerns the gateway @gateway of a network of the cluster, and its DHCP, does not cross the @tunnel: each
 * node has one of its own. Only @nodes, addresses with NULL behind the last, speak to UDP @port. */
int filter_tunnel(const char *tunnel, const char *gateway, const char **nodes, uint16_t port,
		  struct err *e) KEDGE_MUST_CHECK;
void filter_tunnel_remove(const char *tunnel);
/* [any] Guests behind @bridge reach the outside of @subnet in this machine's name, of it itself only names and
 * addresses, and no other network of the cluster. Only replies and DNAT are routed in. */
int filter_gateway(const char *bridge, const char *subnet, struct err *e) KEDGE_MUST_CHECK;
void filter_gateway_remove(const char *bridge);

/* [any] Remove the table of @device, if it has one. */
void filter_remove(const char *device);

#endif
