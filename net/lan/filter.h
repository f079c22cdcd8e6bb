/* SPDX-License-Identifier: Apache-2.0
 * What may pass a device, by nftables: a table for each device, named after it. [any]; each call blocks for a moment.
 */
#ifndef KEDGE_LAN_FILTER_H
#define KEDGE_LAN_FILTER_H

#include "net/lan/lan.h"

/* [any] The guest behind @device can send as @mac only, and what @limits let through. What it sends leaves a macvtap,
 * and enters a tap: @is_tap. */
[[nodiscard]] int filter_guest(const char *device, bool is_tap, const char *mac, const struct lan_limits *limits,
			       struct err *e);

/* The socket mark of the node's frames for a guest behind a macvtap. They are filtered only as inbound ones. */
#define FILTER_PROBE_MARK 0x4b520000u

/* [worker] Admit a UDP reply from @peer, as if the guest had sent the request through @device. */
void filter_expect_udp(const char *device, const struct lan_ip *peer, uint16_t peer_port, uint16_t port);
/* [worker] Whether filter_foreign() keeps the guest from claiming @ip. */
bool filter_is_foreign(const char *device, const struct lan_ip *ip);
/* [worker] Append the struct drop (net/lan/drops.h) of @device to @ret, in no order. A drop may appear twice. */
void filter_read_drops(const char *device, struct buf *ret);

#define FILTER_DIRECTIONS 2
extern const char *const filter_directions[FILTER_DIRECTIONS];

/* [any] Add the packets that the guest's firewall has dropped since its last change. False: it has none. */
bool filter_add_drops(const char *device, uint64_t sums[FILTER_DIRECTIONS]);
/* Add the frames of the guest on @device that had a foreign sender or VLAN. False if they are not counted. */
bool filter_add_spoofed(const char *device, uint64_t *sum);

/* [any] While @is_cut, no frame passes @device, whatever filter_guest() allows. */
int filter_cut(const char *device, bool is_cut, struct err *e);

/* [any] The guest behind @device uses none of the @foreign addresses or subnets, which end with NULL and may overlap.
 * A guest that @forwards may send IP packets from them, but cannot claim them by ARP or NDP. */
[[nodiscard]] int filter_foreign(const char *device, bool is_tap, const char *const *foreign, bool forwards,
				 struct err *e);

/* [any] Remove the table of @device, if it has one. */
void filter_remove(const char *device);

#endif
