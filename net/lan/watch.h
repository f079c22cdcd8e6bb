/* SPDX-License-Identifier: Apache-2.0
 * Hears which addresses a guest uses, from what it asks its neighbours: no agent in it is needed. */
#ifndef KEDGE_LAN_WATCH_H
#define KEDGE_LAN_WATCH_H

#include "net/lan/lan.h"

#define WATCH_BYTES_MAX 600 /* of a frame: as much as the options of a lease need */

/* [any] A socket that gets the ARP, DHCP and IPv6 neighbour messages of the guest behind @device, and of those that it
 * hears. Returns it, or a negative errno. */
[[nodiscard]] int watch_open(const char *device, struct err *e);

/* [any] The address that a machine has by the frame @p, since it says so itself or a DHCP server does: true, @ret has
 * it, and @ret_mac the machine. */
bool watch_address(const uint8_t *p, size_t n, char ret_mac[18], char ret[LAN_ADDRESS_BYTES_MAX]);

enum watch_lease { WATCH_NO_LEASE, WATCH_ASKS, WATCH_IS_ANSWERED };
/* [any] Is it about an address by DHCP? @ret_mac: that of who wants one. */
enum watch_lease watch_lease(const uint8_t *p, size_t n, char ret_mac[18]);

#endif
