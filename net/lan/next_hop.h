/* SPDX-License-Identifier: Apache-2.0
 * The router through which this machine reaches an address. */
#ifndef KEDGE_NET_LAN_NEXT_HOP_H
#define KEDGE_NET_LAN_NEXT_HOP_H

#include "base/base.h"

#include <sys/socket.h>

/* [worker] Returns the MAC address of the router for packets from @own to @peer, or 0 if there is none or it is
 * unknown. */
uint64_t lan_next_hop(const struct sockaddr_storage *own, const struct sockaddr_storage *peer);

/* [worker] Lists up to @max MAC addresses of this machine's interfaces that have an IP address, in that form. */
size_t lan_own_macs(uint64_t *ret, size_t max);

/* [any] Returns the MAC address @text in that form. */
uint64_t lan_mac_number(const char *text);

#endif
